extends "player.gd"
## A game with scenes. This node is its autoload, which shows the event "news" in a dialog of the current scene.

var _dialog: AcceptDialog
var _failed := {}


func do_listen_for_news() -> void:
	_me.on("news", _show_news)


## Changes the scene to a match that watches these views, or without any to the menu.
func do_go(views: Array) -> void:
	get_tree().change_scene_to_node(Match.new(_me, tell, views) if views else Node.new())
	await get_tree().scene_changed


func do_confirm() -> void:
	_dialog.confirmed.emit()


## Adds two nodes of one script, and frees the one whose lambda comes first.
func do_free_a_twin() -> void:
	var twins: Array[Node] = [Twin.new(), Twin.new()]
	for twin in twins:
		add_child(twin)
	for twin: Twin in twins:
		twin.listen(_me, tell)
	twins[0].free()


func do_listen_with_a_bug() -> void:
	_me.on("gift", _die_once)


func do_wait_for_login() -> Variant:
	_me.logged_in.connect(func(user: String) -> void: tell.call("stored", user))
	var error := await _me.wait_for_login()
	if error:
		return error
	return await _me.request("test.Player.log")


func _show_news(news: MilletPush) -> void:
	var text: String = news.json
	if text.begins_with("late"):
		await _me.request("test.Player.log")
	if text.ends_with("nested"):
		await _show_dialog(text)
	else:
		await _open_dialog(text).confirmed
	tell.call("events", {"stream": "news", "body": text})


func _show_dialog(text: String) -> void:
	await _open_dialog(text).confirmed


func _open_dialog(text: String) -> AcceptDialog:
	_dialog = AcceptDialog.new()
	get_tree().current_scene.add_child(_dialog)
	tell.call("events", {"stream": "dialogs", "body": text})
	return _dialog


func _die_once(gift: MilletPush) -> void:
	if gift.json == "after an await":
		await get_tree().process_frame
	var label: Node = self if gift.json in _failed else null
	_failed[gift.json] = true
	label.editor_description = "a deliberate bug"
	tell.call("events", {"stream": "", "body": gift.json})


## None of its lambdas uses [code]self[/code].
class Match:
	extends Node
	var _client: MilletClient
	var _tell: Callable
	var _watched: Array

	func _init(client: MilletClient, teller: Callable, views: Array) -> void:
		_client = client
		_tell = teller
		_watched = views

	func _ready() -> void:
		var teller := _tell
		var line := Label.new()
		add_child(line)
		_client.on(
			"gift",
			func(gift: MilletPush) -> void:
				line.text = gift.json
				teller.call("events", {"stream": "", "body": line.text})
		)
		TestApi.on_note(
			_client,
			func(note: TestApi.PushOfNote) -> void: teller.call("events", {"stream": "notes", "body": note.value.text})
		)
		for at in _watched.size():
			var view := _client.watch(str(_watched[at]))
			if at % 2 == 0:
				view.changed.connect(func() -> void: pass)
			else:
				view.changed.connect(func() -> void: line.text = str(view.json))


class Twin:
	extends Node

	func listen(client: MilletClient, teller: Callable) -> void:
		var line := Label.new()
		add_child(line)
		client.on(
			"gift",
			func(gift: MilletPush) -> void:
				line.text = gift.json
				teller.call("events", {"stream": "", "body": line.text})
		)
