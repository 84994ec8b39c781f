extends SceneTree
## Runs the players of sdk/cases: orders come as lines of the standard input, and answers go to the standard output.

const Player := preload("player.gd")
const Game := preload("game.gd")
const Values := preload("values.gd")
const Person := preload("person.gd")

var _input := Thread.new()
var _players: Dictionary[int, Node] = {}


func _initialize() -> void:
	_input.start(_read)


func _finalize() -> void:
	_input.wait_to_finish()


func _read() -> void:
	var line := OS.read_string_from_stdin(1 << 20)
	while line:
		_obey.call_deferred(line)
		line = OS.read_string_from_stdin(1 << 20)
	quit.call_deferred()


## An order is its number, the player's, a verb and an argument.
func _obey(line: String) -> void:
	var order: Array = MilletJson.parse(line)
	var number: int = order[1]
	if number not in _players:
		var type: GDScript = {"connect": Player, "open_arena": Person}.get(order[2], Values)
		if MilletFields.is_true(order[3], "isGame"):
			type = Game
		_players[number] = type.new()
		_players[number].set(&"tell", _tell.bind(number))
		root.add_child(_players[number])
	var outcome: Variant = await _players[number].callv("do_%s" % order[2], [] if order[3] == null else [order[3]])
	if outcome is MilletResult:
		var result: MilletResult = outcome
		outcome = result.error if result.error else (result.bytes if result.bytes else result.json)
	if outcome is MilletError:
		var why: MilletError = outcome
		var told := {"error": why.name, "message": why.message, "details": why.details, "reason": why.reason}
		_tell("reject", told.merged({"ran": ["no", "yes", "unknown"][why.ran]}), order[0])
	else:
		_tell("resolve", outcome, order[0])


func _tell(kind: String, value: Variant, number: Variant) -> void:
	print(MilletJson.stringify([number, kind, value]))
