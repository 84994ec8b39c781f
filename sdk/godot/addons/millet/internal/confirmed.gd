class_name MilletConfirmed
extends RefCounted
## Fetches confirmed pushes, runs the handlers of one at a time, and acknowledges with the next fetch (E19).

const ROUTE := "millet.Outbox.fetch"
## So many fetches in a row may fail, as in a failover, before the game hears of it.
const QUIET_FAILURES := 6
## So many names fit into a fetch. A further event without a handler holds up the later pushes.
const MAX_SKIPPED := 128
## The first, the longest and the shortest wait before a push is offered again.
const FIRST_WAIT := 1.0
const MAX_WAIT := 60.0
const MIN_WAIT := 0.1
## A fetch brings no more pushes. Beyond this the oldest overdue one is forgotten, so it may come again.
const MAX_OVERDUE := 128

## The option of this name.
var handler_timeout := INF

var _loop: MilletLoop
var _session: MilletSession
var _handlers: MilletHandlers
var _link: MilletLink
var _batch: Array[MilletEvent] = []
## Events without a handler, or whose first push waits for a retry, with the end of that wait.
var _skipped: Dictionary[String, float] = {}
var _next_waits: Dictionary[String, float] = {}
## The push whose handlers run, and until when the others wait for it.
var _showing: MilletEvent
var _overdue_at := INF
## By id: pushes that the others wait for no longer. Each stays in the outbox, and is settled when a fetch brings it.
var _overdue: Dictionary[String, MilletEvent] = {}
var _is_due := false
var _is_fetching := false
var _failures := 0
var _fetch_at := 0.0


func _init(loop: MilletLoop, session: MilletSession, handlers: MilletHandlers) -> void:
	_loop = loop
	_session = session
	_handlers = handlers


## Begins again on another link. Another device may have handled the rest of the batch meanwhile.
func use(active: MilletLink) -> void:
	_link = active if active and MilletFields.is_true(active.welcome, "confirmed") else null
	_is_due = true
	_is_fetching = false
	_fetch_at = 0.0
	_batch.clear()


func on_news() -> void:
	_is_due = true


func on_handler(name: String) -> void:
	_is_due = _skipped.erase(name) or _is_due


## Acknowledges before a logout. A push whose handler logs out must not come at every login.
func flush() -> void:
	if not _try_finish():
		_session.handled.append(_showing.id)
	if _link and _session.handled:
		_link.ask(ROUTE, _arguments())


## A handler that still runs may end only because its requests now fail. Its push must come again (C3).
func close() -> void:
	_try_finish()
	_showing = null


func poll() -> void:
	while _try_finish() and _batch:
		_show_next()
	var now := MilletLoop.now()
	if _showing and now >= _overdue_at:
		_set_aside()
	if _showing:
		return
	for event: MilletEvent in _overdue.values():
		if event.is_overdue and event.try_end(_loop):
			event.is_overdue = false
			_is_due = true
	for name: String in _skipped.keys():
		if now >= _skipped[name]:
			on_handler(name)
	if _link and _is_due and _batch.is_empty() and not _is_fetching and now >= _fetch_at:
		_fetch(_link)


func _arguments() -> Dictionary:
	return {"handled": _session.handled, "skip": _skipped.keys().slice(0, MAX_SKIPPED)}


func _fetch(link: MilletLink) -> void:
	_is_due = false
	_is_fetching = true
	var answer := await link.ask(ROUTE, _arguments())
	if link != _link or link.end:
		return
	_is_fetching = false
	if answer.json is not Array:
		_is_due = true
		_failures += 1
		if _failures == QUIET_FAILURES:
			_report("fetch_failed", "cannot be fetched: %s" % answer.error)
		_fetch_at = MilletLoop.now() + minf(0.1 * pow(2, _failures), 5) * _loop.random.randf_range(1, 2)
		return
	_failures = 0
	_session.handled.clear()
	for push: Variant in answer.json:
		var event := MilletEvent.new()
		event.name = MilletFields.text(push, "event")
		event.id = MilletFields.text(push, "id")
		event.text = MilletFields.text(push, "json")
		_batch.append(event)


func _show_next() -> void:
	var event: MilletEvent = _batch.pop_front()
	if event.id in _overdue:
		if _overdue[event.id].try_end(_loop):
			_showing = _overdue[event.id]
			_overdue.erase(event.id)
		return
	_showing = event
	event.link = _link
	_overdue_at = MilletLoop.now() + handler_timeout
	if _handlers.run(event):
		return
	if event.name == "millet.missed":
		_report("missed", "were missed: " + event.text)
		return
	_report("no_handler", "wait for a handler of " + event.name)
	_showing = null
	_skip(event.name, INF)


## Lets the other pushes go on. This one is not shown again meanwhile, since its dialog may still be open.
func _set_aside() -> void:
	_report("stuck_handler", "go on without a handler of %s that has not returned" % _showing.name)
	if _overdue.size() == MAX_OVERDUE:
		_overdue.erase(_overdue.keys()[0])
	_showing.is_overdue = true
	_overdue[_showing.id] = _showing
	_showing = null
	_is_due = true


## Notes a push whose handlers have ended. False while they run.
func _try_finish() -> bool:
	if _showing == null or not _showing.try_end(_loop):
		return _showing == null
	var event := _showing
	_showing = null
	# Whatever a handler has returned, the end of its connection may have caused it. The next link fetches it (C3).
	if event.failures and event.link != _link:
		_batch.clear()
		_is_due = true
		return true
	var cause := event.retry_cause()
	if cause:
		var usual: float = _next_waits.get(event.name, FIRST_WAIT)
		var wait := cause.retry_after if cause.retry_after > 0 else usual * _loop.random.randf_range(0.5, 1)
		_next_waits[event.name] = minf(2 * usual, MAX_WAIT)
		_skip(event.name, MilletLoop.now() + maxf(wait, MIN_WAIT))
	else:
		_session.handled.append(event.id)
		_next_waits.erase(event.name)
		_is_due = true
	return true


func _skip(name: String, until: float) -> void:
	_skipped[name] = until
	if _skipped.size() > MAX_SKIPPED:
		_batch.clear()
		return
	# A handler that comes in the middle of a batch must not get a later push before an earlier one.
	_batch = _batch.filter(func(later: MilletEvent) -> bool: return later.name != name)
	_is_due = true


func _report(error: String, what: String) -> void:
	_loop.report(MilletError.new(error, "confirmed pushes " + what))
