//! Bans of addresses: the grain `millet.Bans`, which stores them and which gateways read, and the handle on it.

use std::{convert::Infallible, fmt::Display, time::Duration};

use millet_core::{
    CallError, ErrorKind, GrainId, GrainType, Method, PlatformError, Service as _, envelope::no_context,
    limits::DEFAULT_DEADLINE,
};
use millet_edge::{
    bans::{Ban, BanList, ReadBans, network_name},
    limits,
};
use millet_runtime::{Create, Ctx, Detached, Grain, GrainOptions, RuntimeBuilder, Table};

/// Makes a node host the list of banned addresses.
pub fn install_bans(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<Addresses>()
}

/// The cluster's banned addresses. Each method is a call, and is safe to repeat.
#[derive(Clone)]
pub struct AddressBans(Detached);

impl AddressBans {
    /// In a grain, from `ctx.detached()`.
    pub fn new(out: Detached) -> Self {
        Self(out)
    }

    /// Bans an address or a network, such as `192.0.2.0/24`, for `time`. It replaces an earlier ban of the same, and
    /// returns when it is stored. Gateways end the connections about a second later.
    ///
    /// # Errors
    /// `BadArgument` for text that is no address, and beyond 4,096 bans. `TooLarge` for a reason over 256 bytes.
    pub async fn ban(
        &self,
        address: impl Display,
        time: Duration,
        reason: impl Display,
    ) -> Result<(), PlatformError> {
        let args = addresses::AddArgs { network: network(address)?, ban: ban_for(&self.0, time, reason)? };
        if self.call::<addresses::Add>(args).await? {
            return Ok(());
        }
        let why = format!("{} addresses are banned; lift some, or ban whole networks", limits::BANS);
        Err(ErrorKind::BadArgument { why }.into())
    }

    /// Lifts the ban of exactly this address or network. False if there was none.
    ///
    /// # Errors
    /// `BadArgument` for text that is no address.
    pub async fn unban(&self, address: impl Display) -> Result<bool, PlatformError> {
        self.call::<addresses::Remove>(addresses::RemoveArgs { network: network(address)? }).await
    }

    /// The bans that are in force, by network.
    ///
    /// # Errors
    /// Those of a call.
    pub async fn list(&self) -> Result<Vec<(String, Ban)>, PlatformError> {
        let list = self.call::<addresses::Read>(addresses::ReadArgs { request: ReadBans::default() }).await?;
        Ok(list.map(|list| list.bans).unwrap_or_default())
    }

    async fn call<M: Method<Error = Infallible>>(&self, args: M::Args) -> Result<M::Res, PlatformError> {
        let to = (GrainId::new(GrainType::of_service(AddressesService::NAME)?, 0), M::INFO.id);
        let outcome = self.0.call(to, M::encode_args(&args)?, no_context(), DEFAULT_DEADLINE).await;
        M::decode_result(outcome).map_err(|CallError::Platform(error)| match error.kind() {
            ErrorKind::NoSuchGrain { .. } => {
                let what = "no node keeps bans of addresses; build every node with .address_bans()".into();
                ErrorKind::Unavailable { what }.into()
            }
            _ => error,
        })
    }
}

/// A ban that begins now.
pub(crate) fn ban_for(out: &Detached, time: Duration, reason: impl Display) -> Result<Ban, ErrorKind> {
    let reason = reason.to_string();
    if reason.len() > limits::BAN_BYTES {
        return Err(ErrorKind::TooLarge { what: "the reason of a ban".into(), limit: limits::BAN_BYTES });
    }
    Ok(Ban::new(
        out.clock().wall_ms().saturating_add(time.as_millis().try_into().unwrap_or(u64::MAX)),
        reason,
    ))
}

fn network(address: impl Display) -> Result<String, ErrorKind> {
    let why = || format!("{address} is no address or network, such as 192.0.2.7 or 192.0.2.0/24");
    network_name(&address.to_string()).ok_or_else(|| ErrorKind::BadArgument { why: why() })
}

/// The one grain with all banned addresses.
pub struct Addresses {
    bans: Table<String, Ban>,
    /// Of this activation.
    changes: u64,
}

impl Grain for Addresses {
    type Service = AddressesService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(1)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { bans: c.table("bans"), changes: 0 }
    }

    millet_runtime::states!(bans);
}

#[millet_macros::grain(name = "millet.Bans", key = int, crate = crate)]
impl Addresses {
    /// Stores a ban, and removes those that have ended. False if there are too many.
    #[idempotent]
    async fn add(&mut self, ctx: &Ctx<Self>, network: String, ban: Ban) -> bool {
        let now_ms = ctx.detached().clock().wall_ms();
        let old = self.bans.iter().filter(|(other, ban)| **other == network || !ban.holds_at(now_ms));
        for name in old.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.bans.remove(&name);
        }
        let has_room = self.bans.len() < limits::BANS;
        if has_room {
            self.bans.insert(network, ban);
            self.changes += 1;
        }
        has_room
    }

    /// Lifts a ban. False if none was in force.
    #[idempotent]
    async fn remove(&mut self, ctx: &Ctx<Self>, network: String) -> bool {
        let was_banned =
            self.bans.get(&network).is_some_and(|ban| ban.holds_at(ctx.detached().clock().wall_ms()));
        self.bans.remove(&network);
        self.changes += 1;
        was_banned
    }

    /// The bans in force, unless the caller has them.
    async fn read(&self, ctx: &Ctx<Self>, request: ReadBans) -> Option<BanList> {
        let (version, now_ms) = ((ctx.epoch(), self.changes), ctx.detached().clock().wall_ms());
        let bans = self.bans.iter().filter(|(_, ban)| ban.holds_at(now_ms));
        let bans = bans.map(|(network, ban)| (network.clone(), ban.clone()));
        (request.known != Some(version)).then(|| BanList { version, bans: bans.collect() })
    }
}
