extends Node
## The addon as a player of sdk/cases. typescript.mjs there shows what each shared order does.

signal released

var tell: Callable

var _me := MilletClient.new()
var _settings: Dictionary
var _views: Dictionary[String, MilletView] = {}
var _listeners: Array[MilletListener] = []
var _seen := {}
var _tokens_asked := 0


func do_connect(settings: Dictionary) -> MilletError:
	_settings = settings
	var options := _me.options
	options.token = MilletFields.text(settings, "token")
	options.saved_session = MilletFields.text(settings, "saved")
	options.version = settings.version
	options.timeout = settings.timeout / 1000.0
	options.patience = settings.patience / 1000.0
	options.handler_timeout = settings.handlerTimeout / 1000.0
	options.compression = settings.get("compression", false)
	if "tokens" in settings:
		options.token_source = _next_token
	if "refresh" in settings:
		options.relogin = MilletRefreshTokens.new()
		options.relogin.saved = settings.refresh
		options.relogin.changed.connect(func(text: String) -> void: tell.call("stored", _or_null(text)))
	if "authority" in settings:
		var authority := X509Certificate.new()
		authority.load(str(settings.authority))
		options.tls = TLSOptions.client(authority)
	if "engineSocket" in settings:
		options.transport = MilletBrowserSocket.new
	_me.state_changed.connect(_on_state)
	_me.error_reported.connect(_on_error)
	_me.gap.connect(func(stream: String) -> void: tell.call("events", {"stream": stream, "body": "gap"}))
	_me.rooms_changed.connect(func(rooms: PackedStringArray) -> void: tell.call("rooms", rooms))
	for event: String in settings.hears:
		_listeners.append(_me.on(event, _hear))
	add_child(_me)
	return await _me.start(MilletFields.list(settings, "urls"))


func do_request(order: Dictionary) -> MilletResult:
	var options := MilletCallOptions.new(order.get("id"))
	options.timeout = order.get("timeout", -1) / 1000.0
	options.repeat = order.get("repeat", true)
	var args: Variant = Marshalls.base64_to_raw(str(order.args)) if order.args is String else order.args
	return await _me.request(str(order.route), args, options)


func do_mirror(number: int) -> MilletResult:
	var values := TestApi.ValuesGrain.new(_me)
	var sample := await values.sample(number)
	var untyped := await _me.request("test.Values.check", {"seed": number, "sample": sample.json})
	if sample.error or untyped.error:
		return sample if sample.error else untyped
	return await values.check(number, sample.value)


func do_status() -> Dictionary:
	return {"user": _or_null(_me.user), "session": _me.session, "url": _me.address, "tokensAsked": _tokens_asked}


func do_listen(order: Dictionary) -> void:
	_me.on(str(order.event), _hear, order.stream)


func do_unlisten() -> void:
	for listener in _listeners:
		listener.close()


func do_release() -> void:
	_settings.erase("hangsAt")
	released.emit()


func do_watch(view: String) -> void:
	_views[view] = _me.watch(view)
	_views[view].changed.connect(_on_view.bind(view))


func do_unwatch(view: String) -> void:
	_views[view].close()


func do_close() -> void:
	await _me.close()


func do_quit() -> Variant:
	if not is_instance_valid(_me):
		return null
	_me.abort()
	_me.queue_free()
	return _or_null(_me.save_session())


func do_free() -> void:
	_me.free()


func do_pause(is_paused: bool) -> void:
	_me.set_process(not is_paused)


## A part of the game that watches these views, and whose handler of gifts never returns.
func do_open_scene(views: Array) -> void:
	var scene := Scene.new()
	scene.tell = tell
	add_child(scene)
	_me.on("gift", scene.hear)
	for view: String in views:
		_me.watch(view).changed.connect(scene.get_name)


func do_free_scene() -> void:
	get_child(-1).free()


func do_listen_wrongly() -> void:
	_me.on("gift", func() -> void: pass)


func do_play() -> Array:
	var player := TestApi.PlayerGrain.new(_me)
	var till := TestApi.TillGrain.new(_me, -1)
	var room := "till:18446744073709551615"
	var heard := []
	TestApi.on_note(_me, func(note: TestApi.PushOfNote) -> void: heard.append(note.value.text), room)
	var shared := till.watch_shared()
	var joined := await player.join(room)
	await player.publish(room, (await player.repeat("ab", 2, false)).value)
	await till.show('"shown"', MilletCallOptions.new("an id"))
	while heard.is_empty() or shared.value == null:
		await get_tree().process_frame
	var refused: Array[MilletResult] = [await player.repeat("ab", 1 << 32, false)]
	refused.append(await _me.request("test.Player.echo", {"text": Vector2.ONE}))
	return [joined.value, heard[0], shared.value, str(refused[0].error), str(refused[1].error)]


## Tells for each value of a view which parts are the same objects as in the value before.
func do_share(view: String) -> void:
	var samples: Samples = _me.watch(view, MilletReader.new(Samples, TestApi.SampleMsg))
	var last := TestApi.SampleMsg.new()
	while _me.user:
		await samples.changed
		var now := samples.value
		if now:
			tell.call(
				"views", [now.plain == last.plain, is_same(now.orders, last.orders)] + now.orders.map(last.orders.has)
			)
			last = now


func do_misread() -> MilletResult:
	_views["misread"] = _me.watch("test.Till.own", MilletReader.new(Samples, TestApi.SampleMsg))
	_me.on("news", _hear, null, MilletReader.new(MilletPush, "u8"))
	return await _me.request("test.Player.log", {}, null, MilletReader.new(MilletResult, "u8"))


func _hear(push: MilletPush) -> Variant:
	var body: Variant = push.bytes if push.bytes else (push.json.text if push.json is Dictionary else push.json)
	tell.call("events", {"stream": push.stream, "body": body, "id": push.id})
	if str(body) == _settings.get("hangsAt"):
		await released
	match body:
		"close":
			await _me.close()
		"throw":
			return MilletError.new("thrown", "")
		_ when body not in _seen:
			_seen[body] = true
			return await _first_time(body)
	return null


func _first_time(body: Variant) -> Variant:
	match body:
		"claim", "claim and hide the cause":
			var claim := await _me.request("test.Player.echo", {"text": "claimed"})
			return MilletError.new("hidden", "") if claim.error and body != "claim" else claim.error
		"time out":
			var wrapped := MilletError.new("wrapped", "")
			var slow := {"route": "test.Player.write", "args": {"text": "", "after_ms": 2000}, "timeout": 0}
			wrapped.cause = (await do_request(slow)).error
			return wrapped
		"refuse":
			return await _me.request("test.Player.repeat", {"text": "no", "times": 1, "fails": true})
		"retry", "retry tomorrow":
			return MilletError.retry_later(0.001 if body == "retry" else 86_400.0)
	return null


func _next_token() -> Variant:
	var token: Variant = _settings.tokens[mini(_tokens_asked, len(_settings.tokens) - 1)]
	_tokens_asked += 1
	await get_tree().process_frame
	return token if token else MilletError.new("down", "")


func _on_state(state: MilletClient.State, why: MilletError) -> void:
	tell.call("states", why.name if state == MilletClient.State.OFFLINE else ["resuming", "online"][state])


func _on_error(error: MilletError) -> void:
	tell.call("errors", error.message if error.name == "retry_later" else error.name)


func _on_view(view_name: String) -> void:
	var view := _views[view_name]
	var told := {"name": view_name, "isCurrent": view.is_current}
	if view.has_value:
		told["value"] = view.json
	if view.error:
		told["error"] = view.error.name
	tell.call("views", told)


func _or_null(text: Variant) -> Variant:
	return text if text else null


class Samples:
	extends MilletView
	var value: TestApi.SampleMsg


class Scene:
	extends Node
	var tell: Callable

	func hear(_push: MilletPush) -> void:
		tell.call("events", {"stream": "", "body": "scene"})
		await renamed
