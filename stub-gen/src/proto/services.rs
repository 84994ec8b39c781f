//! Which services become grain interfaces, and with which methods. What cannot is refused here, before any code is
//! made, with its place in the contract.

use std::collections::{BTreeSet, HashMap};

use prost_reflect::{
    DescriptorPool, FileDescriptor, MessageDescriptor, MethodDescriptor, ServiceDescriptor, Value,
    prost_types::method_options::IdempotencyLevel,
};

use super::{Error, options, sources::Contract};
use crate::{
    ir::{self, ClientMark, KeyKind},
    marks::{Marks, Others},
    view::Audience,
};

/// What the builder was told.
#[derive(Clone, Copy, Default)]
pub(crate) struct Wishes {
    /// Streaming methods are left out.
    pub(crate) skip_streaming: bool,
    /// Services of imported files: all, none, or as deprecated ones.
    pub(crate) imported: Option<bool>,
}

/// A service that becomes a grain interface.
pub(crate) struct Service {
    /// The service's full name, such as `game.Lobby`.
    pub(crate) name: String,
    pub(crate) package: String,
    pub(crate) keys: KeyKind,
    /// In order of declaration.
    pub(crate) methods: Vec<Method>,
    /// Why nobody should use it.
    pub(crate) deprecated: Option<String>,
    /// Its documentation, line by line.
    pub(crate) docs: Vec<String>,
}

/// A method of it.
pub(crate) struct Method {
    pub(crate) name: String,
    /// Whether callers outside a secured cluster may call it.
    pub(crate) outside: bool,
    /// Whether it may return an error of the platform.
    pub(crate) passes_errors: bool,
    pub(crate) client: Option<ClientMark>,
    pub(crate) marks: Marks,
    /// Whether it answers with a stream.
    pub(crate) streams: bool,
    pub(crate) view: Option<Audience>,
    pub(crate) docs: Vec<String>,
}

/// Chooses among the services of a contract. `before` are those that an earlier call was asked for.
///
/// # Errors
/// All that is wrong with the services that were asked for.
pub(crate) fn choose(
    contract: &Contract,
    wishes: Wishes,
    before: &BTreeSet<String>,
) -> Result<Vec<Service>, Error> {
    let mut refused = Refused { contract, lines: Vec::new(), streams: false };
    let mut chosen = Vec::new();
    for service in contract.pool.services() {
        let file = service.parent_file();
        let is_asked = contract.named.contains(file.name())
            || wishes.imported == Some(true)
            || before.contains(service.full_name());
        if is_asked {
            let methods: Vec<_> =
                service.methods().filter(|m| !(wishes.skip_streaming && streams(m))).collect();
            refused.check(&service, &methods);
            chosen.extend(Service::of(&contract.pool, &service, methods, None));
        } else if wishes.imported.is_none() && is_harmless(contract, &service) {
            let note = format!(
                "its file is only imported: name {} in `compile`, or set `imported_services(true)`",
                contract.opened.shown(file.name())
            );
            chosen.extend(Service::of(&contract.pool, &service, service.methods().collect(), Some(note)));
        }
    }
    refused.finish().map(|()| chosen)
}

/// The messages with `option (millet.event) = true;`, also those of imported files.
///
/// # Errors
/// Their names cannot be those of events.
pub(crate) fn events(contract: &Contract) -> Result<Vec<MessageDescriptor>, Error> {
    let Some(option) = contract.pool.get_extension_by_name("millet.event") else { return Ok(Vec::new()) };
    let is_event = |m: &MessageDescriptor| m.options().get_extension(&option).as_bool() == Some(true);
    let events: Vec<_> = contract.pool.all_messages().filter(is_event).collect();
    let mut refused = Refused { contract, lines: Vec::new(), streams: false };
    for m in &events {
        if let Err(why) = ir::check_event_name(m.full_name()) {
            refused.say(&m.parent_file(), m.path(), format_args!("message {}: {why}", m.full_name()));
        }
    }
    refused.finish().map(|()| events)
}

/// Whether nothing is wrong with a service that nobody asked for.
fn is_harmless(contract: &Contract, service: &ServiceDescriptor) -> bool {
    let mut refused = Refused { contract, lines: Vec::new(), streams: false };
    refused.check(service, &service.methods().collect::<Vec<_>>());
    refused.lines.is_empty() && !service.methods().any(|m| streams(&m))
}

fn streams(m: &MethodDescriptor) -> bool {
    m.is_client_streaming() || m.is_server_streaming()
}

impl Service {
    /// `None` if there is nothing to call.
    fn of(
        pool: &DescriptorPool,
        service: &ServiceDescriptor,
        methods: Vec<MethodDescriptor>,
        deprecated: Option<String>,
    ) -> Option<Self> {
        let file = service.parent_file();
        let method = |m: MethodDescriptor| Method {
            name: m.name().to_owned(),
            outside: is_marked(&m, "millet.outside"),
            passes_errors: is_marked(&m, "millet.passes_errors"),
            client: client_mark(&m),
            // `Refused::check` reports the error.
            marks: marks(&m).unwrap_or_default(),
            view: options::view(&m).unwrap_or_default(),
            streams: m.is_server_streaming(),
            docs: comment(&file, m.path()),
        };
        (!methods.is_empty()).then(|| Self {
            name: service.full_name().to_owned(),
            package: service.package_name().to_owned(),
            keys: key_kind(pool, service),
            docs: comment(&file, service.path()),
            methods: methods.into_iter().map(method).collect(),
            deprecated,
        })
    }
}

/// The marks of a method, if they go with its other options.
fn marks(m: &MethodDescriptor) -> Result<Marks, String> {
    let marks = options::marks(m)?;
    let level = m.method_descriptor_proto().options.as_ref().map(|options| options.idempotency_level());
    let others = Others {
        only_reads: level == Some(IdempotencyLevel::NoSideEffects),
        idempotent: level == Some(IdempotencyLevel::Idempotent),
        outside: is_marked(m, "millet.outside"),
        client: client_mark(m).is_some(),
        streams: m.is_server_streaming(),
    };
    if let Some(audience) = options::view(m)? {
        audience.check(
            others.only_reads,
            m.input().fields().len() > 0,
            marks.is_plain() && !others.streams,
        )?;
    }
    marks.conflict(others).map_or(Ok(marks), |why| Err(why.into()))
}

fn is_marked(m: &MethodDescriptor, option: &str) -> bool {
    let option = m.parent_pool().get_extension_by_name(option);
    option.is_some_and(|option| m.options().get_extension(&option).as_bool() == Some(true))
}

/// The numbers are those of `millet/options.proto`.
fn client_mark(m: &MethodDescriptor) -> Option<ClientMark> {
    let option = m.parent_pool().get_extension_by_name("millet.client")?;
    match m.options().get_extension(&option).as_enum_number()? {
        1 => Some(ClientMark::Own),
        2 => Some(ClientMark::Any),
        3 => Some(ClientMark::Open),
        4 => Some(ClientMark::Joined),
        5 => Some(ClientMark::Left),
        _ => None,
    }
}

fn key_kind(pool: &DescriptorPool, service: &ServiceDescriptor) -> KeyKind {
    let option = pool.get_extension_by_name("millet.key");
    let value = option.map(|o| service.options().get_extension(&o).into_owned());
    if value == Some(Value::EnumNumber(1)) { KeyKind::Int } else { KeyKind::Text }
}

/// The comment before an element, line by line.
pub(crate) fn comment(file: &FileDescriptor, path: &[i32]) -> Vec<String> {
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    let place = info.and_then(|i| i.location.iter().find(|l| l.path == path));
    let text = place.and_then(|l| l.leading_comments.as_deref()).unwrap_or_default();
    text.lines().map(super::comments::clean).collect()
}

/// What is wrong, a line each.
struct Refused<'a> {
    contract: &'a Contract,
    lines: Vec<String>,
    streams: bool,
}

impl Refused<'_> {
    fn check(&mut self, service: &ServiceDescriptor, methods: &[MethodDescriptor]) {
        let (file, name) = (service.parent_file(), service.full_name());
        if !ir::is_type_name(name) {
            let why = "its name with the package is longer than the 128 characters that a grain type may have; shorten one";
            self.say(&file, service.path(), format_args!("service {name}: {why}"));
        }
        let mut ids = HashMap::new();
        for m in methods {
            if let Err(why) = marks(m) {
                self.say(&file, m.path(), format_args!("service {name}: rpc {}: {why}", m.name()));
            }
            if m.is_client_streaming() {
                self.streams = true;
                self.say(&file, m.path(), format_args!("service {name}: rpc {} takes a stream", m.name()));
            }
            if let Some(other) = ids.insert(ir::method_id(m.name()), m.name().to_owned()) {
                let why = format!("rpc {} and rpc {other} have the same method id; rename one", m.name());
                self.say(&file, m.path(), format_args!("service {name}: {why}"));
            }
        }
    }

    fn say(&mut self, file: &FileDescriptor, path: &[i32], why: std::fmt::Arguments<'_>) {
        let info = file.file_descriptor_proto().source_code_info.as_ref();
        let place = info.and_then(|i| i.location.iter().find(|l| l.path == path));
        let at = match place.map(|l| l.span.as_slice()) {
            Some([line, column, ..]) => format!(":{}:{}", line + 1, column + 1),
            _ => String::new(),
        };
        self.lines.push(format!("{}{at}: {why}", self.contract.opened.shown(file.name())));
    }

    fn finish(mut self) -> Result<(), Error> {
        if self.streams {
            self.lines.push(
                "a grain method can answer with a stream, but takes one request: make a call for each; \
                 millet_stub_gen::proto::configure().skip_streaming(true) leaves all streaming methods out"
                    .to_owned(),
            );
        }
        if self.lines.is_empty() { Ok(()) } else { Err(Error::new(self.lines.join("\n"))) }
    }
}
