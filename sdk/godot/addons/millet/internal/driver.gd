class_name MilletDriver
extends RefCounted
## The client's links: which one counts, where its packets go, and how the client ends. [MilletDialer] opens them.

## The links have been read, or the client has gone offline.
signal ticked
## The frame's callbacks have run.
signal polled

var loop: MilletLoop
var session := MilletSession.new()
var calls: MilletCalls
var handlers: MilletHandlers
var confirmed: MilletConfirmed
var watches: MilletWatches
var tokens: MilletTokens
var relogin: MilletRelogin
var state := MilletClient.State.RESUMING
var address := ""
var was_connected := false
## More than one during a move.
var links: Array[MilletLink] = []
## The one whose streams count (E24).
var active: MilletLink
## The link of the present try, once it has become the active one.
var entered: MilletLink
## Why the last try has failed, or the last link has ended.
var last_failure: MilletError
## Why the client is offline.
var end: MilletError
## Of a session that has ended, until the next login tells the gaps of its streams.
var former_user := ""
var former_streams := PackedStringArray()

var _client: MilletClient
## The user and the number of the last session that the game has heard of.
var _told_session := []
var _told_rooms := PackedStringArray()
## For the first connection, and later for the logout.
var _deadline := INF
var _is_polling := false


func _init(client: MilletClient, callbacks: MilletLoop) -> void:
	_client = client
	loop = callbacks
	calls = MilletCalls.new(loop)
	handlers = MilletHandlers.new(loop)
	confirmed = MilletConfirmed.new(loop, session, handlers)
	watches = MilletWatches.new(loop)


func begin() -> void:
	var options := _client.options
	_deadline = MilletLoop.now() + options.timeout
	confirmed.handler_timeout = options.handler_timeout
	if options.saved_session and not session.restore(options.saved_session):
		loop.report(MilletError.new("bad_options", "the saved session is damaged, and is ignored"))
	if options.token or not options.token_source.is_null():
		tokens = MilletTokens.new(loop, options)
	elif options.relogin:
		relogin = MilletRelogin.new(loop, options.relogin)


func is_live() -> bool:
	return was_connected and end == null


func poll() -> void:
	if _is_polling:
		return
	_is_polling = true
	loop.run()
	for link: MilletLink in links.duplicate():
		link.poll()
	if end == null:
		if tokens:
			tokens.poll(active)
		if relogin:
			relogin.poll(active, session.user)
		ticked.emit()
	if MilletLoop.now() >= _deadline:
		stop(last_failure if last_failure else MilletError.new("deadline", "not connected within the timeout"))
		_close_links(null)
		_deadline = INF
	calls.poll()
	confirmed.poll()
	watches.poll()
	loop.run()
	# A callback may have ended the client, and the game may free it before the next frame.
	if end:
		loop.run()
	_is_polling = false
	polled.emit()


func dial(to: String, failures: int) -> MilletLink:
	var link := MilletLink.new(to, _client.options, failures, loop)
	link.positioned.connect(_on_position)
	link.pushed.connect(_on_push)
	link.viewed.connect(watches.take)
	link.ended.connect(_on_end)
	if link.end == null:
		links.append(link)
	return link


func logged_in(link: MilletLink, welcome: Variant) -> void:
	# Requests that wait were made in the former user's name. Older gateways do not check that.
	if former_user and former_user != MilletFields.text(welcome, "user"):
		stop(MilletError.new("other_user", "the new token is another user's; connect again"))
		return
	link.welcome = welcome
	session.welcome(welcome, link.secret)
	if link != active:
		if tokens:
			tokens.accepted(welcome)
		entered = link
	activate(link)


func activate(link: MilletLink) -> void:
	address = link.address
	was_connected = true
	_deadline = INF
	use(link)
	if relogin:
		relogin.check_token()
	set_state(MilletClient.State.ONLINE, null)
	if session.user and _told_session != [session.user, session.number]:
		_told_session = [session.user, session.number]
		_tell(_client.logged_in, [session.user])
	_tell_rooms()
	for stream in former_streams:
		_tell(_client.gap, [stream])
	former_user = ""
	former_streams = []


func use(link: MilletLink) -> void:
	active = link
	calls.link = link
	watches.use(link if session.user else null)
	confirmed.use(link)


func set_state(next: MilletClient.State, why: MilletError) -> void:
	if state != next and state != MilletClient.State.OFFLINE:
		state = next
		_tell(_client.state_changed, [next, why])


func log_out() -> void:
	var last := active if session.user else null
	confirmed.flush()
	if relogin:
		relogin.log_out(last)
	if last:
		last.ask("millet.logout", {})
	stop(MilletError.new("logged_out", "the client has ended the session"), last)


func abort() -> void:
	stop(MilletError.new("aborted", "the client was aborted"))
	_close_links(null)


## Goes offline. [param last] stays open for its answers and the farewell.
func stop(why: MilletError, last: MilletLink = null) -> void:
	if end:
		return
	end = why
	set_state(MilletClient.State.OFFLINE, why)
	var keeps_session := why.name in ["aborted", "old_client"] or (not was_connected and why.name != "logged_out")
	if not keeps_session:
		session.forget()
	calls.close(why)
	watches.close(why)
	confirmed.close()
	use(null)
	_close_links(last)
	_deadline = MilletLoop.now() + _client.options.timeout
	# Whatever the dialer awaits.
	if tokens:
		tokens.fetched.emit(why)
	if relogin:
		relogin.stored.emit()
	ticked.emit()


func _on_position(link: MilletLink, position: Variant) -> void:
	if link == active:
		var stream := MilletFields.text(position, 0)
		session.set_position(stream, MilletFields.text(position, 1), MilletFields.integer(position, 2))
		if MilletFields.at(position, 3) != null:
			_tell(_client.gap, [stream])


func _on_push(link: MilletLink, event: MilletEvent) -> void:
	link.is_leaving = link.is_leaving or event.name == "millet.move"
	if end or (link != active and (active or event.name != "millet.session")):
		return
	match event.name:
		"millet.session":
			logged_in(link, MilletJson.parse(event.text))
		"millet.rooms":
			session.set_rooms(MilletJson.parse(event.text))
			_tell_rooms()
		"millet.outbox":
			confirmed.on_news()
		_:
			if relogin and event.name == "kit.tokens_ended":
				relogin.check_token()
			if not event.name.begins_with("millet."):
				session.advance(event.stream)
			loop.post(handlers.run.bind(event))


func _on_end(link: MilletLink) -> void:
	links.erase(link)
	if link != active:
		return
	if not link.end.may_reconnect:
		stop(link.end)
	use(null)
	# A gateway closes a connection without a login after a minute, which is no news for a login form.
	var is_expected := link.end.ran == MilletError.Ran.NO and (link.is_leaving or session.user.is_empty())
	if not is_expected:
		set_state(MilletClient.State.RESUMING, link.end)


func _close_links(except: MilletLink) -> void:
	for link: MilletLink in links.duplicate():
		if link != except:
			link.close()


func _tell_rooms() -> void:
	var sorted := session.rooms.duplicate()
	sorted.sort()
	if sorted != _told_rooms:
		_told_rooms = sorted
		_tell(_client.rooms_changed, [session.rooms.duplicate()])


func _tell(news: Signal, args: Array) -> void:
	loop.post(_client.emit_signal.bindv([news.get_name()] + args))
