//! Limits the accounts that one address makes. The counts are only in memory.

use std::{
    net::{IpAddr, Ipv6Addr},
    time::Duration,
};

use millet::prelude::*;

use crate::{
    Code, KitError,
    clock::{millis, now_ms},
    keys::sharded,
};

const WINDOW: Duration = Duration::from_secs(10 * 60);

/// The resource with the signups that one address may try within [`WINDOW`].
#[derive(Clone, Copy)]
pub(crate) struct MaxSignups(pub u32);

impl Default for MaxSignups {
    /// A school or a mobile carrier has many users behind one address.
    fn default() -> Self {
        Self(100)
    }
}

/// Counts a signup of the calling client, or refuses it.
pub(super) async fn admit_signup(ctx: &Ctx<impl Grain>) -> Result<(), CallError<KitError>> {
    let network = match ctx.client().address() {
        // One subscriber has a whole /64.
        Some(IpAddr::V6(address)) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).to_string(),
        Some(IpAddr::V4(address)) => address.to_string(),
        None => return Ok(()),
    };
    ctx.get::<SignupsService>(Key::text(&network)?).admit().await
}

#[derive(Default)]
pub struct Signups {
    count: u32,
    window_end_ms: u64,
}

impl Grain for Signups {
    type Service = SignupsService;
    fn options() -> GrainOptions {
        sharded().idle_after(WINDOW)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self::default()
    }
}

#[millet::grain(name = "kit.Signups", key = text)]
impl Signups {
    /// A repeat after a fault may count twice, which is better than a failed signup.
    #[idempotent]
    async fn admit(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<KitError>> {
        if now_ms(ctx) >= self.window_end_ms {
            *self = Self { count: 0, window_end_ms: now_ms(ctx) + millis(WINDOW) };
        }
        let has_room = self.count < ctx.resource::<MaxSignups>()?.0;
        Code::Limit.unless(has_room, "too many new accounts from your address; try again in ten minutes")?;
        self.count += 1;
        Ok(())
    }
}
