class_name MilletHandlers
extends RefCounted
## The game's handlers of events. The failure of one reaches neither the others nor the connection.

var _entries: Array[MilletHandler] = []
var _loop: MilletLoop
var _errors := MilletScriptErrors.new()


func _init(loop: MilletLoop) -> void:
	_loop = loop
	OS.add_logger(_errors)


## The engine holds a logger until it is removed.
func release() -> void:
	OS.remove_logger(_errors)


func add(name: String, handler: Callable, stream: Variant, reader: MilletReader) -> MilletListener:
	var entry := MilletHandler.new()
	entry.name = name
	entry.callable = handler
	entry.lifetime = MilletLifetime.new(handler)
	entry.stream = stream
	entry.reader = reader
	_entries = _entries.filter(func(other: MilletHandler) -> bool: return other.is_live())
	_entries.append(entry)
	return entry


## Starts the handlers. Returns whether any has taken the event.
func run(event: MilletEvent) -> bool:
	var is_taken := false
	for entry: MilletHandler in _entries.duplicate():
		if (
			entry.name != event.name
			or not entry.is_live()
			or (entry.stream != null and str(entry.stream) != event.stream)
		):
			continue
		var push: MilletPush = entry.reader.type.new()
		var problem := entry.reader.fill(push, MilletJson.parse(event.text))
		if problem:
			_loop.report(MilletError.new("bad_event", "%s cannot be read: %s" % [event.name, problem.message]))
			continue
		push.bytes = event.bytes
		push.stream = event.stream
		push.id = event.id
		is_taken = _start(entry, event, push) or is_taken
	return is_taken


## Returns false if the handler turns out to have outlived its node.
func _start(entry: MilletHandler, event: MilletEvent, push: MilletPush) -> bool:
	var errors := _errors.count
	var freed_captures := _errors.freed_captures
	# Unlike `call`, this gives the state object of a handler that awaits. It is empty for other parameters.
	var returned := [push].map(entry.callable)
	if _errors.freed_captures > freed_captures and entry.lifetime.may_have_ended():
		entry.close()
		var text := "a lambda that handles %s captures a freed object, and is removed; use a method" % event.name
		_loop.report(MilletError.new("bad_handler", text))
		return false
	if returned.is_empty():
		event.fail_handler("bad_handler", "must take the push as its argument", _loop)
	elif MilletCoroutine.is_state(returned[0]):
		var state: Object = returned[0]
		var coroutine := MilletCoroutine.new(entry, state)
		event.running.append(coroutine)
		state.connect(&"completed", _on_completed.bind(coroutine, event))
	else:
		_finish(event, returned[0], _errors.count > errors)
	return true


func _on_completed(returned: Variant, coroutine: MilletCoroutine, event: MilletEvent) -> void:
	event.running.erase(coroutine)
	_finish(event, returned, _errors.has_killed(coroutine.handler.callable))


func _finish(event: MilletEvent, returned: Variant, has_died: bool) -> void:
	var failure: MilletError = null
	if returned is MilletResult:
		failure = returned.error
	elif returned is MilletError:
		failure = returned
	if failure:
		event.failures.append(failure)
		if failure.name != "retry_later" or event.id.is_empty():
			_loop.report(failure)
	if has_died and event.id:
		event.fail_handler("bad_handler", "has met a script error, so its push comes again", _loop)
