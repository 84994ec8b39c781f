//! Device classes, values on a session, and bans of users (docs/clients/sessions.md).

use std::{fmt::Display, net::IpAddr, time::Duration};

use millet_core::{ErrorKind, PlatformError};
use millet_edge::{
    limits,
    login::Values,
    protocol::{Order, Ordered, StreamName, context},
};

use super::{Client, UserHandle};
use crate::players::{bans::ban_for, user::user};

impl<'a> Client<'a> {
    /// The device class of the client's session, if it has one.
    pub fn device(&self) -> Option<&'a str> {
        self.entry(context::DEVICE)
    }

    /// The client's address: in a call of an open method, and in every call of a gateway with `.address_bans()`.
    pub fn address(&self) -> Option<IpAddr> {
        self.entry(context::ADDRESS)?.parse().ok()
    }

    /// As [`Client::login`], with a device class. The login replaces only the user's session of the same class.
    ///
    /// # Errors
    /// Also `BadArgument` for a class other than 1 to 32 letters, digits, `_`, `-` or `.`.
    pub fn login_on<U: Display>(
        &self,
        user: U,
        device: &str,
    ) -> impl Future<Output = Result<(), PlatformError>> + Send + use<U> {
        self.name(user.to_string(), Some(device.into()))
    }

    /// A value of the session, as it was when this call left the gateway.
    pub fn value(&self, name: &str) -> Option<&'a str> {
        Values::read(self.entry(context::VALUES)?).find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    /// As [`UserHandle::set_value`], for this client's session only. False if that has ended.
    ///
    /// # Errors
    /// Also `PermissionDenied` before a login, and in calls that no client has caused.
    pub fn set_value(
        &self,
        name: &str,
        value: Option<&str>,
    ) -> impl Future<Output = Result<bool, PlatformError>> + Send + use<> {
        let user =
            self.user().map(|id| UserHandle { calls: self.calls.clone(), name: StreamName::User(id.into()) });
        let only = self.session().map(|session| (self.device().map(str::to_owned), session));
        let args = user::SetValueArgs { only, name: name.into(), value: value.map(str::to_owned) };
        async move {
            let method =
                "ctx.client().set_value() without a session; set first values in a joined method".into();
            let user = user.filter(|_| args.only.is_some()).ok_or(ErrorKind::PermissionDenied { method })?;
            user.store_value(args).await
        }
    }
}

impl UserHandle {
    /// Sets a value on each of the user's present sessions; `None` removes it. Calls that leave a gateway after this has
    /// returned carry it. False if there is no session. It is safe to repeat.
    ///
    /// # Errors
    /// `BadArgument` for the name or for control characters; `TooLarge` beyond 1 KiB for a session's values together.
    /// `Unknown` if a gateway has not confirmed it in time; the value is stored then, and reaches it later.
    pub async fn set_value(&self, name: &str, value: Option<&str>) -> Result<bool, PlatformError> {
        self.store_value(user::SetValueArgs {
            only: None,
            name: name.into(),
            value: value.map(str::to_owned),
        })
        .await
    }

    /// As [`UserHandle::kick`], and refuses the user's logins for `time`. It replaces an earlier ban.
    ///
    /// # Errors
    /// `TooLarge` for a reason over 256 bytes.
    pub async fn ban(&self, time: Duration, reason: impl Display) -> Result<(), PlatformError> {
        let ban = ban_for(&self.calls.out, time, reason)?;
        let rooms = self.heads().await;
        self.calls.call::<user::SetBan>(&self.name, user::SetBanArgs { ban, rooms }).await
    }

    /// Lifts the user's ban. False if there was none.
    ///
    /// # Errors
    /// `BadKey` for an id that no user can have.
    pub async fn unban(&self) -> Result<bool, PlatformError> {
        self.calls.call::<user::Unban>(&self.name, user::UnbanArgs {}).await
    }

    /// Erases what the user's past sessions have left: device classes, the last kick's reason, an expired ban, and pushes
    /// in memory. A ban in force stays. So do the last session's number and the last kick's time, which refuses old tokens.
    ///
    /// False, and nothing is erased, until every session has ended and its `left` methods have run: kick, then repeat this.
    ///
    /// # Errors
    /// `BadKey` for an id that no user can have.
    pub async fn forget(&self) -> Result<bool, PlatformError> {
        self.calls.call::<user::Forget>(&self.name, user::ForgetArgs {}).await
    }

    async fn store_value(&self, args: user::SetValueArgs) -> Result<bool, PlatformError> {
        Values::check(&args.name, args.value.as_deref().unwrap_or_default())?;
        let full =
            || ErrorKind::TooLarge { what: "the values of a session".into(), limit: limits::VALUES_BYTES };
        let sessions = self.calls.call::<user::SetValue>(&self.name, args).await?.ok_or_else(full)?;
        let (has_session, mut orders) = (!sessions.is_empty(), Vec::new());
        for (to, values) in sessions.into_iter().flatten() {
            let mut order = Ordered::new(to, Order::Ask);
            order.values = Some(values);
            orders.push((to, order));
        }
        self.calls.confirm(orders).await.map(|()| has_session)
    }
}
