//! The queues of logins and of resumes. It measures them for `link::LoginLimiter`.

use millet_core::{BootTime, Clock};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::link::{LOGINS_AT_ONCE, LoginLimiter};

/// Resumes never wait behind logins. A resume may spend a quarter of a second waiting for a dead gateway.
const RESUMES_AT_ONCE: usize = 2048;

pub(super) struct Logins {
    logins: Semaphore,
    resumes: Semaphore,
}

/// Counts a login until it is dropped.
pub(super) struct Ticket<'a> {
    storm: &'a Mutex<LoginLimiter>,
    clock: &'a dyn Clock,
    is_resume: bool,
    permit: Option<(BootTime, SemaphorePermit<'a>)>,
}

impl Logins {
    pub(super) fn new() -> Self {
        Self { logins: Semaphore::new(LOGINS_AT_ONCE as usize), resumes: Semaphore::new(RESUMES_AT_ONCE) }
    }

    /// Waits for a permit. It may be dropped at any time.
    pub(super) async fn enter<'a>(
        &'a self,
        storm: &'a Mutex<LoginLimiter>,
        clock: &'a dyn Clock,
        is_resume: bool,
    ) -> Ticket<'a> {
        let permits = storm.lock().enter(is_resume, clock.boottime());
        let mut ticket = Ticket { storm, clock, is_resume, permit: None };
        let permit = if is_resume { &self.resumes } else { &self.logins }.acquire_many(permits).await;
        ticket.permit = permit.ok().map(|permit| (clock.boottime(), permit));
        ticket
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let held = self.permit.as_ref().map(|(since, _)| self.clock.boottime().since(*since));
        self.storm.lock().leave(self.is_resume, held);
    }
}
