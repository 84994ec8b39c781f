class_name MilletPatch
extends RefCounted
## Reads snapshots and patches (contributing/patches.md). Values are read-only, and share what has not changed.

enum { SIMPLE, INTEGER, NEGATIVE_INTEGER, DECIMAL, NEGATIVE_DECIMAL, TEXT, LIST, OBJECT, KEEP, REMOVE, INSERT, EDIT }

const MAX_DEPTH := 100
const SCALES: Array[float] = [1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8]

var _bytes: PackedByteArray
var _at := 0
## Of the last head.
var _kind: int
var _is_whole := true


## Returns the next value, or a [MilletError].
static func apply(old: Variant, bytes: PackedByteArray) -> Variant:
	var patch := MilletPatch.new()
	patch._bytes = bytes
	var value: Variant = patch._change(old, patch._head(), 0)
	if not patch._check(patch._at == bytes.size()):
		return MilletError.new("bad_value", "a snapshot or patch is malformed")
	return value


func _change(old: Variant, n: int, depth: int) -> Variant:
	if _kind != EDIT:
		return _value(n, depth)
	return _edit(old, n, depth + 1) if _check(old is Array or old is Dictionary) else null


func _edit(old: Variant, steps: int, depth: int) -> Variant:
	var is_object := old is Dictionary
	var members: Dictionary = old if is_object else {}
	var old_keys := members.keys()
	var old_values: Array = members.values() if is_object else old
	var keys := []
	var values := []
	var next := 0
	while steps > 0 and _is_whole:
		steps -= 1
		var n := _head()
		var count := n if _kind == KEEP or _kind == REMOVE else 1
		if _kind == INSERT:
			while n > 0 and _is_whole:
				n -= 1
				_entry(is_object, keys, values, depth)
		elif _check(next + count <= old_values.size()):
			if _kind != REMOVE:
				keys.append_array(old_keys.slice(next, next + count))
				values.append_array(
					old_values.slice(next, next + n) if _kind == KEEP else [_change(old_values[next], n, depth)]
				)
			next += count
	return _frozen(is_object, keys + old_keys.slice(next), values + old_values.slice(next))


func _value(n: int, depth: int) -> Variant:
	var value: Variant = null
	match _kind:
		INTEGER:
			value = n
		NEGATIVE_INTEGER:
			value = -n
			if n == 0:
				value = -float(n)
		DECIMAL, NEGATIVE_DECIMAL:
			value = (n >> 3) / SCALES[n & 7] * (1.0 if _kind == DECIMAL else -1.0)
		SIMPLE when n < 3:
			value = [null, false, true][n]
		SIMPLE when n == 3 and _skip(8):
			value = _bytes.decode_double(_at - 8)
		TEXT when _skip(n):
			value = MilletWire.text(_bytes.slice(_at - n, _at))
		LIST, OBJECT when depth < MAX_DEPTH:
			value = _container(_kind == OBJECT, _at + n, depth + 1)
		_:
			_is_whole = false
	return value


func _container(is_object: bool, end: int, depth: int) -> Variant:
	var keys := []
	var values := []
	while _at < end and _is_whole:
		_entry(is_object, keys, values, depth)
	_check(_at == end)
	return _frozen(is_object, keys, values)


func _entry(is_object: bool, keys: Array, values: Array, depth: int) -> void:
	if is_object:
		keys.append(_value(_head(), depth))
		_check(keys[-1] is String)
	values.append(_value(_head(), depth))


func _frozen(is_object: bool, keys: Array, values: Array) -> Variant:
	if not is_object or not _is_whole:
		values.make_read_only()
		return values
	var members := {}
	for at in keys.size():
		var key: String = keys[at]
		# Keys with U+0000 can become equal here. Each must keep its place, because patches count entries.
		while key in members:
			key += MilletWire.REPLACEMENT
		members[key] = values[at]
	members.make_read_only()
	return members


## Reads a head, and returns its number.
func _head() -> int:
	var byte := _byte()
	if byte >= 0xc0:
		_kind = INTEGER
		return ((byte & 63) << 8) | _byte()
	_kind = byte >> 4
	var n := byte & 7
	var more := byte & 8
	var shift := 3
	while more and _check(shift < 53):
		byte = _byte()
		n |= (byte & 127) << shift
		more = byte & 128
		shift += 7
	return n


func _byte() -> int:
	_at += 1
	if _at <= _bytes.size():
		return _bytes[_at - 1]
	_is_whole = false
	return 0


func _skip(count: int) -> bool:
	_at += count
	return _check(_at <= _bytes.size())


func _check(holds: bool) -> bool:
	_is_whole = _is_whole and holds
	return _is_whole
