extends Node
## The orders that need no client: decoders and generated types.


func do_parse(text: String) -> Variant:
	return MilletJson.parse(text)


func do_rewrite(text: String) -> Variant:
	return MilletJson.stringify(MilletJson.parse(text))


func do_patch(changes: Array) -> Variant:
	var value: Variant = null
	for hex: String in changes:
		value = MilletPatch.apply(value, hex.hex_decode())
	return value


func do_lz4(hex: String) -> String:
	return MilletLz4.new(hex.hex_decode()).decode().get_string_from_ascii()


## Reads JSON into a generated class, and writes it again.
func do_convert(order: Array) -> Variant:
	var api: GDScript = TestApi
	var type: GDScript = api.get_script_constant_map()[order[0]]
	var value: Variant = MilletCodec.read(order[1], type)
	return value if value is MilletError else MilletCodec.write(value, type)


func do_variants(json: Dictionary) -> Array:
	var moves: TestApi.PageOfMoveMsg = MilletCodec.read(json, TestApi.PageOfMoveMsg)
	var say: TestApi.MoveSayMsg = moves.items[3]
	return [moves.items[0] is TestApi.MoveGoAFKMsg, moves.items[1] is TestApi.MoveUnrecognizedMsg, say.value.user_id]


func do_pause_tree(is_paused: bool) -> void:
	get_tree().paused = is_paused


## What is dialed at first, after ten failures, and after a success.
func do_dial_in_firefox(address: String) -> Array:
	var dialed := [MilletFirefox.undelayed(address)]
	for _failure in 10:
		MilletFirefox.record(address, false)
	dialed.append(MilletFirefox.undelayed(address))
	MilletFirefox.record(address, true)
	return dialed + [MilletFirefox.undelayed(address)]
