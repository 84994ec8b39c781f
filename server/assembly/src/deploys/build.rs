//! A program's registrations, and the manifest that is made of them.

use std::{collections::BTreeSet, sync::OnceLock, time::Duration};

use millet_codec::manifest::{
    self, Absent, Field, Grain, Manifest, ManifestError, Method, Report, Retention, Routing, Severity, Shape,
    Stage, Tracer, Transaction, compare,
};
use millet_core::{ClientMark, Key, KeyKind, MethodInfo, marks::TransactionMark, model::Ownership};
use millet_runtime::{
    GrainOptions, RuntimeBuilder,
    declared::{Declared, Program},
};
use millet_system_grains::{
    tasks::operate::{METHOD as TASKS_METHOD, TABLE as TASKS_TABLE},
    topics::Registry,
};

use super::protobuf;

/// What the node's builder knows of a build, beside its grain types.
#[derive(Clone, Default)]
pub(crate) struct Terms {
    pub(crate) name: String,
    pub(crate) accepted: BTreeSet<String>,
    pub(crate) is_strict: bool,
    /// The node's labels have left a module out, so the build has more than is registered.
    pub(crate) is_partial: bool,
    /// `create` may have side effects, so a node calls it for a check only if the program has opted in.
    pub(crate) may_create: bool,
    /// Interface and method of each `open_to`.
    pub(crate) opened: Vec<(&'static str, &'static str)>,
}

pub(crate) struct Build {
    pub(super) terms: Terms,
    pub(super) program: Program,
    pub(super) topics: Registry,
    manifest: OnceLock<Manifest>,
}

/// The different manifests of a cluster's nodes as JSON, and why some nodes have given none.
pub(crate) type Running = (Vec<String>, Vec<String>);

impl Build {
    pub(crate) fn new(terms: Terms, builder: &RuntimeBuilder) -> Self {
        let topics = builder.given::<Registry>().cloned().unwrap_or_else(|| Registry::new(&[]));
        Self { terms, program: builder.program(), topics, manifest: OnceLock::new() }
    }

    /// The first call runs each type's `create`, and the `Deserialize` of all that is stored or sent.
    pub(crate) fn manifest(&self) -> &Manifest {
        self.manifest.get_or_init(|| {
            let mut manifest = Manifest::new(&self.terms.name);
            manifest.accepted = self.terms.accepted.clone();
            manifest.types =
                self.program.types.iter().map(|(name, ty)| (name.to_string(), self.grain(ty))).collect();
            manifest.topics = self.topics.manifest();
            manifest
        })
    }

    /// As nodes send it.
    pub(crate) fn manifest_json(&self) -> String {
        serde_json::to_string(self.manifest()).expect("plain data always encodes")
    }

    /// Compares this build with each one that runs.
    pub(super) fn compare_running(&self, (manifests, missing): &Running) -> Report {
        let own = self.manifest();
        let mut report = Report::accepting(&own.accepted);
        let mut unjudged = missing.clone();
        for json in manifests {
            let compared = Manifest::from_json(json).map(|old| self.comparable(old));
            match compared.map(|old| (compare(&old, own), old)) {
                Ok((Ok(_), old)) if old.types.is_empty() && old.topics.is_empty() => {}
                Ok((Ok(found), _)) => report.merge(found),
                Ok((Err(ManifestError::OtherGame { old: ty, .. }), _)) => {
                    unjudged.push(format!("the nodes that host {ty} run another program"));
                }
                Ok((Err(error), _)) | Err(error) => unjudged.push(error.to_string()),
            }
        }
        for why in unjudged {
            let fix = "if they run this game, compare with their build's manifest in a test";
            report.add((Severity::Unjudged, Stage::Forward), "nodes that were not compared", &why, fix);
        }
        report
    }

    fn comparable(&self, mut old: Manifest) -> Manifest {
        let own = self.manifest();
        if self.terms.is_partial {
            old.types.retain(|name, _| own.types.contains_key(name));
            old.topics.retain(|name, _| own.topics.contains_key(name));
        }
        // The cluster's own record of a type rules, and is compared apart: an operator may have changed it.
        for (name, ty) in &own.types {
            old.types.entry(name.clone()).and_modify(|old| old.routing = ty.routing.clone());
        }
        old
    }

    fn grain(&self, ty: &Declared) -> Grain {
        let states = match self.terms.may_create {
            true => self.program.states(ty, &made_up_key(ty.service.keys)),
            false => Err("a node shows its states only if its program calls `.build_name(…)`".into()),
        };
        let has_tasks = ty.service.methods.iter().any(|info| info.name == TASKS_METHOD);
        let tasks =
            (has_tasks && states.is_ok()).then(|| self.program.tasks(ty, &made_up_key(ty.service.keys)));
        let methods = ty
            .service
            .methods
            .iter()
            .enumerate()
            .filter(|(_, info)| info.name != TASKS_METHOD)
            .map(|(at, info)| (info.name.into(), self.method(ty, at, info)));
        let mut methods = methods.collect();
        if let Some(descriptors) = ty.service.descriptors {
            protobuf::fill(descriptors, ty.service.name, &mut methods);
        }
        Grain {
            routing: routing(ty.service.keys, ty.options.ownership),
            versions: ty.options.versions.clone().into_inner(),
            states_unknown: states.as_ref().err().cloned(),
            states: states.into_iter().flatten().filter(|(name, _)| name != TASKS_TABLE).collect(),
            protobuf: ty.service.descriptors.is_some(),
            methods,
            tasks: tasks.unwrap_or_default(),
            indexes: ty.indexes(),
            terms: Some(retentions(&ty.options)),
        }
    }

    fn method(&self, ty: &Declared, at: usize, &MethodInfo { name, id, .. }: &MethodInfo) -> Method {
        let shape = |tracer: Option<Tracer>| {
            tracer
                .map_or_else(|| Shape::Unknown("its interface does not show its types".into()), Tracer::shape)
        };
        let (signature, names) =
            (ty.signatures.get(at), ty.service.arguments.get(at).copied().unwrap_or_default());
        let aliases = of_method(ty.aliases, name).unwrap_or_default();
        let arguments = names.iter().zip(signature.iter().flat_map(|it| it.arguments));
        let arguments = arguments.map(|(name, &(tracer, has_default))| {
            let aliases =
                aliases.iter().filter(|(_, of)| of == name).map(|(alias, _)| alias.to_string()).collect();
            let absent = if has_default { Absent::Default } else { Absent::Refused };
            (name.to_string(), Field { shape: shape(tracer), absent, aliases, number: None })
        });
        let open_to = [
            ty.service.outside.contains(&name).then_some("outside"),
            self.terms.opened.contains(&(ty.service.name, name)).then_some("open_to"),
            of_method(ty.views, name).map(|_| "view"),
            of_method(ty.client, name).and_then(|mark| match mark {
                ClientMark::Own => Some("client"),
                ClientMark::Any => Some("client(any)"),
                ClientMark::Open => Some("client(open)"),
                ClientMark::Joined | ClientMark::Left => None,
            }),
        ];
        let marks =
            ty.marks.iter().find(|(method, _)| *method == id).map(|(_, marks)| *marks).unwrap_or_default();
        Method {
            open_to: open_to.into_iter().flatten().map(String::from).collect(),
            once: marks.once.is_some(),
            once_by: of_method(ty.once_by, name).map(String::from),
            transaction: marks.transaction.map(|mark| match mark {
                TransactionMark::BeginOrJoin => Transaction::BeginOrJoin,
                TransactionMark::Join => Transaction::Join,
            }),
            stream: ty.streams.contains(&name),
            arguments: arguments.collect(),
            result: shape(signature.and_then(|it| it.result)),
            error: signature.and_then(|it| it.error).map(Tracer::shape),
        }
    }
}

fn retentions(options: &GrainOptions) -> manifest::Terms {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let history = options.history.map(|time| Retention { ms: ms(time), bytes: options.history_bytes });
    manifest::Terms { answers_ms: ms(options.requests_kept), history }
}

/// A key that no real grain is likely to have.
pub(super) fn made_up_key(kind: KeyKind) -> Key {
    Key::parse(kind, &i64::MAX.to_string()).expect("a key of every kind")
}

fn of_method<T: Copy>(list: &[(&str, T)], method: &str) -> Option<T> {
    list.iter().find(|(name, _)| *name == method).map(|(_, fact)| *fact)
}

pub(super) fn routing(keys: KeyKind, ownership: Ownership) -> Routing {
    let key = match keys {
        KeyKind::Int => "int".into(),
        KeyKind::Text => "text".into(),
    };
    match ownership {
        Ownership::Leased => Routing { key, shards: None },
        Ownership::Sharded { shards } => Routing { key, shards: Some(shards) },
    }
}
