extends "res://test.gd"
## The template's scene, started before its server. A file of each step's name tells `templates.test.mjs` to go on.


func _play() -> bool:
	add_child(_main)
	# This spares the 30 s for which the first client waits.
	var first := Net.me
	first._driver._deadline = 0.0
	await first.state_changed
	_tell("timed-out")
	if not await _shows("%State", "online"):
		return false
	_log_in("ada")
	if not await _shows("%Winner", "nobody"):
		return false
	_tell("logged-in")
	# The server is reset now.
	return await _shows("%Problem", "cannot be resumed") and await _shows("%State", "online")


func _tell(step: String) -> void:
	FileAccess.open("res://" + step, FileAccess.WRITE).close()
