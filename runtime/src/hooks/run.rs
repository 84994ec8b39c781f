//! Calls a node's hooks, and contains their panics. Only the runtime uses this.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use millet_core::{BootTime, Clock, ErrorKind};

use crate::hooks::turn::{Denial, End, Turn, TurnHook};

/// The hooks of a node, in the order in which they were given.
pub struct Hooks {
    all: Vec<Box<dyn TurnHook>>,
    clock: Arc<dyn Clock>,
}

/// A turn whose hooks wait to hear its end.
pub struct HookedTurn {
    hooks: Arc<Hooks>,
    /// How many hooks have seen it begin.
    asked_count: usize,
    turn: Turn,
    began: BootTime,
    has_ended: AtomicBool,
}

impl Hooks {
    /// `None` without any.
    pub fn new(all: Vec<Box<dyn TurnHook>>, clock: Arc<dyn Clock>) -> Option<Arc<Self>> {
        (!all.is_empty()).then(|| Arc::new(Self { all, clock }))
    }

    /// Asks each hook. An error is the caller's answer, and the hooks have heard that end.
    pub fn before(self: &Arc<Self>, turn: Turn) -> Result<HookedTurn, ErrorKind> {
        let (hooks, began) = (self.clone(), self.clock.boottime());
        let mut hooked = HookedTurn { hooks, asked_count: 0, turn, began, has_ended: false.into() };
        for hook in &self.all {
            hooked.asked_count += 1;
            ask(&**hook, &hooked.turn).inspect_err(|_| hooked.end(&End::Denied))?;
        }
        Ok(hooked)
    }
}

impl HookedTurn {
    /// Tells the hooks, last first. Only the first end counts.
    pub fn end(&self, end: &End) {
        if self.has_ended.swap(true, Ordering::Relaxed) {
            return;
        }
        let took = self.hooks.clock.boottime().since(self.began);
        for hook in self.hooks.all[..self.asked_count].iter().rev() {
            contained(&self.turn, "after", || hook.after(&self.turn, end, took));
        }
    }
}

impl Drop for HookedTurn {
    fn drop(&mut self) {
        if !*self.has_ended.get_mut() {
            self.end(&End::Failed(ErrorKind::Unknown { why: "the turn ended without an answer".into() }));
        }
    }
}

fn ask(hook: &dyn TurnHook, turn: &Turn) -> Result<(), ErrorKind> {
    let method = || format!("{}.{}", turn.grain.ty, turn.method);
    Err(match contained(turn, "before", || hook.before(turn)) {
        Some(Ok(())) => return Ok(()),
        Some(Err(Denial::Unauthenticated)) => ErrorKind::Unauthenticated,
        Some(Err(Denial::PermissionDenied)) => ErrorKind::PermissionDenied { method: method() },
        Some(Err(Denial::Overloaded(retry_after))) => {
            ErrorKind::Overloaded { retry_after, what: format!("a hook limits {}", method()) }
        }
        None => ErrorKind::Unavailable { what: format!("a hook panicked before {}", method()) },
    })
}

/// `None` after a panic, whose message the process's panic hook has shown.
fn contained<T>(turn: &Turn, when: &str, hook: impl FnOnce() -> T) -> Option<T> {
    let done = catch_unwind(AssertUnwindSafe(hook)).ok();
    if done.is_none() {
        tracing::error!(target: "millet_runtime::turns", grain = %turn.grain, method = turn.method, "a hook panicked {when} a turn");
    }
    done
}
