class_name MilletFirefox
extends RefCounted
## Avoids the delay that Firefox adds to a WebSocket whose address has failed (RFC 6455, section 7.2.3).
##
## The delay grows by half with each failure, and soon outlasts the grace period. Firefox keeps it by host, port and
## path, and a gateway takes any path. So a try within the delay gets a path of its own. The address itself is still
## tried whenever its delay is over, for proxies that pass only that path.

## Upper bounds of Firefox's first and longest delay. It forgets a failure a minute after the delay.
const FIRST_DELAY := 0.6
const LONGEST_DELAY := 60.0
const MEMORY := 60.0

## By address: the present delay, and when it is over.
static var _delays: Dictionary[String, PackedFloat64Array] = {}


static func is_the_browser() -> bool:
	var navigator := JavaScriptBridge.get_interface("navigator") if OS.has_feature("web") else null
	return navigator != null and "Firefox/" in str(navigator.get(&"userAgent"))


## The address to dial now.
static func undelayed(address: String) -> String:
	var now := MilletLoop.now()
	for known: String in _delays.keys():
		if now > _delays[known][1] + MEMORY:
			_delays.erase(known)
	if address not in _delays or now >= _delays[address][1]:
		return address
	var base := address.get_slice("?", 0)
	var stamp := int(Time.get_unix_time_from_system() * 1000)
	return "%s/retry-%d%s" % [base.trim_suffix("/"), stamp, address.substr(base.length())]


## Notes how a try of the address itself has ended.
static func record(address: String, has_opened: bool) -> void:
	var delay := minf(1.5 * _delays[address][0], LONGEST_DELAY) if address in _delays else FIRST_DELAY
	_delays[address] = PackedFloat64Array([delay, MilletLoop.now() + delay])
	if has_opened:
		_delays.erase(address)
