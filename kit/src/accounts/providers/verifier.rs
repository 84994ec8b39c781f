//! Checks a proof with the provider that the client names, and tells a refusal from an outage.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use millet::{
    all::*,
    security::{
        https::Https,
        issuer::{Issuer, TokenError},
    },
};

use super::{
    identity::{Fingerprint, Identity},
    provider::{Protocol, Provider},
    steam::{Steam, TicketError},
};
use crate::{
    Code, KitError,
    accounts::secrets::{check_attempt, sha256},
    clock::now_ms,
    error::check_size,
};

/// ID tokens have one or two KiB.
const TOKEN_BYTES: usize = 16 << 10;
/// A ticket for the Web API has up to 2,560 bytes.
const TICKET_DIGITS: usize = 5_120;
/// An outage of Steam is logged once in each such period.
const LOG_PERIOD_MS: u64 = 10_000;

/// A node's providers by name.
pub(super) struct Verifiers(BTreeMap<String, (Provider, Verifier)>);

enum Verifier {
    OpenId(Box<Issuer>),
    Steam { steam: Steam, logged_period: AtomicU64 },
}

impl Verifiers {
    pub(super) fn find(&self, name: &str) -> Result<&Provider, KitError> {
        self.entry(name).map(|(provider, _)| provider)
    }

    fn entry(&self, name: &str) -> Result<&(Provider, Verifier), KitError> {
        self.0.get(name).ok_or_else(|| {
            let names = Vec::from_iter(self.0.keys());
            Code::NotFound.error(format!("no such provider; this game has {names:?}"))
        })
    }
}

pub(crate) fn install(node: NodeBuilder, providers: &BTreeMap<String, Provider>) -> NodeBuilder {
    let verifier = |provider: &Provider| match &provider.protocol {
        Protocol::OpenId(openid) => Verifier::OpenId(Box::new(openid.issuer())),
        Protocol::Steam(steam) => Verifier::Steam { steam: steam.clone(), logged_period: AtomicU64::new(0) },
    };
    let entries = providers.iter().map(|(name, it)| (name.clone(), (it.clone(), verifier(it))));
    node.resource(Verifiers(entries.collect()))
}

pub(crate) fn is_declared(ctx: &Ctx<impl Grain>, provider: &str) -> bool {
    ctx.resource::<Verifiers>().is_ok_and(|verifiers| verifiers.0.contains_key(provider))
}

/// The names of the declared providers.
pub(crate) fn names(ctx: &Ctx<impl Grain>) -> Vec<String> {
    ctx.resource::<Verifiers>().map(|verifiers| verifiers.0.keys().cloned().collect()).unwrap_or_default()
}

/// A subject that somebody has typed or exported, as a login at this provider yields it.
pub(crate) fn read_subject(ctx: &Ctx<impl Grain>, provider: &str, typed: &str) -> Result<String, KitError> {
    let verifiers = ctx.resource::<Verifiers>().map_err(|_| Code::NotFound.error("install Kit::accounts"))?;
    verifiers.find(provider)?.subjects.read(typed)
}

/// Finds whose proof this is. It may wait for the provider, so call it outside transactions.
pub(crate) async fn verify(
    ctx: &Ctx<impl Grain>,
    provider: &str,
    proof: &str,
    attempt: Option<&str>,
) -> CallResult<Identity, KitError> {
    let (verifiers, https) = (ctx.resource::<Verifiers>()?, ctx.resource::<Https>()?);
    let (declared, verifier) = verifiers.entry(provider)?;
    attempt.map(check_attempt).transpose()?;
    Code::Invalid.unless(
        attempt.is_some() || !declared.needs_nonce,
        "this provider needs an attempt, whose SHA-256 is the token's nonce",
    )?;
    let (subject, proof) = match verifier {
        Verifier::OpenId(issuer) => {
            verify_token(&https, issuer, proof, attempt.filter(|_| declared.needs_nonce).map(sha256)).await?
        }
        Verifier::Steam { steam, logged_period } => {
            verify_ticket(&https, steam, logged_period, proof, now_ms(ctx)).await?
        }
    };
    let (provider, may_repeat) = (provider.to_owned(), declared.may_repeat);
    Ok(Identity { provider, subject, proof: proof.shown_by(attempt), may_repeat })
}

async fn verify_token(
    https: &Https,
    issuer: &Issuer,
    token: &str,
    nonce: Option<String>,
) -> CallResult<(String, Fingerprint), KitError> {
    check_size("the bytes of a token", token.len(), 1..=TOKEN_BYTES)?;
    // The fingerprint omits the signature: anybody can turn an ECDSA signature into a second valid one.
    let signed = token.rsplit_once('.').map_or(token, |(signed, _)| signed);
    match issuer.verify(https, token).await {
        Ok(verified) => {
            let signed_nonce = verified.claims["nonce"].as_str().unwrap_or_default();
            Code::Forbidden.unless(
                nonce.is_none_or(|nonce| nonce.eq_ignore_ascii_case(signed_nonce)),
                "the token is refused: its nonce must be the SHA-256 of the attempt, in hex",
            )?;
            Ok((verified.subject, Fingerprint::new(signed, verified.issued_ms, verified.expires_ms)))
        }
        Err(error @ TokenError::Refused(_)) => Err(Code::Forbidden.error(error.to_string()).into()),
        Err(_) => Err(outage()),
    }
}

async fn verify_ticket(
    https: &Https,
    steam: &Steam,
    logged_period: &AtomicU64,
    ticket: &str,
    now_ms: u64,
) -> CallResult<(String, Fingerprint), KitError> {
    check_size("the digits of a ticket", ticket.len(), 2..=TICKET_DIGITS)?;
    let is_hex = ticket.len().is_multiple_of(2) && ticket.bytes().all(|byte| byte.is_ascii_hexdigit());
    Code::Invalid.unless(is_hex, "write a Steam ticket in hex, with two digits for each byte")?;
    let ticket = ticket.to_ascii_uppercase();
    match steam.player(https, &ticket).await {
        // Steam does not say when a ticket was issued or expires. Clients may send its buffer with the padding.
        Ok(player) => Ok((player, Fingerprint::new(ticket.trim_end_matches('0'), now_ms, u64::MAX))),
        Err(TicketError::OtherApp) => {
            Err(Code::Forbidden.error("the ticket is refused: it is for another app").into())
        }
        Err(TicketError::Refused(why)) => {
            Err(Code::Forbidden.error(format!("the ticket is refused: {why}")).into())
        }
        Err(TicketError::Unavailable(why)) => {
            let period = now_ms / LOG_PERIOD_MS;
            if logged_period.swap(period, Relaxed) != period {
                tracing::error!("a Steam ticket cannot be checked: {why}");
            }
            Err(outage())
        }
    }
}

/// The cause goes only to the log.
pub(super) fn outage() -> CallError<KitError> {
    PlatformError::from(ErrorKind::Unavailable { what: "the provider cannot check the proof now".into() })
        .into()
}
