//! What an export carries of a user's records, and how an import adds that to the stored ones. Pure.

use std::iter::once;

use super::{Devices, More, Records};
use crate::login::{Presence, Record, Rooms};

impl Records {
    /// Without connections, their secrets and their rooms. A session stays open, so that the next activation ends it
    /// and calls LEFT (C4).
    #[must_use]
    pub fn disconnected(mut self) -> Self {
        for record in self.each_mut() {
            (record.current, record.grace_left_ms) = (None, None);
            (record.unconfirmed, record.rooms) = (Vec::new(), Rooms::default());
            record.kick.iter_mut().for_each(|kick| kick.secret = None);
        }
        self
    }

    /// With the longer ban, the later kick and the higher session number of both. Its own sessions go on (C1).
    #[must_use]
    pub fn merged(mut self, imported: &Self) -> Self {
        let (own, other) = (Devices::new(&self).successor(), Devices::new(imported).successor());
        let kicked_ms = |record: &Record| record.kick.as_ref().map(|kick| kick.at_ms);
        for record in self.each_mut() {
            if kicked_ms(&other) > kicked_ms(&own) {
                record.kick.clone_from(&other.kick);
            }
            if other.session > own.session && record.presence == Presence::Out {
                record.session = other.session;
            }
        }
        if let Some(ban) = imported.more.as_ref().and_then(|more| more.ban.as_ref()) {
            let (classes, values) = Default::default();
            let more = self.more.get_or_insert_with(|| Box::new(More { classes, values, ban: None }));
            if more.ban.as_ref().is_none_or(|own| own.until_ms < ban.until_ms) {
                more.ban = Some(ban.clone());
            }
        }
        self
    }

    fn each_mut(&mut self) -> impl Iterator<Item = &mut Record> {
        let classes = self.more.iter_mut().flat_map(|more| &mut more.classes);
        once(&mut self.plain).chain(classes.map(|(_, record)| record))
    }
}
