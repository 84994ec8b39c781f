extends Node
## Plays a round through the game's scene against the real server, so `milletctl dev` must run.
## The exit code is 0 if it passes.

const Main := preload("main.gd")
const LIMIT_MS := 60_000

var _main: Main = preload("main.tscn").instantiate()


func _ready() -> void:
	var has_passed := await _play()
	print("passed" if has_passed else "FAILED")
	get_tree().quit(0 if has_passed else 1)


func _play() -> bool:
	# The server keeps its state between runs, so the test has a player and a race of its own.
	var user := "test-%d" % randi()
	_main.race = user
	add_child(_main)
	_log_in(" ")
	if not await _shows("%Problem", "a name has 1 to 24 characters"):
		return false
	_log_in(user)
	if not await _shows("%Winner", "nobody"):
		return false
	for _tap in _text("%Goal").to_int():
		_press("%Tap")
	return await _shows("%Winner", user) and await _shows("%Wins", "1")


func _log_in(user: String) -> void:
	(_main.get_node("%Name") as LineEdit).text = user
	_press("%Play")


func _press(button: NodePath) -> void:
	(_main.get_node(button) as Button).pressed.emit()


func _text(label: NodePath) -> String:
	return (_main.get_node(label) as Label).text


func _shows(label: NodePath, text: String) -> bool:
	var end := Time.get_ticks_msec() + LIMIT_MS
	while text not in _text(label):
		if Time.get_ticks_msec() > end:
			printerr("%s does not show '%s'. %s %s" % [label, text, _text("%State"), _text("%Problem")])
			return false
		await get_tree().process_frame
	return true
