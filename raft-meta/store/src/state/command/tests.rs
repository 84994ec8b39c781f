//! The golden bytes of commands and replies, and bytes that are refused.

use millet_core::{
    GrainId, GrainType, Grant, Key, ShardId,
    store::{Change, Commit, MessageId, Outgoing, Part, Token, Write},
};

use super::*;

fn commands() -> Vec<StateCommand> {
    let ty = GrainType::new("realm.Player").unwrap();
    let grant = Grant { generation: 1, index: 300 };
    let token = Token { epoch: Epoch { grant, activation: 7 }, session: SessionId(200) };
    let (int, text) = (GrainId::new(ty.clone(), 42), GrainId::new(ty.clone(), Key::text("anna").unwrap()));
    let (slot, shard) = (String::from("profile"), ShardId(3));
    let part = |(slot, change)| {
        Part::new(Write { grain: &int, slot, shard: None, token, version: Version(4) }, change)
    };
    let [checked, saved, cleared] =
        [("a", Change::Check), ("b", Change::Save("gold".into())), ("c", Change::Clear)].map(part);
    let saved = saved
        .with_rows(vec![("k".into(), Some("v".into())), ("l".into(), None)])
        .with_sent(vec![Outgoing { to: int.clone(), due_ms: 9, body: "m".into() }])
        .with_taken(vec![MessageId { due_ms: 5, number: 6 }]);
    let op = Op::Commit(Commit::new(vec![checked, saved, cleared]).unwrap());
    vec![
        StateCommand::Batch(vec![Op::Open { grain: int.clone(), slot: slot.clone(), token }]),
        StateCommand::Batch(vec![Op::OpenShard { ty, shard, grant, session: SessionId(200) }]),
        StateCommand::Batch(vec![Op::Load { grain: text.clone(), slot: slot.clone(), shard, token }]),
        StateCommand::Batch(vec![
            Op::Write {
                grain: int.clone(),
                slot: slot.clone(),
                shard: None,
                token,
                version: Version(4),
                value: Some(Bytes::from_static(b"gold")),
                entries: None,
            },
            Op::Write {
                grain: text,
                slot,
                shard: Some(shard),
                token,
                version: Version(0),
                value: None,
                entries: None,
            },
        ]),
        StateCommand::OldestLiving(SessionId(199)),
        StateCommand::Packed {
            timed_limit: None,
            ops: vec![PackedOp { op, are_compressed: vec![false, true], patches: Patches::default() }],
            quota_bytes: 300,
        },
        StateCommand::Seal { target: "db".into(), only_if_empty: true },
        StateCommand::Packed { ops: Vec::new(), quota_bytes: 300, timed_limit: Some(9) },
        StateCommand::Batch(vec![Op::Write {
            grain: int,
            slot: "s".into(),
            shard: None,
            token,
            version: Version(4),
            value: Some("v".into()),
            entries: Some(millet_core::store::listing::Brought { is_same: true, bytes: "e".into() }),
        }]),
    ]
}

fn replies() -> Vec<StateReply> {
    let epoch = Epoch { grant: Grant { generation: 1, index: 300 }, activation: 7 };
    vec![
        StateReply(vec![
            Ok(Done::Stored(Stored { version: Version(4), value: Some(Bytes::from_static(b"gold")) })),
            Ok(Done::Written(Version(5))),
            Ok(Done::Opened),
            Err(StoreError::Fenced { given: Epoch::default(), floor: epoch }),
            Err(StoreError::SessionEnded(SessionId(200))),
            Err(StoreError::Version { given: Version(4), stored: Version(5) }),
            Err(StoreError::TooLarge { bytes: 300, limit: 200 }),
        ]),
        StateReply(vec![
            Ok(Done::Committed),
            Err(StoreError::Full("f".into())),
            Err(StoreError::Moved("m".into())),
        ]),
    ]
}

fn hex(b: &[u8]) -> String {
    b.iter().map(|b| format!("{b:02x}")).collect()
}

/// A change of any of these makes old logs unreadable: it needs a new version byte.
#[test]
fn golden_bytes() {
    let commands: Vec<String> = commands().iter().map(|c| hex(&c.encode())).collect();
    let replies: Vec<String> = replies().iter().map(|c| hex(&c.encode())).collect();
    assert_eq!(commands, GOLDEN_COMMANDS);
    assert_eq!(replies, GOLDEN_REPLIES);
}
const GOLDEN_COMMANDS: [&str; 9] = [
    "010001000c7265616c6d2e506c61796572002a0770726f66696c6501ac0207c801",
    "010001010c7265616c6d2e506c617965720301ac02c801",
    "010001020c7265616c6d2e506c617965720104616e6e610770726f66696c650301ac0207c801",
    "010002030c7265616c6d2e506c61796572002a0770726f66696c650001ac0207c801040104676f6c64030c7265616c6d2e506c617965720104616e6e610770726f66696c65010301ac0207c8010000",
    "0101c701",
    concat!(
        "0102010403",
        "0c7265616c6d2e506c61796572002a01610001ac0207c8010400000000",
        "0c7265616c6d2e506c61796572002a01620001ac0207c801040104676f6c64",
        "02016b010176016c00",
        "010c7265616c6d2e506c61796572002a09016d",
        "010506",
        "0c7265616c6d2e506c61796572002a01630001ac0207c8010402000000",
        "020001ac02"
    ),
    "010302646201",
    "010400ac0209",
    "010001050c7265616c6d2e506c61796572002a01730001ac0207c80104010176016501",
];
const GOLDEN_REPLIES: [&str; 2] =
    ["010700040104676f6c640105020300000001ac020704c80105040506ac02c801", "0103080901660a016d"];

#[test]
fn commands_and_replies_come_back_as_they_went() {
    for c in commands() {
        assert_eq!(StateCommand::decode(&c.encode()).unwrap(), c);
    }
    for r in replies() {
        assert_eq!(StateReply::decode(&r.encode()).unwrap(), r);
    }
    assert_eq!(StateReply::decode(&[]).unwrap(), StateReply::default());
}

#[test]
fn another_version_or_a_bad_name_is_an_error() {
    let mut bytes = commands()[0].encode().to_vec();
    bytes[0] = 9;
    assert!(StateCommand::decode(&bytes).unwrap_err().to_string().contains("version 9"));
    let mut bytes = commands()[0].encode().to_vec();
    let at = bytes.windows(6).position(|w| w == b"realm.").unwrap();
    bytes[at] = b' ';
    assert!(StateCommand::decode(&bytes).is_err(), "a type name is checked when it is read");
    assert!(StateCommand::decode(&[]).is_err());
}

/// A later release may add fields at the end: one that does not know them must stop, not leave them out.
#[test]
fn r24_bytes_behind_the_end_are_refused() {
    for bytes in commands().iter().map(StateCommand::encode) {
        let error = StateCommand::decode(&[&bytes[..], &[0]].concat()).unwrap_err().to_string();
        assert!(error.contains("1 bytes behind the end"), "{error}");
    }
    let reply = replies()[0].encode();
    assert!(StateReply::decode(&[&reply[..], &[0]].concat()).is_err());
}

#[test]
fn a_reply_keeps_the_cause_of_a_refusal_whatever_its_text_says() {
    use crate::state::{is_over_quota, needs_whole_values};

    let decoded = |error| StateReply::decode(&StateReply(vec![Err(error)]).encode()).unwrap().0;
    assert!(decoded(StoreError::OverQuota("reworded".into()))[0].as_ref().is_err_and(is_over_quota));
    assert!(!is_over_quota(&StoreError::Full("the built-in store has reached its quota".into())));
    assert!(needs_whole_values(&decoded(StoreError::NeedsWholeValues)));
    assert!(!needs_whole_values(&decoded(StoreError::Unknown("the batch needs whole values".into()))));
}
