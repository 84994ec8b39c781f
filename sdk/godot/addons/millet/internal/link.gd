class_name MilletLink
extends RefCounted
## One connection: handshake, heartbeats, answers by id, and noticing that it is dead.

signal positioned(link: MilletLink, position: Variant)
signal pushed(link: MilletLink, event: MilletEvent)
signal viewed(link: MilletLink, body: PackedByteArray)
signal ended(link: MilletLink)

## A tick is half the patience. Waits are counted in ticks, one a frame at most: a game that stood still must not blame
## the gateway for that.
const PING_TICKS := 4
## A later try gets up to three times as many, for slow networks.
const HANDSHAKE_TICKS := 5
## A gateway drops a client that is silent for two heartbeats. The rest is for the way there.
const SILENT_HEARTBEATS := 1.5

var address: String
## Empty until the handshake is answered.
var secret := ""
var takes_binary := false
## What its gateway has said at the login.
var welcome: Variant
## The gateway has asked for a move.
var is_leaving := false
## Why it has ended. Its [member MilletError.ran] holds for the requests without an answer.
var end: MilletError

var _loop: MilletLoop
var _transport: MilletTransport
var _input := PackedByteArray()
## By id, the oldest first: when it was sent, and what takes the answer.
var _asked: Dictionary[int, Array] = {}
var _last_id := 0
var _stream := ""
var _patience: float
var _heartbeat := 0.0
var _heard_at := MilletLoop.now()
var _sent_at := _heard_at
## The same by the wall clock, which also runs while a phone sleeps.
var _sent_at_date := 0.0
var _is_in_doubt := false
var _ticked_at := _heard_at
## Until a sign of life must have come; 0 if none is awaited.
var _ticks_left: int


func _init(to: String, options: MilletOptions, failures: int, loop: MilletLoop) -> void:
	address = to
	_loop = loop
	_patience = options.patience
	_ticks_left = HANDSHAKE_TICKS * mini(1 + failures, 3)
	if options.transport.is_valid():
		_transport = options.transport.call()
	elif OS.has_feature("web"):
		_transport = MilletBrowserSocket.new()
	else:
		_transport = MilletWebSocket.new()
	if not _transport.open(address, options.tls):
		end = MilletError.new("bad_options", '"%s" is not an address such as wss://play.example' % address)
	var offers := {"version": 1, "pieces": true, "repeats": true, "confirmed": true, "binary": true}
	offers["lz4"] = options.compression
	var hello := {"sys": {"millet": offers}, "user": {"version": options.version} if options.version else {}}
	_send(MilletWire.packet(MilletWire.HANDSHAKE, MilletWire.encode(hello)))


## For a link that has not ended. [param answer] is called once, later, with an error or null, and the body.
func request(route: String, body: PackedByteArray, request_id: String, is_binary: bool, answer: Callable) -> void:
	_last_id = _last_id % 0x0fff_ffff + 1
	_asked[_last_id] = [MilletLoop.now(), answer]
	_send(MilletWire.request(_last_id, route, body, request_id, is_binary))


## Calls a route for the addon itself. The caller goes on before the next packet is read.
func ask(route: String, args: Dictionary) -> MilletResult:
	var asked := MilletCall.new(route, args, MilletCallOptions.new(), MilletOptions.new())
	asked.failure = end
	if end == null:
		request(route, asked.body, "", false, asked.finish)
		await asked.settled
	return asked.result(MilletReader.new(MilletResult))


## Whether the gateway may have dropped the connection for this side's silence, until it has answered a ping. A request
## that was sent meanwhile would end with an unknown outcome.
func check_doubt() -> bool:
	if _is_silent():
		_send(MilletWire.packet(MilletWire.HEARTBEAT))
	return _is_in_doubt


func poll() -> void:
	if end:
		return
	var bytes := _transport.receive()
	if bytes:
		_heard_at = MilletLoop.now()
		_input.append_array(bytes)
		_input = _read(_input, true)
		if secret:
			_ticks_left = 0
			# On a slow line, the gateway's question for a sign of life is behind all that it has sent.
			if _heard_at - _sent_at > _heartbeat:
				_send(MilletWire.packet(MilletWire.HEARTBEAT))
	if _transport.failure:
		close(_transport.failure)
	elif MilletLoop.now() - _ticked_at >= _patience / 2:
		_tick()


func close(how := "was closed") -> void:
	var why := MilletError.new("disconnected", "the connection to %s %s" % [address, how], MilletError.Ran.UNKNOWN)
	why.may_reconnect = true
	_finish(why)


func _send(packet: PackedByteArray) -> void:
	var was_silent := _is_silent()
	_sent_at = MilletLoop.now()
	_sent_at_date = Time.get_unix_time_from_system()
	if end == null:
		_transport.send(packet)
	if was_silent:
		_is_in_doubt = true
		_ping()


func _is_silent() -> bool:
	var silence := maxf(MilletLoop.now() - _sent_at, Time.get_unix_time_from_system() - _sent_at_date)
	return _heartbeat > 0 and silence > SILENT_HEARTBEATS * _heartbeat


## Ends the link unless the gateway shows soon that it is there.
func _ping() -> void:
	if _ticks_left == 0:
		_ticks_left = PING_TICKS
		_send(MilletWire.packet(MilletWire.HEARTBEAT, [1]))


## Takes the whole packets, and returns the rest.
func _read(bytes: PackedByteArray, may_have_blocks: bool) -> PackedByteArray:
	var at := 0
	while end == null and at + 4 <= bytes.size():
		var next := at + 4 + ((bytes[at + 1] << 16) | (bytes[at + 2] << 8) | bytes[at + 3])
		if next > bytes.size():
			break
		var body := bytes.slice(at + 4, next)
		if bytes[at] == MilletWire.BLOCK and may_have_blocks:
			var plain := MilletLz4.new(body).decode()
			if plain.is_empty() or _read(plain, false):
				close("has sent a damaged block")
		elif not _take(bytes[at], body):
			close("has sent a damaged packet")
		at = next
		# After each packet, so that the session's positions are never ahead of what the game has heard.
		_loop.run()
	return bytes.slice(at) if at > 0 else bytes


## Returns false if the packet cannot be read.
func _take(type: int, body: PackedByteArray) -> bool:
	match type:
		MilletWire.DATA:
			return body.size() > 1 and (_take_push(body) if body[0] & 127 == MilletWire.PUSH else _take_answer(body))
		MilletWire.VIEW when body.size() > 2:
			viewed.emit(self, body)
		MilletWire.POSITION:
			var position: Variant = MilletWire.decode(body)
			if position is not Array:
				return false
			_stream = MilletFields.text(position, 0)
			positioned.emit(self, position)
		MilletWire.HEARTBEAT when body.has(1):
			_send(MilletWire.packet(MilletWire.HEARTBEAT))
		MilletWire.HEARTBEAT:
			# Only this answers a ping. Other packets may have waited in the socket since before the silence.
			_is_in_doubt = false
		MilletWire.HANDSHAKE, MilletWire.FAREWELL:
			var json: Variant = MilletWire.decode(body)
			if MilletFields.text(json, "error").is_empty():
				return _take_handshake(MilletFields.at(json, "sys"))
			_finish(MilletError.from_json(json).with(MilletError.Ran.NO))
	return true


func _take_handshake(sys: Variant) -> bool:
	_heartbeat = MilletFields.integer(sys, "heartbeat")
	secret = MilletFields.text(MilletFields.at(sys, "millet"), "secret")
	takes_binary = MilletFields.is_true(MilletFields.at(sys, "millet"), "binary")
	_send(MilletWire.packet(MilletWire.ACKNOWLEDGEMENT))
	return not secret.is_empty()


func _take_push(data: PackedByteArray) -> bool:
	var start := 2 + data[1]
	if start > data.size():
		return false
	var event := MilletEvent.new()
	event.name = MilletWire.text(data.slice(2, start))
	event.stream = _stream
	if data[0] & MilletWire.BINARY:
		event.bytes = data.slice(start)
	else:
		event.text = data.slice(start).get_string_from_utf8()
	pushed.emit(self, event)
	return true


func _take_answer(data: PackedByteArray) -> bool:
	var id := 0
	for at in range(1, mini(data.size(), 6)):
		id |= (data[at] & 127) << (7 * (at - 1))
		if data[at] < 128:
			var body := data.slice(at + 1)
			_answer(id, MilletError.from_json(MilletWire.decode(body)) if data[0] == MilletWire.ERROR else null, body)
			return true
	return false


func _answer(id: int, failure: MilletError, body: PackedByteArray) -> void:
	if id in _asked:
		var answer: Callable = _asked[id][1]
		_asked.erase(id)
		answer.call(failure, body)


func _tick() -> void:
	var now := MilletLoop.now()
	var has_slept := now - _ticked_at > 2 * _patience
	var asked_at: float = _asked.values()[0][0] if _asked else INF
	var is_overdue := now - maxf(asked_at, _heard_at) >= _patience
	_ticked_at = now
	if _ticks_left > 0:
		_ticks_left -= 1
		if _ticks_left == 0:
			close("does not answer")
	elif has_slept or is_overdue or _is_in_doubt or now - _heard_at > _heartbeat + _patience:
		_ping()


func _finish(why: MilletError) -> void:
	if end:
		return
	end = why
	_transport.close()
	for id: int in _asked.keys():
		_answer(id, why, PackedByteArray())
	ended.emit(self)
