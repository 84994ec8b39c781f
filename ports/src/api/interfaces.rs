//! The registry of grain interfaces that can be called by name, built from the generated `ServiceInfo`s.

use std::collections::HashMap;

use bytes::Bytes;
use millet_core::{
    ErrorKind, GrainId, GrainType, Key, KeyKind, MethodId, MethodInfo, ServiceInfo, marks::Marks,
};
use prost_reflect::MessageDescriptor;

use crate::api::{callers::Callers, descriptors::Descriptors, request_id::OnceMethods};

/// An interface's generated description is inconsistent: a fault of the build.
#[derive(Debug, thiserror::Error)]
#[error("interface {name}: {why}")]
pub struct InterfaceError {
    /// The name of the interface.
    pub name: String,
    /// The inconsistency.
    pub why: String,
}

/// Every interface that callers by name can reach. Immutable once built.
#[derive(Debug)]
pub struct Interfaces {
    by_name: HashMap<&'static str, Interface>,
    /// `/realm.Player/AddGold` to interface and method number: one look-up per call.
    by_path: HashMap<String, (&'static str, usize)>,
    descriptors: Descriptors,
    pub(crate) once: OnceMethods,
}

/// One grain interface: its type, its kind of key and its methods.
#[derive(Debug)]
pub struct Interface {
    ty: GrainType,
    keys: KeyKind,
    pub(crate) methods: Vec<Method>,
}

/// One method and, for contract-first interfaces, its messages.
#[derive(Clone, Debug)]
pub(crate) struct Method {
    pub(crate) info: MethodInfo,
    pub(crate) types: Types,
    /// Further names of its arguments, each with the one that it means.
    pub(crate) aliases: &'static [(&'static str, &'static str)],
    /// Whether outside callers may call it where the cluster is secured.
    pub(crate) outside: bool,
    pub(crate) callers: Callers,
    /// Whether its result is a page of a stream.
    pub(crate) streams: bool,
    /// Finds the key of a call that names none.
    pub(crate) key_of: Option<KeyOf>,
    pub(crate) code_of: Option<CodeOf>,
}

/// Finds the gRPC status code of a Rust method's own error, which it gets as JSON.
pub type CodeOf = fn(serde_json::Value) -> Option<i32>;

/// Finds a grain's key in the encoded arguments of a call.
pub type KeyOf = fn(Bytes) -> Result<Key, ErrorKind>;

/// The types of a method's arguments and result.
#[derive(Clone, Debug)]
pub(crate) enum Types {
    /// Protobuf messages of these types.
    Protobuf { input: MessageDescriptor, output: MessageDescriptor },
    /// MessagePack with these argument names.
    Named(&'static [&'static str]),
}

impl Interfaces {
    /// Gathers interfaces; one named twice counts once.
    ///
    /// # Errors
    /// A descriptor set cannot be read, or does not hold the service and its methods.
    pub fn new(services: impl IntoIterator<Item = ServiceInfo>) -> Result<Self, InterfaceError> {
        let mut all = Self {
            by_name: HashMap::new(),
            by_path: HashMap::new(),
            descriptors: Descriptors::default(),
            once: OnceMethods::default(),
        };
        for service in services {
            if !all.by_name.contains_key(service.name) {
                let interface =
                    all.read(&service).map_err(|why| InterfaceError { name: service.name.into(), why })?;
                for (n, m) in interface.methods.iter().enumerate() {
                    all.by_path.insert(format!("/{}/{}", service.name, m.info.name), (service.name, n));
                }
                all.by_name.insert(service.name, interface);
            }
        }
        Ok(all)
    }

    /// Notes an interface's `Service::MARKS`, which decide what callers' request ids mean.
    pub fn mark(&mut self, interface: &'static str, marks: &[(MethodId, Marks)]) {
        self.once.add(interface, marks);
    }

    /// Lets callers leave out the key of this method.
    pub fn route(&mut self, interface: &str, method: &str, key_of: KeyOf) {
        self.methods_mut(interface).filter(|m| m.info.name == method).for_each(|m| m.key_of = Some(key_of));
    }

    /// Notes an interface's `Service::STREAMS`.
    pub fn mark_streams(&mut self, interface: &str, names: &[&str]) {
        self.methods_mut(interface).for_each(|m| m.streams |= names.contains(&m.info.name));
    }

    /// Notes an interface's `Service::ALIASES`.
    #[doc(hidden)]
    pub fn set_aliases(&mut self, interface: &str, aliases: millet_core::service::Aliases) {
        for &(method, aliases) in aliases {
            self.methods_mut(interface).filter(|m| m.info.name == method).for_each(|m| m.aliases = aliases);
        }
    }

    /// Lets the role `destroy` and tokens with these names call a method, which learns who calls.
    pub fn open_to(&mut self, interface: &str, method: &str, names: &[String]) {
        for Method { callers, .. } in self.methods_mut(interface).filter(|m| m.info.name == method) {
            callers.names.get_or_insert_default().extend(names.iter().cloned());
            callers.is_identified = true;
        }
    }

    /// Lets all methods of an interface learn who calls.
    pub fn identify_callers(&mut self, interface: &str) {
        self.methods_mut(interface).for_each(|m| m.callers.is_identified = true);
    }

    /// Gives the own errors of an interface's methods a status code other than `UNKNOWN`.
    pub fn set_error_codes(&mut self, interface: &str, code_of: CodeOf) {
        self.methods_mut(interface).for_each(|m| m.code_of = Some(code_of));
    }

    fn methods_mut(&mut self, interface: &str) -> impl Iterator<Item = &mut Method> {
        self.by_name.get_mut(interface).into_iter().flat_map(|interface| &mut interface.methods)
    }

    fn read(&mut self, service: &ServiceInfo) -> Result<Interface, String> {
        let ty = GrainType::of_service(service.name).map_err(|e| e.to_string())?;
        let methods = match service.descriptors {
            Some(bytes) => self.contract(service, bytes)?,
            None => service
                .methods
                .iter()
                .enumerate()
                .map(|(n, &info)| Method {
                    info,
                    aliases: &[],
                    key_of: None,
                    code_of: None,
                    callers: Callers::default(),
                    streams: false,
                    outside: service.outside.contains(&info.name),
                    types: Types::Named(service.arguments.get(n).copied().unwrap_or(&[])),
                })
                .collect(),
        };
        Ok(Interface { ty, keys: service.keys, methods })
    }

    fn contract(&mut self, service: &ServiceInfo, bytes: &'static [u8]) -> Result<Vec<Method>, String> {
        let pool =
            self.descriptors.pool(bytes).map_err(|e| format!("its descriptor set cannot be read: {e}"))?;
        let descriptor = pool
            .get_service_by_name(service.name)
            .ok_or("its descriptor set does not hold the service; build it anew")?;
        let method = |&info: &MethodInfo| {
            let m = descriptor
                .methods()
                .find(|m| m.name() == info.name)
                .ok_or_else(|| format!("its descriptor set has no method {}; build it anew", info.name))?;
            let types = Types::Protobuf { input: m.input(), output: m.output() };
            Ok(Method {
                info,
                types,
                aliases: &[],
                key_of: None,
                code_of: None,
                callers: Callers::default(),
                streams: m.is_server_streaming(),
                outside: service.outside.contains(&info.name),
            })
        };
        service.methods.iter().map(method).collect()
    }

    /// The names of all interfaces, sorted.
    pub fn names(&self) -> Vec<&'static str> {
        let mut names: Vec<_> = self.by_name.keys().copied().collect();
        names.sort_unstable();
        names
    }

    /// The descriptor set of all contract-first interfaces, with imports and options. Different files of the same name
    /// are renamed: `common.proto` and `2/common.proto`.
    pub fn descriptors(&self) -> Vec<u8> {
        self.descriptors.merged()
    }

    /// Finds a method by the path of a gRPC call.
    pub(crate) fn by_path(&self, path: &str) -> Result<(&Interface, &Method), ErrorKind> {
        if let Some((name, n)) = self.by_path.get(path) {
            let interface = &self.by_name[name];
            return Ok((interface, &interface.methods[*n]));
        }
        let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or((path, ""));
        self.by_name(service, method)
    }

    pub(crate) fn by_name(&self, service: &str, method: &str) -> Result<(&Interface, &Method), ErrorKind> {
        let interface = self.by_name.get(service);
        let found = interface.and_then(|i| Some((i, i.methods.iter().find(|m| m.info.name == method)?)));
        found.ok_or_else(|| match interface {
            // A third-party contract may declare a streaming method that its clients then call.
            _ if self.descriptors.streams(service, method) => ErrorKind::NoSuchMethod {
                method: format!("{service}.{method} here: it streams, and this build has left it out"),
            },
            Some(interface) => interface.no_such_method(method),
            None => self.no_such_grain(service),
        })
    }

    fn no_such_grain(&self, name: &str) -> ErrorKind {
        let known = self.names();
        let more = if known.len() > KNOWN { ", …" } else { "" };
        let known = known.into_iter().take(KNOWN).collect::<Vec<_>>().join(", ") + more;
        ErrorKind::NoSuchGrain { ty: shown(name), known }
    }
}

/// The most names listed in an error.
const KNOWN: usize = 10;

/// Shortens a caller's text for an error message, and drops control characters.
fn shown(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(128).collect()
}

impl Interface {
    /// The grain that a key in text form names.
    ///
    /// # Errors
    /// `BadKey`.
    pub fn grain(&self, key: &str) -> Result<GrainId, ErrorKind> {
        Ok(GrainId::new(self.ty.clone(), Key::parse(self.keys, key)?))
    }

    fn no_such_method(&self, name: &str) -> ErrorKind {
        let known: Vec<&str> = self.methods.iter().take(KNOWN).map(|m| m.info.name).collect();
        let more = if self.methods.len() > KNOWN { ", …" } else { "" };
        ErrorKind::NoSuchMethod {
            method: format!("{}.{}; known: {}{more}", self.ty, shown(name), known.join(", ")),
        }
    }
}
