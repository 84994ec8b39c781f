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
	# A client whose session has ended, as after a reset of the server, cannot be used again.
	if me.state == MilletClient.State.OFFLINE:
		me.queue_free()
		_connect()
	var result := await Api.LoginGrain.new(me).enter(user)
	changed.emit(result.error)
	return result.error


func _connect() -> void:
	me = MilletClient.new()
	add_child(me)
	me.state_changed.connect(_on_state_changed)
	var named := OS.get_environment("MILLET_GATEWAY")
	# Requests wait for the connection, and `state_changed` reports a failure.
	me.start([named if named else GATEWAY])


func _on_state_changed(_state: MilletClient.State, why: MilletError) -> void:
	changed.emit(why)
