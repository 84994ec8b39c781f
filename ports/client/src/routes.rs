//! What clients may call: the methods that are marked for them, and nothing else (E28).

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicU64},
};

use bytes::Bytes;
use millet_core::{
    AppError, ClientMark, ErrorKind, GrainId, GrainType, Key, KeyKind, MethodId, PlatformError, ServiceInfo,
    causes::Condition,
    marks::{Audience, Marks},
};
use serde_json::Value;

use crate::{
    Reason,
    login::Hook,
    middleware::{Chain, Middleware, PushChain, PushMiddleware},
    protocol::StreamName,
    repeats::Repeat,
    view::Carrier,
};

/// Converts between clients' JSON and what one method takes and gives.
pub trait Codec: Send + Sync {
    /// Encodes the arguments.
    ///
    /// # Errors
    /// `BadArgument` that names the field.
    fn arguments(&self, json: &str) -> Result<Bytes, ErrorKind>;

    /// Converts arguments in the method's own encoding, protobuf or MessagePack, to JSON.
    ///
    /// # Errors
    /// `BadArgument`: they cannot be read, or the method takes only JSON.
    fn binary_to_json(&self, _arguments: &[u8]) -> Result<String, ErrorKind> {
        Err(ErrorKind::BadArgument { why: "this method takes only JSON".into() })
    }

    /// The arguments in the one spelling that middleware sees. `None` if the method knows no other.
    ///
    /// # Errors
    /// `BadArgument`: they cannot be read.
    fn respell(&self, _json: &str) -> Result<Option<String>, ErrorKind> {
        Ok(None)
    }

    /// A result as JSON.
    ///
    /// # Errors
    /// `Unknown`: it is not what the interface says.
    fn result(&self, result: &[u8]) -> Result<String, ErrorKind>;

    /// The method's own error as JSON.
    fn error(&self, error: &AppError) -> Value;

    /// Whether the error says that the method has run, and that its result was too large to leave its node.
    fn is_result_too_large(&self, _error: &ErrorKind) -> bool {
        false
    }
}

impl dyn Codec {
    /// Whether the error's cause, or else this codec, says that the result was too large to leave its node.
    #[doc(hidden)]
    pub fn has_lost_a_large_result(&self, error: &PlatformError) -> bool {
        error.has_condition(Condition::ResultTooLarge) || self.is_result_too_large(error.kind())
    }
}

/// One method that clients may call.
pub(crate) struct Route {
    /// `Interface.method`.
    pub(crate) name: Arc<str>,
    ty: GrainType,
    keys: KeyKind,
    pub(crate) method: MethodId,
    pub(crate) mark: ClientMark,
    pub(crate) repeat: Option<Repeat>,
    pub(crate) codec: Box<dyn Codec>,
    /// Counts the failed calls whose reason only the log tells.
    pub(crate) failures: AtomicU64,
}

impl Route {
    pub(crate) fn grain(&self, key: &str) -> Result<GrainId, ErrorKind> {
        Ok(GrainId::new(self.ty.clone(), Key::parse(self.keys, key)?))
    }
}

/// One view that clients may watch.
pub(crate) struct ViewRoute {
    pub(crate) ty: GrainType,
    pub(crate) keys: KeyKind,
    pub(crate) audience: Audience,
    pub(crate) carrier: Carrier,
}

/// The routes of a gateway.
#[derive(Default)]
pub struct Routes {
    /// By interface, then by method.
    routes: BTreeMap<&'static str, BTreeMap<&'static str, Arc<Route>>>,
    /// Why a route may be repeated, by interface and method, as clients are told.
    pub(crate) repeatable: BTreeMap<&'static str, BTreeMap<&'static str, &'static str>>,
    /// By interface, then by method.
    pub(crate) views: BTreeMap<&'static str, BTreeMap<&'static str, ViewRoute>>,
    pub(crate) hooks: Vec<Hook>,
    pub(crate) has_address_bans: bool,
    pub(crate) middleware: Chain,
    pub(crate) push_middleware: PushChain,
    /// A type whose key is the user's id has integer keys.
    has_numbered_users: bool,
}

/// The interface from which clients fetch confirmed pushes.
pub(crate) const OUTBOX: &str = "millet.Outbox";
/// The key of an open method's grain where the client names none. It is valid as an integer and as text.
pub(crate) const OPEN_KEY: &str = "0";

impl Routes {
    /// Adds a marked method.
    ///
    /// # Errors
    /// The service's name is no valid one.
    pub fn add(
        &mut self,
        service: &ServiceInfo,
        method: (&'static str, ClientMark),
        codec: Box<dyn Codec>,
    ) -> Result<(), ErrorKind> {
        self.add_with(service, method, &[], codec)
    }

    /// As [`Routes::add`], for a service with these `Service::MARKS`.
    ///
    /// # Errors
    /// The same.
    pub fn add_with(
        &mut self,
        service: &ServiceInfo,
        (name, mark): (&'static str, ClientMark),
        marks: &[(MethodId, Marks)],
        codec: Box<dyn Codec>,
    ) -> Result<(), ErrorKind> {
        let (ty, keys) = (GrainType::of_service(service.name)?, service.keys);
        self.has_numbered_users |=
            keys == KeyKind::Int && !matches!(mark, ClientMark::Any | ClientMark::Open);
        match mark {
            ClientMark::Own | ClientMark::Any | ClientMark::Open => {
                let method = MethodId::of(name);
                let repeat = Repeat::of(service, marks, method);
                if let Some(repeat) = repeat {
                    self.repeatable.entry(service.name).or_default().insert(name, repeat.name());
                }
                let whole = format!("{}.{name}", service.name).into();
                let route =
                    Route { name: whole, ty, keys, method, mark, repeat, codec, failures: AtomicU64::new(0) };
                self.routes.entry(service.name).or_default().insert(name, Arc::new(route));
            }
            ClientMark::Joined | ClientMark::Left => {
                let (is_left, is_protobuf) = (mark == ClientMark::Left, service.descriptors.is_some());
                self.hooks.push(Hook { ty, keys, method: name.into(), is_left, is_protobuf });
            }
        }
        Ok(())
    }

    /// Adds one of `Service::VIEWS`.
    ///
    /// # Errors
    /// The service's name is no valid one.
    pub fn add_view(
        &mut self,
        service: &ServiceInfo,
        (name, audience): (&'static str, Audience),
        carrier: Carrier,
    ) -> Result<(), ErrorKind> {
        let (ty, keys) = (GrainType::of_service(service.name)?, service.keys);
        self.views.entry(service.name).or_default().insert(name, ViewRoute { ty, keys, audience, carrier });
        Ok(())
    }

    /// Adds middleware, inside that which was added before.
    pub fn add_middleware(&mut self, middleware: Arc<dyn Middleware>) {
        self.middleware.layers.push(middleware);
    }

    /// Adds middleware for events, after that which was added before.
    pub fn add_push_middleware(&mut self, middleware: Arc<dyn PushMiddleware>) {
        self.push_middleware.add(middleware);
    }

    /// Whether `Interface.method` is a route.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.routes.values().flat_map(BTreeMap::values).any(|route| *route.name == *name)
    }

    /// Makes the gateway follow the grain `millet.Bans`.
    pub fn follow_address_bans(&mut self) {
        self.has_address_bans = true;
    }

    /// The method and the key that `Interface.Method` or `Interface/key.Method` means for this user.
    pub(crate) fn find<'a>(
        &self,
        route: &'a str,
        user: Option<&'a str>,
    ) -> Result<(Arc<Route>, &'a str), Reason> {
        let (grain, method) = route.rsplit_once('.').ok_or(Reason::UnknownRoute)?;
        let (interface, key) = grain.split_once('/').map_or((grain, None), |(name, key)| (name, Some(key)));
        let route =
            self.routes.get(interface).and_then(|methods| methods.get(method)).ok_or(Reason::UnknownRoute)?;
        let key = match (route.mark, user) {
            (ClientMark::Open, _) => key.unwrap_or(OPEN_KEY),
            (_, None) => return Err(Reason::NotLoggedIn),
            (ClientMark::Any, Some(user)) => key.unwrap_or(user),
            (_, Some(user)) if key.is_none_or(|key| key == user) => user,
            (_, Some(_)) => return Err(Reason::OtherKey),
        };
        Ok((route.clone(), key))
    }

    /// Whether clients can fetch confirmed pushes.
    pub(crate) fn has_outbox(&self) -> bool {
        self.routes.contains_key(OUTBOX)
    }

    /// Whether an id is a valid key of all grains that a user has (E29, E30).
    pub(crate) fn fits(&self, user: &Arc<str>) -> bool {
        StreamName::User(user.clone()).key().is_ok()
            && (!self.has_numbered_users || Key::parse(KeyKind::Int, user).is_ok())
    }
}
