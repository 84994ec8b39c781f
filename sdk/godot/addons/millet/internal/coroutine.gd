class_name MilletCoroutine
extends RefCounted
## A handler that awaits something, and whether it can still return.
##
## The engine keeps a suspended function in a state object, which only its connection to the awaited signal holds. When
## that signal's object is freed, as a dialog is with its scene, the function never goes on. This class holds no state
## object, so it sees that.

enum Progress { WAITING, ABANDONED, UNKNOWN }

const STATE_CLASS := "GDScriptFunctionState"

var handler: MilletHandler

var _state_id: int
var _scene_id := 0


func _init(started: MilletHandler, state: Object) -> void:
	handler = started
	_state_id = state.get_instance_id()
	var tree := Engine.get_main_loop() as SceneTree
	if tree and tree.current_scene:
		_scene_id = tree.current_scene.get_instance_id()


## Whether this result of a call means that the function has not returned yet.
static func is_state(returned: Variant) -> bool:
	if not is_instance_valid(returned):
		return false
	var object: Object = returned
	return object.is_class(STATE_CLASS)


## Where the engine does not show it, an overdue handler is taken to have awaited something of a scene that is gone.
func is_abandoned(is_overdue: bool) -> bool:
	var progress := _progress()
	if progress == Progress.UNKNOWN:
		return is_overdue and _scene_id != 0 and not is_instance_id_valid(_scene_id)
	return progress == Progress.ABANDONED


## Follows the awaits to the innermost function. Functions that await each other hold each other, so none is freed.
func _progress() -> Progress:
	var state := instance_from_id(_state_id)
	while state:
		var awaited := state.get_incoming_connections()
		if awaited.is_empty():
			# After its first await, a function goes on in another state object, which cannot be reached from here.
			var is_suspended: bool = state.has_method(&"is_valid") and state.call(&"is_valid")
			return Progress.ABANDONED if is_suspended else Progress.UNKNOWN
		var source: Signal = awaited[0]["signal"]
		state = instance_from_id(source.get_object_id())
		if not is_state(state):
			return Progress.WAITING
	return Progress.ABANDONED
