//! The user to whom a device or a login name belongs. Only the kit's own grains call it.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use millet::prelude::*;
use serde::{Deserialize, Serialize};

use super::passwords::PasswordHash;
use crate::{Code, KitError, clock::now_ms, error::check_size, keys::sharded, names::folded};

/// Wrong passwords for one name within [`TRIES_WINDOW_MS`]. Further tries are refused until it ends.
const MAX_TRIES: u32 = 10;
const TRIES_WINDOW_MS: u64 = 5 * 60 * 1000;
/// Anybody can activate a credential by guessing, and a login needs it only for a moment.
const IDLE: Duration = Duration::from_secs(30);
pub(super) const WRONG: &str = "the name or the password is wrong";

pub(super) fn device_key(secret: &str) -> Result<String, KitError> {
    check_size("the bytes of a device's secret", secret.len(), 32..=256)?;
    Ok(hashed("device", secret))
}

pub(super) fn name_key(name: &str) -> Result<String, KitError> {
    Ok(hashed("name", &folded(name)?))
}

/// Keys appear in logs, and outlive an erasure.
fn hashed(kind: &str, text: &str) -> String {
    let hex: String =
        digest(&SHA256, text.as_bytes()).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{kind}:{hex}")
}

pub struct Credential {
    binding: Persistent<Option<Binding>>,
}

#[derive(Serialize, Deserialize)]
struct Binding {
    user: String,
    password: Option<PasswordHash>,
    try_count: u32,
    window_end_ms: u64,
}

impl Grain for Credential {
    type Service = CredentialService;
    fn options() -> GrainOptions {
        sharded().idle_after(IDLE)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { binding: c.state("binding") }
    }
    millet::states!(binding);
}

#[millet::grain(name = "kit.Credential", key = text)]
impl Credential {
    async fn owner(&self, _: &Ctx<Self>) -> Result<Option<String>, KitError> {
        Ok(self.binding.as_ref().map(|binding| binding.user.clone()))
    }

    /// Counts a try before its password is checked, so parallel guesses count too.
    async fn begin_try(&mut self, ctx: &Ctx<Self>) -> Result<(String, PasswordHash), KitError> {
        // Mutable access would store a state for a name that nobody has.
        Code::Forbidden.unless(self.binding.is_some(), WRONG)?;
        let Some(Binding { user, password: Some(password), try_count, window_end_ms }) = &mut *self.binding
        else {
            return Err(Code::Forbidden.error(WRONG));
        };
        if *try_count == 0 || now_ms(ctx) >= *window_end_ms {
            (*try_count, *window_end_ms) = (0, now_ms(ctx) + TRIES_WINDOW_MS);
        }
        Code::Limit.unless(*try_count < MAX_TRIES, "too many wrong passwords; try again in five minutes")?;
        *try_count += 1;
        Ok((user.clone(), password.clone()))
    }

    /// Ends a try whose password fits `checked`. It fails if the password was changed or erased meanwhile.
    async fn pass_try(&mut self, _: &Ctx<Self>, checked: PasswordHash) -> Result<(), KitError> {
        let binding = self.binding.as_mut().filter(|binding| binding.password.as_ref() == Some(&checked));
        binding.ok_or_else(|| Code::Forbidden.error(WRONG))?.try_count = 0;
        Ok(())
    }

    /// Takes back a try whose password could not be checked.
    async fn refund_try(&mut self, _: &Ctx<Self>) {
        if let Some(binding) = &mut *self.binding {
            binding.try_count = binding.try_count.saturating_sub(1);
        }
    }

    /// Fails if the password is no longer `checked`.
    #[transaction(join)]
    async fn require_password(&self, _: &Ctx<Self>, checked: PasswordHash) -> Result<(), KitError> {
        let current = self.binding.as_ref().and_then(|binding| binding.password.as_ref());
        Code::Forbidden.unless(current == Some(&checked), WRONG)
    }

    #[transaction(join)]
    async fn bind(
        &mut self,
        _: &Ctx<Self>,
        user: String,
        password: Option<PasswordHash>,
    ) -> Result<(), KitError> {
        let is_free = self.binding.as_ref().is_none_or(|binding| binding.user == user);
        Code::Conflict.unless(is_free, "this name or device belongs to another account")?;
        *self.binding = Some(Binding { user, password, try_count: 0, window_end_ms: 0 });
        Ok(())
    }

    #[transaction(join)]
    async fn release(&mut self, _: &Ctx<Self>) -> Result<(), KitError> {
        *self.binding = None;
        Ok(())
    }
}
