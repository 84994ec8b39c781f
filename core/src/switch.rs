//! The rules that the proof can switch off. [`crate::control`] explains the switch and exports them.

/// Declares [`Rule`], and the list of its variants.
macro_rules! rules {
    ($($(#[$doc:meta])* $rule:ident,)*) => {
        /// A rule that can be switched off; named as in proof/guarantees.md where it has a number.
        ///
        /// It serves Millet's own proof, and grows with every release. Programs must not depend on its variants.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[repr(u8)]
        pub enum Rule {
            $($(#[$doc])* $rule,)*
        }

        impl Rule {
            /// Every rule that can be switched off.
            pub const ALL: [Rule; [$(Rule::$rule),*].len()] = [$(Rule::$rule),*];
        }
    };
}

rules! {
    /// Given-up grants stay dead.
    R1,
    /// A store is opened, which raises its floor, before anything is loaded or written.
    R2,
    /// The token is (grant, activation), not the grant alone.
    R3,
    /// Freeze at the local deadline; drop only on Dead.
    R4,
    /// Close the set of keepalives, then read the clock.
    R6,
    /// No authority before the first renewed keepalive.
    R7,
    /// A shard ack names the grant it gives up.
    R8,
    /// Validity is 0.8 of the TTL: off, it is what clocks within 1 % would allow.
    R9,
    /// Validity comes from the activation's own session: off, from whatever session the node has now.
    R12,
    /// A watch never goes back in revision.
    R17,
    /// The leader's clock starts at its first own applied entry, gaps are clamped.
    R21,
    /// Only sessions that hear their answers are renewed.
    R22,
    /// An image is used only under the grant that its own move has made: off, under every later one.
    R23,
    /// One grant per grain and entry.
    R24,
    /// The session is checked before an output leaves an activation (the exit check).
    Exit,
    /// Stores refuse lower tokens.
    Fence,
    /// Sessions end by cluster time and nodes stop with them: off, a node trusts its lease for ever.
    Lease,
    /// Turns belong to the activation: off, a caller that goes drops the turn.
    OwnTurn,
    /// The log syncs before it answers.
    LogSync,
    /// Grants go on rising after a restart.
    EpochKept,
    /// Snowflake ids stop with the session.
    SnowflakeSession,
    /// The older connection is ended before the newer login is answered.
    E1First,
    /// A gateway's silence does not prove that a connection has ended.
    E1Proof,
    /// An ended connection is never opened.
    E2Final,
    /// An end is confirmed after the connection's last call.
    E2Calls,
    /// The current connection is stored before its login is answered.
    E3,
    /// A resume needs the secret of the current connection.
    E4Current,
    /// Ends that are not confirmed stay in the record.
    E4Unconfirmed,
    /// The newcomer's gateway is asked whether the newcomer still waits.
    E5,
    /// Nothing leaves a gateway without a valid node session.
    E6,
    /// An append that is not confirmed is sent again.
    E8,
    /// A gateway refuses appends of an older activation.
    E9,
    /// An activation without the tail begins a new stream.
    E10,
    /// A stored tail is removed before it is continued.
    E11,
    /// A gateway attaches to a stream's new owner.
    E12,
    /// Catching up and becoming a member are one step.
    E13Step,
    /// A member gets nothing at or below its position.
    E13Place,
    /// A member that knows a newer stream waits for the gateway's copy.
    E14,
    /// An owner that cannot continue a copy sends all that it has.
    E15,
    /// "Here" is stored before JOINED is called.
    E20Here,
    /// "Leaving" is stored before LEFT is called.
    E20Leaving,
    /// LEFT waits until no earlier call can start.
    E21Certain,
    /// JOINED is repeated unless it is known to have been answered.
    E21Again,
    /// A reminder stands behind every session.
    E22,
    /// A reminder's call is repeated until it is answered.
    Remind,
    /// The states of a turn go to the store in one commit.
    G8,
    /// A commit in PostgreSQL holds the floors that it has checked.
    P1,
    /// A database serves one cluster.
    P5,
    /// A change of the database's timeline ends what was opened before it.
    P6,
    /// A commit whose wait for a replica was cancelled has an unknown outcome.
    P10,
    /// A grain that has handed over its changes and hears no outcome ends its activation.
    T1,
    /// Its next activation opens its states.
    T2,
    /// Grains that a transaction only reads are checked by its commit.
    T3,
    /// A transaction aborts if it meets a grain that was released or activated again.
    T4,
    /// A joined call with an unknown outcome aborts its transaction.
    T5,
    /// So does a joined call that refuses after a change.
    T5Refusal,
    /// A commit with an unknown outcome is not called aborted.
    T6,
    /// A grain is held until the outcome of its transaction.
    T7,
    /// Further calls of the holder pass those that wait.
    T7Pass,
    /// A transaction that holds a grain waits only for younger ones.
    T8,
    /// Waiting transactions are judged again when the holder changes.
    T8Again,
    /// A repeated transaction keeps its age.
    T8Age,
    /// A joined method has no output but joined calls and sends.
    T8Output,
    /// A turn that is taken back restores its states and tables.
    T9,
    /// A message is removed by the commit that stores its effect.
    T10,
    /// An inbox is read from its start: off, from behind the last message that was taken.
    T10Start,
    /// A message waits for its sender's earlier ones.
    T10Order,
    /// Inboxes are swept for messages whose receiver was not woken.
    T11,
    /// A message whose turn fails stays in the inbox.
    T12,
    /// A message that keeps failing is parked.
    T12Park,
    /// A repeated request is looked up before it runs.
    G11,
    /// The outputs of a hot grain wait for the commit of what they have seen.
    Gate,
    /// An outbox is bounded.
    E18,
    /// A client is told of pushes that have expired or were dropped.
    E18Told,
    /// An acknowledgement is answered after the removal is stored.
    E19,
    /// The id of a push does not repeat after an erase.
    E19Id,
    /// The hint leaves before the commit of its push.
    E19Hint,
    /// A hint that has failed is repeated.
    E19Again,
    /// A view is read again after a transaction or a message, as after a plain turn.
    C7Lent,
    /// Gateways are told when the activation behind a view ends.
    C7End,
    /// A gateway reads a view again when its host's session ends.
    C7Crash,
    /// A watch begins with a value that was read after it.
    C7Fresh,
    /// Only members of its room see a room's view.
    C7Room,
    /// An argument that names a request gives its turn the request id.
    T13,
    /// A nested call's id follows from callee and method, not from its position in the turn.
    T14,
    /// A message does not run on a host that is older than its version.
    T15,
    /// Only a message's own failure uses up its tries.
    T16,
    /// After a node's death, the try of stored work is counted in the store before it runs.
    T17,
    /// A type's number of shards changes only when no living session holds one.
    D6Revoke,
    /// The first floor of a generation fences all shards of the earlier ones.
    D6Floor,
    /// A shard is claimed only in the generation in which its number was computed.
    D6Claim,
    /// A transaction answers only when all that it has seen is stored, also if it changes nothing.
    Q1,
    /// So does a request with an id, also with a stored answer.
    Q1Once,
    /// A plain turn of a grain that is not hot sees only what is stored.
    Q1Plain,
    /// An activation ends if a commit fails on which it was released.
    Q2,
    /// A failure spreads to the queued commits that share a grain with a failed one.
    Q3,
    /// Only parts of one activation are merged.
    Q4,
    /// The queue takes a commit only while its attempt holds the local grains.
    Q5,
    /// A hand-over without an answer is not called aborted.
    Q6,
    /// Commits that share a grain go in order, with one under way.
    Q7,
    /// A transaction waits for the changes that it has seen in another queue.
    Q8,
    /// After a refusal, a transaction is retried without early release.
    Q9,
    /// A waiting writer stops younger readers.
    Q10,
    /// Readers wait for a reader that calls other grains only if it is younger.
    Q10Calls,
    /// Staged rows stay in memory until they are stored.
    Q11,
    /// They also stay until every read that began earlier has returned.
    Q11Reads,
    /// A checkpoint's rows and checksums are synced before it is named.
    S1,
    /// The log is purged only up to a checkpoint.
    S1Purge,
    /// What the engine reads is checked against stored checksums.
    S2,
    /// A pinned view keeps the old values of rows that change.
    S3,
    /// A second engine replaces the first only when it is whole.
    S3Switch,
    /// A lone member keeps a snapshot file.
    S4,
    /// Snapshot files stay until the feature level of checkpoints.
    S5,
    /// A patch is applied only to the value that it was made for.
    PatchBase,
    /// A watcher gets only the parts that its user is shown.
    C7Parts,
    /// A call is retried only if its method is marked as safe to repeat.
    Repeatable,
    /// A hook's shard stops being held before it is handed over.
    HookHeld,
    /// A member whose links fail gives up its leadership.
    N1,
    /// A leader hands over before it expires most sessions.
    N2,
    /// A node that has stood still reports no failing link.
    N3,
    /// Nodes are set aside until the others reach each other.
    N4,
    /// A node that is set aside and keeps its grains is renewed no more.
    N4Stop,
    /// Too many nodes are never set aside, and a node returns only after its links have held.
    N5,
    /// A client stays with a member that forwards while the leader does not answer it.
    N6,
    /// A connection that has gone silent is replaced.
    N6Redial,
    /// The wait of a later answer begins when its first turn's commit is stored.
    W1,
    /// That wait ends with its activation.
    W2,
    /// An alarm in the inbox watches a task that runs.
    G15,
    /// A task's cancel is part of its turn's commit.
    W6,
    /// A stored step does not run again.
    W7,
    /// All attempts of a step have one request id.
    W8,
    /// An attempt that ends with its node uses a try.
    W8Count,
    /// An attempt that a drain drops uses none.
    W8Move,
    /// A cancelled task begins no step, and its result is refused.
    W9,
    /// A task that fails or is cancelled runs its compensations.
    W9Undo,
    /// A step with an unknown outcome pauses a task that would compensate.
    W9Guess,
    /// A signal that comes early is kept.
    W10,
    /// A build that lacks a task leaves it waiting.
    W11,
    /// A store marks a source whose write says nothing of an index.
    K3Mark,
    /// A fill gives no entries to a source that has changed since it was read.
    K3Fill,
    /// A claim waits until earlier claims of its key are stored.
    K4,
    /// A source that is removed loses its entries.
    K5,
    /// Members keep the log that an archive still needs.
    A1,
    /// A restore stops at the last entry before its time.
    A3,
    /// A restore applies the erasures of the dropped log again.
    A4,
    /// A query is refused while its index is being filled or has marks.
    G16,
}

impl Rule {
    /// The name that `MILLET_RULE_OFF` uses.
    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

/// Whether this process runs without `rule`.
#[cfg(not(all(feature = "controls", debug_assertions)))]
#[inline(always)]
pub const fn off(_rule: Rule) -> bool {
    false
}

/// Whether this process runs without `rule`.
#[cfg(all(feature = "controls", debug_assertions))]
pub fn off(rule: Rule) -> bool {
    static OFF: std::sync::OnceLock<Vec<Rule>> = std::sync::OnceLock::new();
    let read = || {
        let named = |name: &str| {
            let rule = Rule::ALL.into_iter().find(|rule| rule.name() == name);
            rule.unwrap_or_else(|| panic!("MILLET_RULE_OFF names no rule: {name:?}"))
        };
        std::env::var("MILLET_RULE_OFF")
            .unwrap_or_default()
            .split(',')
            .filter(|n| !n.is_empty())
            .map(named)
            .collect()
    };
    OFF.get_or_init(read).contains(&rule)
}

/// Plants a bug that only the proof turns on. Skip these statements when you read: without them the code is the product.
///
/// ```
/// # use millet_core::sabotage;
/// # let (mut current, given_up) = (Some(1), Some(2));
/// sabotage!(E3, current = None);       // runs if the rule E3 is off
/// sabotage!(R1, let given_up = None);  // shadows a variable if R1 is off
/// # assert_eq!((current, given_up), (Some(1), Some(2)));
/// ```
#[doc(hidden)]
#[macro_export]
macro_rules! sabotage {
    ($rule:ident, let $name:ident = $wrong:expr) => {
        let $name = if $crate::switch::off($crate::switch::Rule::$rule) { $wrong } else { $name };
    };
    ($rule:ident, $bug:expr) => {
        if $crate::switch::off($crate::switch::Rule::$rule) {
            $bug;
        }
    };
}
