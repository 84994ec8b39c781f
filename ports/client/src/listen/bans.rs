//! Keeps the gateway's copy of the banned addresses current, and ends their connections.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet_core::{GrainId, GrainType};

use super::{hub::Hub, inbox::Input};
use crate::bans::{BanList, BannedNetworks, ReadBans};

/// Between two questions for the list.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs until the hub is over.
pub(super) async fn follow(hub: Arc<Hub>) {
    let grain = GrainId::new(GrainType::new("millet.Bans").expect("a valid name"), 0);
    let (mut request, mut has_failed) = (ReadBans::default(), false);
    while !hub.is_over() {
        let answer = hub.ask(grain.clone(), &request).await;
        let had_failed = std::mem::replace(&mut has_failed, answer.is_err());
        match answer {
            Ok(Some(BanList { version, bans })) => {
                request.known = Some(version);
                *hub.policy.bans.write() = BannedNetworks::new(bans);
                close_banned(&hub);
            }
            Err(error) if !had_failed => {
                tracing::warn!(%error, "bans cannot be read, so the last list stays; workers need .address_bans() too");
            }
            Ok(None) | Err(_) => {}
        }
        if hub.awaits_bans.swap(false, Ordering::SeqCst) {
            hub.wake_all();
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn close_banned(hub: &Hub) {
    let now_ms = hub.deps.clock.wall_ms();
    for inbox in hub.inboxes() {
        let address = inbox.forwarded_for.get().copied().unwrap_or(inbox.from.ip());
        // Before a login, only the connection knows the client behind a proxy.
        if hub.policy.proxies.trusts(address) || hub.policy.bans.read().find(address, now_ms).is_some() {
            inbox.tell(Input::CheckBan);
        }
    }
}
