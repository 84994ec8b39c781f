class_name MilletClient
extends Node
## A user's session with Millet, over as many connections as it takes.
##
## Put it where it outlives scenes, as in an autoload. It goes on while the tree is paused. Use it on the main thread.

## Each change of [member state], with the reason for a loss.
signal state_changed(state: MilletClient.State, why: MilletError)
## The client has a session that it did not have before: by a token, an open method, or a saved session.
@warning_ignore("unused_signal")
signal logged_in(user: String)
## Each change of [member rooms]. A room that was left goes after its last event.
@warning_ignore("unused_signal")
signal rooms_changed(rooms: PackedStringArray)
## Events are missing in this stream; load again what they would have told. It precedes the later events.
@warning_ignore("unused_signal")
signal gap(stream: String)
## A failure that no result can report, such as a handler's. Without a receiver it goes to the engine's log.
signal error_reported(error: MilletError)

enum State {
	RESUMING,  ## There is no connection, also before the first one. Requests wait.
	ONLINE,  ## Requests are sent, also while a deploy moves the client to another gateway.
	OFFLINE,  ## The client has ended for good. Requests fail.
}

## Set these before [method start].
var options := MilletOptions.new()
## Whether requests leave now, wait, or fail.
var state: MilletClient.State:
	get:
		return _driver.state
## The user's id; empty before a login and when offline.
var user: String:
	get:
		return _driver.session.user if _driver.is_live() else ""
## The session's number, as grains see it; 0 without a session.
var session: int:
	get:
		return _driver.session.number if _driver.is_live() else 0
## The rooms that grains have let the session into.
var rooms: PackedStringArray:
	get:
		return _driver.session.rooms.duplicate() if _driver.is_live() else PackedStringArray()
## The address of the gateway that was used last.
var address: String:
	get:
		return _driver.address

var _loop := MilletLoop.new(_report)
var _driver := MilletDriver.new(self, _loop)
var _dialer: MilletDialer


func _notification(what: int) -> void:
	match what:
		NOTIFICATION_READY:
			process_mode = PROCESS_MODE_ALWAYS
			set_process(true)
		NOTIFICATION_PROCESS:
			_driver.poll()
		NOTIFICATION_PREDELETE:
			# No callback runs, because the game's other nodes may be gone already.
			_driver.abort()
			_driver.handlers.release()
			_loop.clear()


## Connects to one of these [code]ws://[/code] or [code]wss://[/code] addresses, tried in order, and resumes or logs in.
## Add handlers first. Returns null, or why the client is offline: a refusal, or the timeout.
func start(addresses: PackedStringArray) -> MilletError:
	if not is_inside_tree():
		return MilletError.new("bad_options", "add the client to the scene tree before start")
	if _dialer == null and _driver.end == null:
		_driver.begin()
		_dialer = MilletDialer.new(_driver, options)
		_dialer.run(addresses.duplicate() if addresses else PackedStringArray([""]))
	while state == State.RESUMING and not _driver.was_connected:
		await state_changed
	return _driver.end


## Returns null once there is a [member user], also by an open method, or why the client is offline. A scene may await
## it before [method start] is called.
func wait_for_login() -> MilletError:
	while user.is_empty() and _driver.end == null:
		await _driver.polled
	return _driver.end


## Calls [code]Interface.method[/code] or [code]Interface/key.method[/code]. [param args] is a [Dictionary] of the
## arguments, or a [PackedByteArray] for a binary call. [param reader] is for generated code.
func request(
	route: String, args: Variant = {}, settings: MilletCallOptions = null, reader: MilletReader = null
) -> MilletResult:
	var made := MilletCall.new(route, args, settings if settings else MilletCallOptions.new(), options)
	_driver.calls.add(made)
	await made.settled
	return made.result(reader if reader else MilletReader.new(MilletResult))


## Calls [param handler] with a [MilletPush] for each such event: from all streams, one room, or the user's own
## stream [code]""[/code]. It may await, and may return a [MilletError]. A confirmed push is acknowledged when it has
## returned. A method ends with its object, and a lambda in a node's script with that node. Each also ends by
## [method MilletListener.close].
func on(event: String, handler: Callable, stream: Variant = null, reader: MilletReader = null) -> MilletListener:
	_driver.confirmed.on_handler(event)
	return _driver.handlers.add(event, handler, stream, reader if reader else MilletReader.new(MilletPush))


## Watches the view [code]Interface.method[/code] or [code]Interface/key.method[/code], also before the login.
func watch(view: String, reader: MilletReader = null) -> MilletView:
	return _driver.watches.subscribe(view, reader if reader else MilletReader.new(MilletView))


## Text for [member MilletOptions.saved_session]; empty without a session. It has the session's secret, but no token.
func save_session() -> String:
	return _driver.session.save()


## Logs out. Requests under way get their answers; those that wait fail.
func close() -> void:
	_driver.log_out()
	await _driver.polled
	while not _driver.links.is_empty():
		await _driver.polled


## Ends the client at once, without a logout, and fails its open requests. The session can still be saved.
func abort() -> void:
	_driver.abort()
	_driver.poll()


func _report(error: MilletError) -> void:
	if error_reported.has_connections():
		error_reported.emit(error)
	else:
		push_error("Millet: ", error)
