class_name MilletEvent
extends RefCounted
## A push as it came, and what has become of its handlers.

var name: String
var stream := ""
## Of a confirmed push.
var id := ""
## The JSON. Each handler parses its own copy.
var text := "null"
var bytes: PackedByteArray
## The handlers that have not returned yet.
var running: Array[MilletCoroutine] = []
## The errors that the others have returned.
var failures: Array[MilletError] = []
## Its handlers have run for longer than [member MilletOptions.handler_timeout].
var is_overdue := false
## The link that brought a confirmed push.
var link: MilletLink


## Gives up the handlers that will not return, so that the push comes again. Returns whether none runs any more.
func try_end(loop: MilletLoop) -> bool:
	for coroutine: MilletCoroutine in running.duplicate():
		# A handler may close itself and go on, so that counts only when it is overdue.
		if not coroutine.handler.callable.is_valid() or (is_overdue and not coroutine.handler.is_live()):
			failures.append(MilletError.retry_later())
		elif coroutine.is_abandoned(is_overdue):
			fail_handler("stuck_handler", "awaits an object that was freed, so its push comes again", loop)
		else:
			continue
		running.erase(coroutine)
	return running.is_empty()


## Reports what a handler has done wrong. A confirmed push then comes again.
func fail_handler(error: String, what: String, loop: MilletLoop) -> void:
	var failure := MilletError.new(error, "a handler of %s %s" % [name, what])
	failure.cause = MilletError.retry_later()
	failures.append(failure)
	loop.report(failure)


## The failure, or a cause of one, for which a confirmed push must come again.
func retry_cause() -> MilletError:
	for failure in failures:
		var cause := failure
		while cause:
			if cause.name == "retry_later" or MilletRepeats.is_transient(cause):
				return cause
			cause = cause.cause
	return null
