//! What code generation says about a grain interface, for callers: its name, its methods, and how
//! arguments and results are encoded. What hosting one needs beyond this is `runtime`'s.

use bytes::Bytes;

use crate::{
    CallError, ErrorKind, KeyKind, MethodId, Outcome,
    marks::{Audience, Marks},
};

/// A grain interface; implemented by one generated marker type per service.
pub trait Service: Sized + Send + Sync + 'static {
    /// The declared grain type name, such as `realm.Player`: never the Rust path.
    const NAME: &'static str;
    /// The kind of key its grains have.
    const KEYS: KeyKind;
    /// Every method, in order of declaration.
    const METHODS: &'static [MethodInfo];
    /// Contract-first interfaces: the protobuf `FileDescriptorSet` (with imports) that holds the service
    /// [`Service::NAME`]. `None`: Rust-first, arguments and results are named-field MessagePack.
    const DESCRIPTORS: Option<&'static [u8]> = None;
    /// Rust-first interfaces: the argument names of each method, as [`Service::METHODS`] has them, so that
    /// callers by name are told of a field that does not exist.
    const ARGUMENTS: &'static [&'static [&'static str]] = &[];
    /// The methods with `#[formerly]` parameters, by name. Each pair is a further name that callers may use, and the one
    /// in [`Service::ARGUMENTS`] that it means.
    #[doc(hidden)]
    const ALIASES: Aliases = &[];
    /// The methods that callers outside a secured cluster may call, by name; all others are for grains.
    const OUTSIDE: &'static [&'static str] = &[];
    /// The methods that concern clients of a gateway, by name. All others do not exist for them (E28).
    const CLIENT: &'static [(&'static str, ClientMark)] = &[];
    /// The methods with `#[transaction]` or `#[once]`.
    const MARKS: &'static [(MethodId, Marks)] = &[];
    /// The methods that answer with a stream, by name.
    const STREAMS: &'static [&'static str] = &[];
    /// The methods whose results clients can watch, by name.
    const VIEWS: &'static [(&'static str, Audience)] = &[];
}

/// The type of `Service::ALIASES`.
#[doc(hidden)]
pub type Aliases = &'static [(&'static str, &'static [(&'static str, &'static str)])];

impl Marks {
    /// The marks of a method of `S`.
    pub fn of<S: Service>(method: MethodId) -> Self {
        S::MARKS.iter().find(|(id, _)| *id == method).map(|(_, marks)| *marks).unwrap_or_default()
    }
}

/// What a method is to the clients of a gateway.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientMark {
    /// A logged-in user may call it on the grain whose key is the user's id.
    Own,
    /// A logged-in user may call it with any key; the grain decides.
    Any,
    /// Anybody may call it, also before a login.
    Open,
    /// Millet calls it when the user comes.
    Joined,
    /// Millet calls it when the user has gone.
    Left,
}

/// A message that grains push to users or publish in rooms. `#[millet::event(name = "…")]` implements it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an event",
    note = "put #[millet::event(name = \"…\")] on the type, or `option (millet.event) = true;` into its message"
)]
pub trait Event {
    /// The name that clients listen for.
    const NAME: &'static str;

    /// The JSON that clients get.
    ///
    /// # Errors
    /// Why the value has no JSON form.
    fn to_json(&self) -> Result<String, String>;
}

/// What is known of an interface without its types: for the gateway's registry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ServiceInfo {
    /// The declared grain type name, such as `realm.Player`.
    pub name: &'static str,
    /// The kind of key that its grains have.
    pub keys: KeyKind,
    /// Every method, in order of declaration.
    pub methods: &'static [MethodInfo],
    /// The protobuf `FileDescriptorSet` of a contract-first interface; `None` for a Rust-first one.
    pub descriptors: Option<&'static [u8]>,
    /// The argument names of each method of a Rust-first interface.
    pub arguments: &'static [&'static [&'static str]],
    /// The names of the methods that callers outside a secured cluster may call.
    pub outside: &'static [&'static str],
}

impl ServiceInfo {
    /// The facts of `S`.
    pub const fn of<S: Service>() -> Self {
        Self {
            name: S::NAME,
            keys: S::KEYS,
            methods: S::METHODS,
            descriptors: S::DESCRIPTORS,
            arguments: S::ARGUMENTS,
            outside: S::OUTSIDE,
        }
    }
}

/// What is known of a method without its types.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MethodInfo {
    /// As declared: `AddGold` (contract-first), `add_gold` (Rust-first).
    pub name: &'static str,
    /// The id that calls name it by: `MethodId::of(name)`.
    pub id: MethodId,
    /// A `&self` method: overlaps with other shared turns, changes nothing.
    pub shared: bool,
    /// May be repeated after an unknown outcome. Shared methods are.
    pub idempotent: bool,
}

/// One method; implemented by one generated zero-size type per method.
pub trait Method: Sized + Send + Sync + 'static {
    /// The interface it belongs to.
    type Service: Service;
    /// The arguments that a caller passes.
    type Args: Send + 'static;
    /// What it returns when it succeeds.
    type Res: Send + 'static;
    /// The application's error: `Refusal` (contract-first), the method's own (Rust-first), or
    /// `std::convert::Infallible`.
    type Error: Send + 'static;
    /// Name, id and marks.
    const INFO: MethodInfo;
    /// It takes `&self` and has `#[idempotent]`. [`MethodInfo::idempotent`] is true of every shared method.
    #[doc(hidden)]
    const IS_IDEMPOTENT_READ: bool = false;
    /// It returns a `Later`, so it cannot be the target of stored work (W4).
    #[doc(hidden)]
    const ANSWERS_LATER: bool = false;

    /// Arguments to wire form; `TooLarge` over the limit.
    fn encode_args(args: &Self::Args) -> Result<Bytes, ErrorKind>;
    /// About how many bytes the arguments keep on the heap, for the budget of mailboxes.
    fn heap_bytes(_args: &Self::Args) -> usize {
        0
    }
    /// Arguments from wire form; `BadArgument` names the field.
    fn decode_args(args: Bytes) -> Result<Self::Args, ErrorKind>;
    /// Result to wire form.
    fn encode_result(result: Result<Self::Res, Self::Error>) -> Outcome;
    /// Result from wire form.
    fn decode_result(outcome: Outcome) -> Result<Self::Res, CallError<Self::Error>>;
    /// The method's own error as the console shows it. Rust-first methods give the JSON that their callers get.
    #[doc(hidden)]
    fn error_text(error: &Self::Error) -> Option<String> {
        let error: &dyn std::any::Any = error;
        error.downcast_ref::<crate::Refusal>().map(ToString::to_string)
    }
}
