class_name MilletScriptErrors
extends Logger
## Counts the engine's errors on the main thread. A function that dies of one returns as if it had succeeded.
##
## Only debug builds detect script errors.

var count := 0
## How often a lambda was called although an object that it captures is freed.
var freed_captures := 0

var _last_function := ""
var _last_frame := -1


func _log_error(
	function: String,
	_file: String,
	_line: int,
	code: String,
	_rationale: String,
	_editor_notify: bool,
	error_type: int,
	_script_backtraces: Array[ScriptBacktrace]
) -> void:
	if OS.get_thread_caller_id() != OS.get_main_thread_id():
		return
	if error_type == ERROR_TYPE_SCRIPT:
		count += 1
		_last_function = function
		_last_frame = Engine.get_process_frames()
	elif code.begins_with("Lambda capture at index"):
		freed_captures += 1


## For a function that has just returned: whether the last error has ended it.
func has_killed(function: Callable) -> bool:
	return _last_frame == Engine.get_process_frames() and _last_function == function.get_method()
