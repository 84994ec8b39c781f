//! I1a, on what a store was seen to accept: tokens of a state never go down, from an open on; a token belongs to one
//! session; and every version is the one before plus one, unless a cleared row was swept in between.

use std::collections::HashMap;

use crate::{
    findings::Findings,
    history::{Epoch, Invariant},
    run::{GrainNo, Write},
};

pub(super) fn check(f: &mut Findings<'_>) {
    let run = f.run;
    let mut last: HashMap<(GrainNo, &str), &Write> = HashMap::new();
    let mut stored: HashMap<(GrainNo, &str), (&Write, u64)> = HashMap::new();
    let mut sessions: HashMap<(GrainNo, Epoch), u64> = HashMap::new();
    f.checked(Invariant::AcceptedWrites, run.writes.len());
    for write in &run.writes {
        let mut violated = |what| f.violated(Invariant::AcceptedWrites, write.grain, &[], what);
        let Write { epoch, session, slot, .. } = write;
        let holder = *sessions.entry((write.grain, *epoch)).or_insert(*session);
        if holder != *session {
            violated(format!("token {epoch} was used by session {holder} and by session {session}"));
        }
        if let Some(before) = last.insert((write.grain, slot), write).filter(|before| *epoch < before.epoch) {
            violated(format!("the store accepted {} after {}", shown(write), shown(before)));
        }
        let Some(version) = write.version else { continue };
        // The same write again is answered as the first time: nothing new was stored.
        if let Some((before, had)) = stored.insert((write.grain, slot), (write, version))
            && (before.epoch, had) != (*epoch, version)
            && version != had + 1
            // The sweep removes a cleared row only after the session that cleared it has ended.
            && !(version == 1 && before.is_clear && before.session != *session)
        {
            violated(format!("version {version} of {slot} was stored after {had}"));
        }
    }
}

fn shown(write: &Write) -> String {
    match write.version {
        Some(version) => format!("version {version} under {}", write.epoch),
        None => format!("an open under {}", write.epoch),
    }
}
