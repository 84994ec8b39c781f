extends Control
## The game's scene. The server's types come from `api.gd`, so a changed method is a script error here.

## Each name is a match of its own.
@export var race := "lobby"

var _board: Api.ViewOfBoard
var _wins: Api.ViewOfInt

@onready var _state: Label = %State
@onready var _login: Control = %Login
@onready var _name: LineEdit = %Name
@onready var _game: Control = %Game
@onready var _goal: Label = %Goal
@onready var _own_wins: Label = %Wins
@onready var _winner: Label = %Winner
@onready var _rows: Control = %Rows
@onready var _problem: Label = %Problem


func _ready() -> void:
	Net.changed.connect(_on_net_changed)
	_on_net_changed(null)


func _log_in() -> void:
	await Net.log_in(_name.text.strip_edges())


func _tap() -> void:
	_show_problem((await Api.RaceGrain.new(Net.me, race).tap()).error)


func _on_net_changed(why: MilletError) -> void:
	_show_problem(why)
	var is_online := Net.me.state == MilletClient.State.ONLINE
	_state.text = "online" if is_online else "no connection; is milletctl dev running?"
	_game.visible = not Net.me.user.is_empty()
	_login.visible = not _game.visible
	if is_online and _game.visible:
		_state.text = "%s is online" % Net.me.user
		await _join()


func _join() -> void:
	if _board:
		_board.close()
		_wins.close()
	var grain := Api.RaceGrain.new(Net.me, race)
	_board = grain.watch_board()
	_board.changed.connect(_show_board)
	_wins = Api.ProfileGrain.new(Net.me).watch_wins()
	_wins.changed.connect(_show_wins)
	_show_problem((await grain.join()).error)


func _show_board() -> void:
	if not _board.has_value:
		return
	var board := _board.value
	_goal.text = str(board.goal)
	_winner.text = "nobody" if board.last_winner == null else str(board.last_winner)
	for row in _rows.get_children():
		row.free()
	for user in board.taps:
		var label := Label.new()
		label.text = "%s: %d" % [user, board.taps[user]]
		_rows.add_child(label)
		var bar := ProgressBar.new()
		bar.show_percentage = false
		bar.custom_minimum_size.y = 10
		bar.max_value = board.goal
		bar.value = board.taps[user]
		_rows.add_child(bar)


func _show_wins() -> void:
	if _wins.has_value:
		_own_wins.text = str(_wins.value)


func _show_problem(error: MilletError) -> void:
	_problem.text = error.message if error else ""
