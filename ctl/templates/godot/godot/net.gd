extends Node
## The autoload `Net`. It holds the connection, so that the session outlives scenes.

## The connection or the user has changed. [param why] is the reason for a loss, or null.
signal changed(why: MilletError)

const GATEWAY := "ws://127.0.0.1:7403"

var me: MilletClient


func _ready() -> void:
	_connect()


## Returns null, or why the login has failed.
func log_in(user: String) -> MilletError:
	# A client that has gone offline, as after a kick, cannot be used again.
	if me.state == MilletClient.State.OFFLINE:
		_connect()
	var result := await Api.LoginGrain.new(me).enter(user)
	changed.emit(result.error)
	return result.error


## Replaces the client. [param loss] is why the former one has ended, for the player to read.
func _connect(loss: MilletError = null) -> void:
	if me:
		me.queue_free()
	me = MilletClient.new()
	add_child(me)
	var named := OS.get_environment("MILLET_GATEWAY")
	var error := await me.start([named if named else GATEWAY])
	if error and (error.may_reconnect or error.name == "deadline"):
		# No server has been ready for 30 s. Its first build takes longer.
		_connect(loss)
		return
	me.state_changed.connect(_on_state_changed)
	changed.emit(error if error else loss)


func _on_state_changed(state: MilletClient.State, why: MilletError) -> void:
	# The server has forgotten the session, as after a reset.
	if state == MilletClient.State.OFFLINE and why.name == "session_ended":
		_connect(why)
	changed.emit(why)
