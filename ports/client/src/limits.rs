//! The fixed limits of the client edge, each with the error that a client sees beyond it (docs/clients/protocol.md).

use std::time::Duration;

/// The body of a packet from a client: `packet_too_large`. nano has the same limit.
pub const PACKET_BYTES: usize = millet_core::gateway::PACKET_BYTES;
/// An event as JSON: `TooLarge` for the grain that sends it. With its name it fits into such a packet.
pub const EVENT_BYTES: usize = 63 * 1024;
/// An event's binary body: `TooLarge`. As base64 it fits into [`EVENT_BYTES`].
pub const BINARY_EVENT_BYTES: usize = 47 * 1024;
/// Users that a message for a part of a room names: `BadArgument`. The list travels to every gateway of the room.
pub const RECIPIENTS: usize = 1024;
/// The key of a newest value: `TooLarge`.
pub const VALUE_KEY_BYTES: usize = 255;
/// The names in the route dictionary together: the rules are refused. A handshake's answer has them three times.
pub const DICTIONARY_BYTES: usize = millet_core::gateway::DICTIONARY_BYTES;
/// An answer as JSON: `answer_too_large`.
pub const ANSWER_BYTES: usize = 1024 * 1024;
/// The HTTP request that opens a WebSocket, cookies included: `bad_handshake`.
pub const UPGRADE_BYTES: usize = 16 * 1024;
/// A user's id: `bad_user`. OpenID Connect allows as much for `sub`.
pub const USER_BYTES: usize = 255;
/// A room's name: `BadKey`.
pub const ROOM_BYTES: usize = 128;
/// The names of one session's rooms together: its positions in all of them must fit into one packet.
pub const ROOM_NAMES_BYTES: usize = 32 * 1024;
/// Rooms that a session has left, and whose last messages a client that resumes still gets. Older ones are a gap.
pub const DEPARTURES: usize = 16;
/// Rooms of one session (E32).
pub const ROOMS: usize = 512;
/// The reason of a kick; it is stored.
pub const KICK_BYTES: usize = 1024;
/// Secrets that a resume may show: its connection's, and those of resumes whose answers were lost.
pub const SECRETS: usize = 16;
/// Sessions of one user that have a device class: `too_many_devices`.
pub const DEVICES: usize = 8;
/// The name of a device class, or of a session's value.
pub const NAME_BYTES: usize = 32;
/// A session's values with their names: `TooLarge`. They travel in the context of each call.
pub const VALUES_BYTES: usize = 1024;
/// The reason of a ban: `TooLarge`.
pub const BAN_BYTES: usize = 256;
/// Banned addresses and networks: `BadArgument`. A gateway gets them all in one answer.
pub const BANS: usize = 4096;
/// Channels of one connection, whatever its token says: `full`.
pub const CHANNELS: usize = 4096;
/// What a channel has sent and the gateway has not read. Then the channel is closed.
pub const CHANNEL_BYTES: usize = 256 * 1024;

/// A client's call, and JOINED and LEFT. A takeover may have to wait this long (E2).
pub const CALL_DEADLINE: Duration = Duration::from_secs(5);
/// After this time such a call cannot start any more: its deadline, and what the rates of two clocks may differ by (R9).
pub const CALL_SETTLED: Duration = CALL_DEADLINE.saturating_add(Duration::from_millis(1250));
/// A kicked client gets what was sent before the kick for this long. The rest is a gap.
pub const LAST_MESSAGES: Duration = Duration::from_secs(4);
/// The clocks of a token's issuer and of a node may differ by this much.
pub(crate) const LEEWAY: Duration = Duration::from_secs(30);
/// A JOINED or LEFT method that fails so often is given up, with an error in the log. That takes over half a minute.
pub const HOOK_TRIES: u8 = 12;
/// A call that has waited in its connection for longer is not made: `busy`.
pub const CALL_WAIT: Duration = Duration::from_secs(10);
/// The middleware's checks of one call or handshake, together: `busy`. The SDKs give a handshake 5 s.
pub const MIDDLEWARE_WAIT: Duration = Duration::from_secs(3);
/// The message with which middleware refuses something. The rest is cut off.
pub(crate) const REJECTION_BYTES: usize = 1024;
/// Calls of one connection without an answer, and the bytes of those that wait. Then reading stops: `too_many_calls`.
pub const CALLS: usize = 64;
/// Bytes of one connection's waiting calls at which reading stops.
pub const CALL_BYTES: usize = 128 * 1024;
/// Grains that one connection calls at the same time.
pub const CALLS_AT_ONCE: usize = 8;
/// Replies that one connection waits for after their turns: `Overloaded` for the grain. Half of the SDK's open calls.
pub const LATER_REPLIES: usize = 16;
/// The longest wait for such a reply: `BadArgument` for the grain.
pub const LATER_WAIT: Duration = Duration::from_secs(5 * 60);
/// What is gathered for one write. While more waits for the socket, nothing is read and no call starts.
pub const WRITE_BYTES: usize = 32 * 1024;
/// A client may use its rate this far ahead. Then reading stops: `flood`.
pub const BURST: Duration = Duration::from_secs(2);

/// From the connection to the end of its handshake: `timeout`.
pub const HANDSHAKE: Duration = Duration::from_secs(10);
/// From there to a login: `timeout`.
pub const ANONYMOUS: Duration = Duration::from_secs(60);
/// From a login to its answer: `busy`. Longer than a failover and a takeover together.
pub const LOGIN: Duration = Duration::from_secs(15);
/// Logins of one user that wait for their turn (`busy`), and ends that are not confirmed (E4).
pub const LOGINS: usize = 8;
/// A renewal with a bad token uses this much of the connection's rate: `flood`.
pub const BAD_RENEWAL: Duration = Duration::from_secs(1);

/// A stream keeps this many bytes of its newest messages for this long, for clients that resume. Older ones are a gap.
pub const TAIL: (usize, Duration) = (TAIL_BYTES, Duration::from_secs(60));
pub(crate) const TAIL_BYTES: usize = 16 * 1024;
/// For a short time it keeps more, so that a burst is no gap for a client that reads.
pub const BURST_TAIL: (usize, Duration) = (1024 * 1024, Duration::from_secs(10));
/// Senders wait while a gateway has not confirmed this many bytes, for this long at most. Then it gets a gap.
pub const UNCONFIRMED: (usize, Duration) = (BURST_TAIL.0 / 4, Duration::from_secs(2));
/// Gateways attach to their streams, and a reminder wakes a user's grain, at least this often (E12, E22).
pub const REFRESH: Duration = Duration::from_secs(5 * 60);
