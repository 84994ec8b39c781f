class_name MilletWatch
extends RefCounted
## The state of one view, and the game's [MilletView] objects that show it.

var name: String
var json: Variant
var has_value := false
var is_current := false
var error: MilletError

var _is_changed := true
## By the view's instance id, which does not keep it alive.
var _readers: Dictionary[int, MilletReader] = {}
## The views that are new, or whose signal has a receiver.
var _kept: Array[MilletView] = []
## Of the receivers that belong to a script, as most lambdas do.
var _lifetimes: Dictionary[Callable, MilletLifetime] = {}


func subscribe(reader: MilletReader) -> MilletView:
	var view: MilletView = reader.type.new()
	_readers[view.get_instance_id()] = reader
	_kept.append(view)
	_is_changed = true
	return view


func set_value(value: Variant) -> void:
	pause(null)
	json = value
	has_value = true
	is_current = true


## The last value stays.
func pause(why: MilletError) -> void:
	is_current = false
	error = why
	_is_changed = true


func drop_value(why: MilletError) -> void:
	pause(why)
	json = null
	has_value = false


func unreadable(problem: MilletError, loop: MilletLoop) -> MilletError:
	var why := MilletError.new("bad_view", "%s cannot be read: %s" % [name, problem.message])
	loop.report(why)
	return why


## Shows the newest state once, however many packets this frame has read. Returns whether anybody still watches.
func poll(loop: MilletLoop) -> bool:
	var kept: Array[MilletView] = []
	var lifetimes: Dictionary[Callable, MilletLifetime] = {}
	for id: int in _readers.keys():
		var view: MilletView = instance_from_id(id)
		if view == null or view.is_closed:
			_readers.erase(id)
			continue
		if _has_receiver(view, lifetimes):
			kept.append(view)
		if _is_changed:
			_show(view, _readers[id], loop)
	_kept = kept
	_lifetimes = lifetimes
	_is_changed = false
	return not _readers.is_empty()


## Disconnects the lambdas of freed nodes, which the engine leaves connected. The others go into [param lifetimes].
func _has_receiver(view: MilletView, lifetimes: Dictionary[Callable, MilletLifetime]) -> bool:
	var has_receiver := false
	for connection: Dictionary in view.changed.get_connections():
		var receiver: Callable = connection["callable"]
		if instance_from_id(receiver.get_object_id()) is not Script:
			has_receiver = true
			continue
		var lifetime := _lifetimes[receiver] if receiver in _lifetimes else MilletLifetime.new(receiver)
		if lifetime.has_ended():
			view.changed.disconnect(receiver)
			continue
		lifetimes[receiver] = lifetime
		# Its scene may have left the tree before this watch's first frame.
		has_receiver = has_receiver or not lifetime.is_ownerless()
	return has_receiver


func _show(view: MilletView, reader: MilletReader, loop: MilletLoop) -> void:
	var problem := reader.fill(view, json) if has_value else null
	if not has_value:
		reader.clear(view)
	view.has_value = view.has_value if problem else has_value
	view.is_current = is_current and problem == null
	view.error = unreadable(problem, loop) if problem else error
	loop.post(MilletWatch._tell.bind(view))


static func _tell(view: MilletView) -> void:
	if not view.is_closed:
		view.changed.emit()
