class_name MilletLifetime
extends RefCounted
## Ends a node's lambda with that node, as the engine ends a method.
##
## A lambda that does not use [code]self[/code] belongs to its script, so it stays valid when its scene is freed. The
## engine does not tell which node made it. It counts as ended when all nodes are freed that had its script, and were in
## the tree, when this object was made.

var _is_nodes_lambda := false
var _node_ids: Array[int] = []


func _init(callable: Callable) -> void:
	var script := callable.get_object() as Script
	var tree := Engine.get_main_loop() as SceneTree
	# A static function belongs to its script too.
	if script == null or tree == null or script.has_method(callable.get_method()):
		return
	_is_nodes_lambda = ClassDB.is_parent_class(script.get_instance_base_type(), &"Node")
	if _is_nodes_lambda:
		for node in tree.root.find_children("*", script.get_instance_base_type(), true, false):
			if is_instance_of(node, script):
				_node_ids.append(node.get_instance_id())


func has_ended() -> bool:
	return not _node_ids.is_empty() and not _node_ids.any(is_instance_id_valid)


## Whether it is a node's lambda, and no such node was in the tree.
func is_ownerless() -> bool:
	return _is_nodes_lambda and _node_ids.is_empty()


## Whether the node that made the lambda may have been freed.
func may_have_ended() -> bool:
	return is_ownerless() or not _node_ids.all(is_instance_id_valid)
