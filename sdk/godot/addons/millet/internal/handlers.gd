class_name MilletHandlers
extends RefCounted
## The game's handlers of events. The failure of one reaches neither the others nor the connection.

var _entries: Array[MilletHandler] = []
var _loop: MilletLoop


func _init(loop: MilletLoop) -> void:
	_loop = loop


func add(name: String, handler: Callable, stream: Variant, reader: MilletReader) -> MilletListener:
	var entry := MilletHandler.new()
	entry.name = name
	entry.callable = handler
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
		is_taken = true
		_supervise(entry.callable, event, push)
	return is_taken


func _supervise(handler: Callable, event: MilletEvent, push: MilletPush) -> void:
	event.running.append(handler)
	var returned := []
	await _call(handler, push, returned)
	event.running.erase(handler)
	var failure: MilletError = null
	if returned.is_empty():
		failure = MilletError.new("bad_handler", "a handler of %s must take the push as its argument" % event.name)
		failure.cause = MilletError.retry_later()
	elif returned[0] is MilletResult:
		failure = returned[0].error
	elif returned[0] is MilletError:
		failure = returned[0]
	if failure:
		event.failures.append(failure)
		if failure.name != "retry_later" or event.id.is_empty():
			_loop.report(failure)


## The engine ends this function early if the handler has other parameters.
func _call(handler: Callable, push: MilletPush, returned: Array) -> void:
	returned.append(await handler.call(push))


class MilletHandler:
	extends MilletListener
	var name: String
	var callable: Callable
	var stream: Variant
	var reader: MilletReader

	func is_live() -> bool:
		return not is_closed and callable.is_valid()
