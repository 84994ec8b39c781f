//! The metadata that a call carries if its turn may run again under the same request id (T13, T14). Pure.
//!
//! Between nodes it is an entry of the request context: `FLAGS[ WORK[ TYPE KEY]]`. Older builds pass that on unread, and
//! this one takes it out before a grain sees the context.

use millet_core::{GrainId, GrainType, Key, RequestId, limits::RETRY_ENTRY};

/// The default belongs to a request that its caller retries.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Retry {
    /// The request id of the message, reminder or step that has led to the call.
    pub(crate) work: Option<RequestId>,
    /// The receiver of that message, or the grain of that step.
    pub(crate) inbox: Option<GrainId>,
    pub(crate) is_by_position: bool,
    pub(crate) has_failed_before: bool,
    pub(crate) reruns_refusals: bool,
    /// A `#[once]` turn has led to the call, and may store what it makes of an error.
    pub(crate) is_below_once: bool,
}

impl Retry {
    /// For the call of a reminder.
    pub fn of_reminder(request: RequestId) -> Self {
        Self { work: Some(request), ..Self::default() }
    }

    /// For the calls of a step of this grain's task. As for a message, a retry with other arguments is refused.
    pub fn of_step(request: RequestId, grain: GrainId) -> Self {
        Self { work: Some(request), inbox: Some(grain), ..Self::default() }
    }

    /// Whether nested calls get their ids by position, as in 0.1.1. All tries of one piece of work must agree.
    #[must_use]
    pub fn by_position(self, is_by_position: bool) -> Self {
        Self { is_by_position, ..self }
    }

    /// Whether an earlier try has failed. Then no panic counts towards a quarantine (T16).
    #[must_use]
    pub fn after_panic(self, has_failed_before: bool) -> Self {
        Self { has_failed_before, ..self }
    }

    /// Whether a `#[once]` method runs again if it has refused an earlier try without a change.
    #[must_use]
    pub fn reruns_refusals(self, reruns_refusals: bool) -> Self {
        Self { reruns_refusals, ..self }
    }

    /// Whether the call is known to have its id for retries. A node also marks calls that only may belong to work of
    /// 0.1.1.
    pub(crate) fn keeps_its_id(&self) -> bool {
        self.work.is_some() || !self.is_by_position
    }

    /// Its entry of a request context.
    pub fn entry(&self) -> (String, String) {
        let flags = [
            (self.is_by_position, 'p'),
            (self.has_failed_before, 'f'),
            (self.reruns_refusals, 'r'),
            (self.is_below_once, 'o'),
        ];
        let mut text: String =
            flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).collect();
        text.extend(self.work.map(|work| format!(" {:x}", work.0)));
        text.extend(self.inbox.as_ref().map(|GrainId { ty, key }| match key {
            Key::Int(key) => format!(" {ty} #{key}"),
            Key::Text(key) => format!(" {ty} ={key}"),
        }));
        (RETRY_ENTRY.to_owned(), text)
    }

    /// Reads the entry of a request context.
    pub fn of(context: &[(String, String)]) -> Option<Self> {
        Self::parse(&context.iter().find(|(name, _)| name == RETRY_ENTRY)?.1)
    }

    /// Names its stored work, the same in every try. [`parse`](Self::parse) reads it.
    pub(crate) fn work_name(&self) -> Option<String> {
        Some(Self { work: Some(self.work?), inbox: self.inbox.clone(), ..Self::default() }.entry().1)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut words = text.splitn(4, ' ');
        let flags = words.next()?;
        let work = words.next().and_then(|id| u128::from_str_radix(id, 16).ok()).map(RequestId);
        let inbox = words.next().zip(words.next()).and_then(|(ty, key)| {
            let key = match key.strip_prefix('#') {
                Some(number) => Key::Int(number.parse().ok()?),
                None => Key::text(key.strip_prefix('=')?).ok()?,
            };
            Some(GrainId::new(GrainType::new(ty).ok()?, key))
        });
        let [is_by_position, has_failed_before, reruns_refusals, is_below_once] =
            ['p', 'f', 'r', 'o'].map(|flag| flags.contains(flag));
        Some(Self { work, inbox, is_by_position, has_failed_before, reruns_refusals, is_below_once })
    }
}
