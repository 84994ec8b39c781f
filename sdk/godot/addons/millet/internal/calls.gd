class_name MilletCalls
extends RefCounted
## The game's requests until their answers: order, deadlines, limits, and what is sent again.

## Requests on the wire. A gateway stops reading only beyond this, so it still hears pings.
const MAX_SENT := 32
const MAX_SENT_BYTES := 96 * 1024
## Requests without an answer. More fail with [code]too_many_calls[/code].
const MAX_OPEN := 4096
const NOT_REPEATABLE := "an id needs a login, and a method that the gateway knows as once or idempotent"

## Where requests leave. Without a link they wait.
var link: MilletLink

var _loop: MilletLoop
var _repeats := MilletRepeats.new()
## In the order in which they were made.
var _open: Array[MilletCall] = []
## Those on the wire. One that expires there counts until the gateway has answered.
var _sent: Array[MilletCall] = []
var _sent_bytes := 0
var _end: MilletError


func _init(loop: MilletLoop) -> void:
	_loop = loop


func is_quiet() -> bool:
	return _sent.is_empty()


func add(request: MilletCall) -> void:
	if _end or request.failure:
		_settle(request, _end if _end else request.failure)
	elif _open.size() >= MAX_OPEN:
		_settle(request, MilletError.new("too_many_calls", "%d requests wait for their answers" % MAX_OPEN))
	else:
		_open.append(request)
		# A long queue is walked once a frame, not once for each request.
		if _open.size() <= MAX_SENT:
			_pump()


func poll() -> void:
	var now := MilletLoop.now()
	for request: MilletCall in _open.duplicate():
		if now >= request.deadline:
			_expire(request)
	_pump()


## Fails all that are not on the wire, and all later ones.
func close(why: MilletError) -> void:
	_end = why.with(MilletError.Ran.NO)
	link = null
	for request: MilletCall in _open.duplicate():
		if request.link == null:
			_settle(request, _end)


## Sends what may be sent.
func _pump() -> void:
	# Nothing overtakes a request on an older link: its farewell may still hand the request back (E24).
	if _open.is_empty() or link == null or link.end or (_sent and _sent[0].link != link):
		return
	if link.check_doubt():
		return
	var now := MilletLoop.now()
	var user := MilletFields.text(link.welcome, "user")
	# Grains whose later requests wait, so that a retry keeps its place.
	var held := {}
	for request: MilletCall in _open.duplicate():
		var grain := request.grain_for(user)
		if grain in held:
			continue
		if request.link == null and request.repeat_at <= now:
			if _sent.size() >= MAX_SENT or _sent_bytes + request.body.size() > MAX_SENT_BYTES:
				return
			_offer(request, user, now)
		if request.may_repeat and (request.repeat_at > now or request.mark not in ["", "read"]):
			held[grain] = true


## Sends a request whose turn has come, lets it wait, or fails it.
func _offer(request: MilletCall, user: String, now: float) -> void:
	var mark := request.mark_on(link)
	var takes_id := mark and (request.doubts == 0 or mark == request.mark)
	# A late first try would undo the requests that follow. On one link, the gateway sees to that.
	var may_still_start := mark == "idempotent" and request.lost_on and request.lost_on != link
	request.lost_on = null
	if now >= request.deadline:
		_expire(request)
	elif request.is_binary and not link.takes_binary:
		_settle(request, MilletError.new("bad_request", "the gateway takes only JSON"))
	elif request.id and not takes_id:
		_settle(request, MilletError.new("not_repeatable", NOT_REPEATABLE))
	elif may_still_start:
		request.repeat_at = now + MilletRepeats.SETTLED
	elif request.failures > 0 and not _repeats.try_pay(now):
		_pause(request)
	else:
		_send(request, user, mark)


func _send(request: MilletCall, user: String, mark: String) -> void:
	var id := MilletWire.random_id() if mark and request.may_repeat and not request.id else request.id
	if not request.has_room(id):
		id = ""
	request.link = link
	request.mark = mark if id else ""
	# A read holds nothing back. Its retry must not see what a later request has changed.
	for other in _sent:
		if request.mark != "read" and other.grain_for(user) == request.grain_for(user):
			other.mark = ""
	_sent.append(request)
	_sent_bytes += request.body.size()
	link.request(request.route, request.body, id, request.is_binary, _answered.bind(request, id, MilletLoop.now()))


func _answered(failure: MilletError, body: PackedByteArray, request: MilletCall, id: String, sent_at: float) -> void:
	var from := request.link
	request.link = null
	_sent.erase(request)
	_sent_bytes -= request.body.size()
	if failure and failure.ran == MilletError.Ran.UNKNOWN:
		request.id = id
		request.doubts += 1
		request.lost_on = from
	# A farewell hands the request back.
	if from.end and from.end.ran == MilletError.Ran.NO and _end == null:
		return
	if failure == null or failure.name == "refused":
		_repeats.answered(request.failures > 0)
	var may_repeat := failure and request.mark and request.may_repeat and _end == null
	if may_repeat and MilletRepeats.is_passing(failure, request.doubts, MilletLoop.now() - sent_at):
		_pause(request)
	else:
		_settle(request, failure, body)


## The pause doubles from 0.1 s to 1 s, and is shortened at random by half at most.
func _pause(request: MilletCall) -> void:
	request.failures += 1
	request.repeat_at = MilletLoop.now() + minf(0.05 * pow(2, request.failures), 1) * _loop.random.randf_range(0.5, 1)


func _expire(request: MilletCall) -> void:
	var ran := MilletError.Ran.UNKNOWN if request.link else MilletError.Ran.NO
	_settle(request, MilletError.new("deadline", "%s has no answer within its timeout" % request.route, ran))


func _settle(request: MilletCall, failure: MilletError, body := PackedByteArray()) -> void:
	if request.is_settled:
		return
	request.is_settled = true
	request.may_repeat = false
	_open.erase(request)
	if failure and failure.ran == MilletError.Ran.NO and request.doubts > 0:
		failure = failure.with(MilletError.Ran.UNKNOWN, "an earlier try may have run; then: ")
	_loop.post(func() -> void: request.finish(failure, body))
