class_name MilletBrowserSocket
extends MilletTransport
## The engine's [WebSocketPeer], for web exports, which have no TCP.

const BUFFER_BYTES := 8 << 20
const MAX_MESSAGES := 1 << 14

var _peer := WebSocketPeer.new()
var _unsent: Array[PackedByteArray] = []
## The address whose try [MilletFirefox] must hear the end of, or empty.
var _tried := ""


func open(address: String, tls: TLSOptions) -> bool:
	_peer.inbound_buffer_size = BUFFER_BYTES
	_peer.outbound_buffer_size = BUFFER_BYTES
	_peer.max_queued_packets = MAX_MESSAGES
	var dialed := MilletFirefox.undelayed(address)
	if dialed == address and MilletFirefox.is_the_browser():
		_tried = address
	return address.get_slice("://", 0) in ["ws", "wss"] and _peer.connect_to_url(dialed, tls) == OK


func send(packet: PackedByteArray) -> void:
	_unsent.append(packet)
	_flush()


func receive() -> PackedByteArray:
	_peer.poll()
	if _tried and _peer.get_ready_state() != WebSocketPeer.STATE_CONNECTING:
		MilletFirefox.record(_tried, _peer.get_ready_state() == WebSocketPeer.STATE_OPEN)
		_tried = ""
	_flush()
	var count := _peer.get_available_packet_count()
	var bytes := PackedByteArray()
	for _message in count:
		bytes.append_array(_peer.get_packet())
	# A browser goes on receiving in a hidden tab, and a full buffer drops messages. A resume brings them again.
	if 4 * count > 3 * MAX_MESSAGES or 4 * bytes.size() > 3 * BUFFER_BYTES:
		failure = "has filled its buffer"
		return PackedByteArray()
	if _peer.get_ready_state() == WebSocketPeer.STATE_CLOSED:
		failure = "was closed"
	return bytes


func close() -> void:
	_peer.close()


func _flush() -> void:
	while _unsent and not failure and _peer.get_ready_state() == WebSocketPeer.STATE_OPEN:
		if _peer.send(_unsent[0]) != OK:
			failure = "cannot send"
		_unsent.pop_front()
