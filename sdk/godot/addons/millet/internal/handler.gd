class_name MilletHandler
extends MilletListener
## A handler of the game, and what it listens to.

var name: String
var callable: Callable
var lifetime: MilletLifetime
var stream: Variant
var reader: MilletReader


func is_live() -> bool:
	return not is_closed and callable.is_valid() and not lifetime.has_ended()
