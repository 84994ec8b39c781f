class_name MilletScriptErrors
extends Logger
## Notes script errors. A function that hits one seems to return as usual, so only the engine's log tells of it.

## How many there have been.
var count := 0

var _text := ""
var _frame := -1
var _functions := PackedStringArray()


## The latest error, if it came after the first [param earlier] ones, in this frame, and within a function of this name.
func find(function: String, earlier: int) -> String:
	return _text if count > earlier and _frame == Engine.get_process_frames() and function in _functions else ""


func _log_error(
	function: String,
	file: String,
	line: int,
	code: String,
	_rationale: String,
	_editor_notify: bool,
	error_type: int,
	backtraces: Array[ScriptBacktrace]
) -> void:
	if error_type != ERROR_TYPE_SCRIPT or OS.get_thread_caller_id() != OS.get_main_thread_id():
		return
	count += 1
	_text = "%s:%d: %s" % [file, line, code]
	_frame = Engine.get_process_frames()
	_functions = [function]
	for backtrace in backtraces:
		for depth in backtrace.get_frame_count():
			_functions.append(backtrace.get_frame_function(depth))
