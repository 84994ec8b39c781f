//! How programs reach the crates in `system-grains/`: a method that hosts each, its module in `millet`, and its traits
//! in the prelude. Users and rooms also come with the role `gateway`, so `node::hosting` installs them.
//! Erasure and expiry stand on reminders, so `system-grains/src/data` is reached here too.

use millet_core::Service;

use crate::node::{Node, NodeBuilder};

impl NodeBuilder {
    /// Hosts the table of reminders; `ctx.reminder(name)` needs a node that does.
    #[must_use]
    pub fn reminders(self) -> Self {
        self.install("reminders", millet_system_grains::reminders::install)
    }

    /// Hosts named counters and sequences of ids, and lets this node use them.
    #[must_use]
    pub fn counters(self) -> Self {
        self.resource(millet_system_grains::counters::Blocks::default())
            .install("counters", millet_system_grains::counters::install)
    }

    /// Hosts the outboxes of confirmed pushes, and lets this node's grains and clients use them.
    #[must_use]
    pub fn confirmed_pushes(self) -> Self {
        self.resource(millet_system_grains::outbox::Installed)
            .install("outbox", millet_system_grains::outbox::install)
            .offer::<confirmed::OutboxService>()
    }

    /// Hosts the list of banned addresses, and makes this node's gateway obey it.
    #[must_use]
    pub fn address_bans(self) -> Self {
        self.install("bans", millet_system_grains::players::install_bans)
    }

    /// Offers `millet.Push` on the port `api`, by which a back office pushes to users and rooms, and hosts its jobs.
    #[must_use]
    pub fn push_api(self) -> Self {
        self.clients()
            .install("push", millet_system_grains::push::install)
            .route::<push::Send>()
            .route::<push::Status>()
            .route::<push::Pause>()
            .route::<push::Resume>()
            .route::<push::Cancel>()
    }

    /// Hosts these topics, and lets this node use them. A further call replaces the list.
    ///
    /// # Panics
    /// If two have the same name.
    #[must_use]
    pub fn topics(self, topics: &[&dyn topics::AnyTopic]) -> Self {
        let registry = millet_system_grains::topics::Registry::new(topics);
        self.resource(registry.clone())
            .resource(millet_system_grains::topics::parts(registry))
            .install("topics", millet_system_grains::topics::install)
            .offer::<topics::outside::PartitionService>()
            .offer::<topics::outside::PublisherService>()
    }

    /// After `topics`: hosts only the grain types that builds up to 0.1.2 have, for tests of a rollback.
    #[doc(hidden)]
    #[must_use]
    pub fn without_key_feeds(self) -> Self {
        self.install("topics", millet_system_grains::topics::install_partitions)
    }
}

impl topics::Topics for Node {
    fn topic<T: millet_runtime::RowValue>(&self, topic: &topics::Topic<T>) -> topics::TopicHandle<T> {
        self.runtime().topic(topic)
    }
}

/// Stored messages that each subscriber or reader goes through at its own pace.
pub mod topics {
    pub use millet_runtime::commit::history::{Cause as ChangeCause, ChangeTopic, GrainChange, ValueChange};
    pub use millet_system_grains::topics::{
        AnyTopic, Batch, Message, Position, Start, Status, Topic, TopicCtx, TopicHandle, Topics, TurnTopic,
        outside,
    };
}

impl counters::CounterCtx for crate::Node {
    fn named_counter(&self, name: &str) -> counters::NamedCounter {
        self.runtime().named_counter(name)
    }
}

/// Named counters, and sequences of small ids.
pub mod counters {
    pub use millet_system_grains::counters::{CounterCtx, IdSequence, NamedCounter, Overflow};
}

impl Node {
    /// The cluster's banned addresses; see [`NodeBuilder::address_bans`].
    pub fn address_bans(&self) -> clients::AddressBans {
        clients::AddressBans::new(self.runtime().detached())
    }

    /// The stored grains of a type: to read them without activating any, or to erase one.
    pub fn stored<S: Service>(&self) -> data::StoredGrains<S> {
        data::StoredGrains::new(self.runtime().detached())
    }
}

/// Stored data without its grains, erasure and expiry.
pub mod data {
    pub use millet_system_grains::data::{
        DataCtx, DataError, ErasedGrain, RowPages, StatePages, StoredGrains,
    };
}

/// The users and rooms of the client edge, as grains and programs see them.
pub mod clients {
    pub use millet_core::Event;
    pub use millet_edge::{
        bans::Ban,
        login::Presence,
        middleware::{
            Body, Check, ClientCall, ClientHandshake, ClientPush, Middleware, PushMiddleware, Rejection,
        },
        protocol::EVERYBODY,
    };
    pub use millet_runtime::Grains;
    pub use millet_system_grains::players::{
        AddressBans, BadPosition, Client, ClientCtx, Grid, LaterReply, Parts, RoomHandle, RoomOptions,
        RoomSender, RoomStatus, SessionStatus, UserHandle, UserStatus,
    };
}

/// Events that are stored until a client of their user has handled them.
pub mod confirmed {
    pub use millet_system_grains::outbox::{
        Confirmed, ConfirmedPush, DEFAULT_EXPIRY, IntoConfirmed, OutboxService, OutboxStatus, is_full,
    };
}

/// The interface `millet.Push`, for a back office in Rust.
pub mod push {
    pub use millet_system_grains::push::{
        Audience, Cancel, CancelArgs, Pause, PauseArgs, Problem, Progress, PushRef, PushService, Resume,
        ResumeArgs, Send, SendArgs, State, Status, StatusArgs,
    };
}

impl indexes::InCluster for Node {
    fn node_for_queries(&self) -> millet_runtime::Detached {
        self.runtime().detached()
    }
}

/// Queries across grains, by the keys that `#[index]` declares.
pub mod indexes {
    pub use millet_system_grains::indexes::{Entry, InCluster, Index, Page, Query, StartsWith};
}

/// Stored tasks: processes of many steps that outlive crashes and deploys.
pub mod tasks {
    pub use millet_system_grains::tasks::{
        Ended, HasTasks, NewStep, NewTask, Signal, Step, StepError, StepName, StepStatus, Task, TaskError,
        TaskId, TaskOutcome, TaskResult, TaskState, TaskStatus, Tasks, WhichTask,
    };
}

/// Calls that are stored, and made when they are due.
pub mod reminders {
    pub use millet_system_grains::reminders::{
        Missed, RemindCtx, Reminded, Reminder, ReminderInfo, Schedule,
    };
}

/// A further trait here could make a method of a released program's own trait ambiguous.
pub(crate) mod traits {
    pub use super::{clients::ClientCtx, reminders::RemindCtx};
}
