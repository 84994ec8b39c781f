//! What a player sends to a gateway: a proxy's header, the WebSocket request and frames, packets, the handshake, logins
//! and calls. The gateway answers with whole packets, however the bytes are cut into reads.

use bytes::BytesMut;
use millet_edge::{
    link::fuzzing::answers,
    proxy::read_header,
    wire::{Kind, put_packet, take_packet},
};

use crate::bytes::{Input, piece};

const UPGRADE: &[u8] = b"GET / HTTP/1.1\r\nHost: a:1\r\nOrigin: http://a:1\r\nConnection: Upgrade\r\n\
    Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\
    Sec-WebSocket-Protocol: a, b\r\nX-Forwarded-For: 127.0.0.2, [::1]:5\r\n\r\n";
const OURS: &[u8] =
    br#"{"sys":{"millet":{"version":1,"binary":true,"repeats":true}},"user":{"version":"1.2-a"}}"#;
/// The bodies of a handshake and of the data packets after it.
const SESSIONS: &[&[&[u8]]] = &[
    &[
        br#"{"sys":{"dictVersion":"1"},"user":{"version":"1","token":"ada"}}"#,
        b"\x01\x01\0\x01{}",
        b"\x02\x0dfuzz.Echo.own\"\xed\xa0\xbd\xed\xb8\x80\"",
    ],
    &[
        OURS,
        b"\0\x01\x0efuzz.Echo.open{}",
        b"\0\x02\x0cmillet.login{\"token\":\"ada\"}",
        b"\x40\x02id\x80\x83\x01\x0ffuzz.Echo/k.any\x80",
        b"\0\x04\x0cmillet.watch{\"id\":1,\"view\":\"fuzz.Echo/k.v\"}",
        b"\0\x05\x0emillet.unwatch{\"id\":1}",
        b"\0\x06\x0cmillet.renew{\"token\":\"ada\"}",
        b"\0\x07\x0dmillet.logout{}",
    ],
    &[
        OURS,
        b"\0\x01\x0cmillet.login{\"resume\":{\"user\":\"ada\",\"secrets\":[\"00\"],\"rooms_version\":1,\
          \"positions\":{\"\":[\"0.0.0\",18446744073709551615]}}}",
    ],
    &[OURS, b"\0\x01\x0fmillet.channels{\"token\":\"a\"}", b"\x02\x0emillet.channel\0\0\0\x01\x03\0\0\0"],
];

pub(crate) fn run(input: &[u8]) {
    let mut input = Input(input);
    let (is_raw, size) = (input.byte() & 1 == 0, usize::from(input.byte()) + 1);
    let sent = if is_raw { input.rest().to_vec() } else { packets(input) };
    std::hint::black_box(read_header(&sent));
    let mut answered = BytesMut::from(&answers(sent.chunks(size))[..]);
    // Compressed blocks are not for `take_packet`.
    while let Ok(packet) = take_packet(&mut answered, usize::MAX) {
        if packet.is_none() {
            return assert!(answered.is_empty(), "the gateway wrote a part of a packet");
        }
    }
    assert_eq!(answered[0], 15, "the gateway wrote a packet of no known type");
}

/// Bodies as packets with valid heads.
fn packets(mut bodies: Input<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    put_packet(&mut out, Kind::Handshake, &[bodies.piece()]);
    put_packet(&mut out, Kind::Ack, &[]);
    while !bodies.is_empty() {
        put_packet(&mut out, Kind::Data, &[bodies.piece()]);
    }
    out
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let raw = |parts: &[&[u8]]| [vec![0, 40], parts.concat()].concat();
    let mut all = vec![
        raw(&[b"GET /gateways HTTP/1.1\r\n\r\n"]),
        raw(&[b"PROXY TCP4 127.0.0.2 127.0.0.1 1 2\r\n"]),
        raw(&[b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c", &[127; 12]]),
    ];
    for session in SESSIONS {
        let bodies = Vec::from_iter(session.iter().flat_map(|body| piece(body)));
        let packets = packets(Input(&bodies));
        let length = u16::try_from(packets.len()).expect("seeds are small").to_be_bytes();
        // A ping and a binary frame, both with a mask of zeros.
        all.push(raw(&[UPGRADE, b"\x89\x81\0\0\0\0p\x82\xfe", &length, &[0; 4], &packets]));
        all.extend([raw(&[&packets]), [vec![1, 255], bodies].concat()]);
    }
    all
}
