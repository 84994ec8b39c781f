//! The attributes `#[grain]`, `#[interface]` and `#[event]`, and `#[derive(Grain)]`: thin doors to `millet_stub_gen`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]
// The examples here are copies of compiled code, which tidy compares. `cargo test --doc` cannot build them alone.
#![cfg(not(doctest))]

use proc_macro::TokenStream;

/// Makes the methods of an `impl` block callable from anywhere in the cluster.
///
/// ```
#[doc = include_str!("example.rs")]
/// ```
///
/// Beside the block, which stays as it is, these are generated for a struct `Rank`:
///
/// - `RankService`, the marker for `type Service`;
/// - `RankRef`, the typed reference that `ctx.get` and `node.get` return;
/// - `rank`, a module with a type per method (`rank::Report`) and its arguments (`rank::ReportArgs`);
/// - `RankMsg`, the message enum of its mailbox.
///
/// Options: `name` (required: the type's name in the cluster, which stays when the Rust type is renamed),
/// `key = int | text` (default text; texts are compared byte for byte, see `Key::text`), `vis = pub(crate)`
/// (default `pub`; needed if argument types are not public), `crate = some::path` (where `millet` is
/// re-exported).
///
/// `&mut self` methods have the grain to themselves, and `&self` methods overlap one another. `#[idempotent]` on a
/// `&mut self` method lets clients retry it. `#[outside]` lets callers outside the cluster call a method once the
/// cluster is secured; without it only grains may.
///
/// A method that needs its context takes `ctx: &Ctx<Self>` as its second parameter.
///
/// Arguments travel by name. An unknown one is skipped, and a missing one takes its type's default. A call with both
/// is refused, so give a renamed parameter its old name: `#[formerly(coins)] gold: u64`.
///
/// A method that returns `Err` has failed, also if its `Result` has an alias.
///
/// - `#[transaction]` joins its caller's transaction or begins one, and `#[transaction(join)]` only joins.
///   `#[transaction(after_upgrade)]` is a plain method until the cluster has transactions.
/// - `#[once]` gives a retried request the first answer. With `#[once(receipt)]`, that argument is the request's id.
/// - `#[stream]` answers with a stream: the method takes `&self` and returns a `millet::stream::Page`.
/// - `#[task]` on an `async fn name(task: &mut Task, …)` declares a stored task, and `#[task(timed)]` a method that its
///   grain calls at a time. Calling either gives what `millet::tasks::Tasks::start` takes.
///
/// Write another crate's attribute of such a name with its path: `#[cached::proc_macro::once]`.
///
/// For the clients of a gateway only methods with one of these attributes exist:
///
/// - `#[client]`: a logged-in user may call it on the grain whose key is the user's id;
/// - `#[client(any)]`: a logged-in user may call it with any key;
/// - `#[client(open)]`: anybody may call it, also before a login.
///
/// `#[view]` lets the user whose id is the key watch the result of a `&self` method without arguments.
/// `#[view(room = "name:{key}")]` lets the members of that room watch it. With the result
/// `millet::clients::Parts`, each watcher sees only some parts.
///
/// Millet calls `#[client(joined)]` and `#[client(left)]` methods, which have no arguments, on the user's own grain
/// when a session begins and ends. Both calls may be repeated.
#[proc_macro_attribute]
pub fn grain(attribute: TokenStream, item: TokenStream) -> TokenStream {
    millet_stub_gen::grain::expand(attribute.into(), item.into()).into()
}

/// Declares methods that several grain types have, so that one `Address<Listener>` can point to any of them.
///
/// ```
/// #[millet::interface(Reader, Club)]
/// pub trait Listener {
///     async fn notify(&mut self, news: String) -> usize;
/// }
/// ```
///
/// Each listed type has these methods in its own `#[grain]` block or contract, or the build fails. Nobody implements the
/// trait: it becomes the marker `Listener`. `ctx.at(&address)` returns a `ListenerRef`, an enum of the types' references.
///
/// Marks such as `#[once]` stand on the types' methods. Repeat only `#[transaction(join)]` here. A stream cannot be in an
/// interface. The option `crate = some::path` says where `millet` is re-exported.
#[proc_macro_attribute]
pub fn interface(attribute: TokenStream, item: TokenStream) -> TokenStream {
    millet_stub_gen::interface::expand(attribute.into(), item.into()).into()
}

/// Implements `Grain` for a struct. Each field has at most one attribute, and starts as its `Default` without one:
///
/// - `#[state("name")]`: a `Persistent`, `Table` or `PagedTable`, stored under this name. `store = "other"` and
///   `formerly = "first_name"` may follow. Any other word calls that method of the field's type:
///   `#[state("place", secret, write_behind(SECOND))]`.
/// - `#[resource]`: an `Arc` of what the node's builder was given with `.resource(…)`.
/// - `#[tasks]`: the `millet::tasks::Tasks` of a grain that has a `#[task]`.
/// - `#[init(value)]`: starts as this expression.
///
/// A state or table can also have indexes. `#[index(BY_TOTAL: u64 = |order| [order.total])]` declares the constant
/// `BY_TOTAL`, a `millet::indexes::Index`. Its function returns a value's keys, and gets a table's row as `(key, value)`.
/// `show: Type = function` adds a projection, `version = 2` has a changed index filled anew, and `unique` demands claims.
///
/// `#[grain(…)]` below the derive takes:
///
/// - `options = GrainOptions::sharded(64)`;
/// - `activate = Self::start` and `deactivate = Self::stop`: methods with the signatures of those hooks;
/// - `service = pb::Player`, for a grain that implements a contract;
/// - `crate = some::path`, where `millet` is re-exported.
///
/// Write `impl Grain` by hand for `migrates!`, for fields that depend on the key, and for states in nested structs.
#[proc_macro_derive(Grain, attributes(grain, state, resource, init, tasks, index))]
pub fn derive_grain(item: TokenStream) -> TokenStream {
    millet_stub_gen::derive::expand(item.into()).into()
}

/// Makes a struct or an enum an event: grains can push it to users and publish it in rooms.
///
/// ```
/// #[millet::event(name = "said")]
/// #[derive(Clone, Serialize, Deserialize)]
/// pub struct Said {
///     number: u64,
///     user: String,
///     text: String,
/// }
/// ```
///
/// Options: `name` (required: what clients listen for; 1 to 255 bytes, not beginning with `millet.`),
/// `crate = some::path` (where `millet` is re-exported). Clients get the value as JSON.
#[proc_macro_attribute]
pub fn event(attribute: TokenStream, item: TokenStream) -> TokenStream {
    millet_stub_gen::event::expand(attribute.into(), item.into()).into()
}
