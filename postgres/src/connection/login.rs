//! Logs in, with TLS first and in plain text second if `sslmode` allows it. An error has the reasons of both attempts.

use std::{error::Error as _, io};

use millet_core::{limits, text};
use tokio_postgres::{
    Client, Config,
    config::{ChannelBinding, SslMode, SslNegotiation},
};

use super::{
    channel::{Channel, Driver, Established, Security},
    tls,
};
use crate::{
    deps::Deps,
    error::{Error, Failure},
    settings::{Host, Settings},
};

pub(super) async fn log_in(settings: &Settings, deps: &Deps, host: &Host) -> Result<(Client, Driver), Error> {
    let mut config = Config::new();
    config.user(&settings.user).dbname(&settings.database).application_name(&settings.application);
    // Without a password, it is for the server to refuse.
    config.password(password(settings, deps)?);
    config.channel_binding(settings.channel_binding.unwrap_or(ChannelBinding::Disable));
    // So the driver negotiates nothing, and takes the channel from `Established`.
    config.ssl_mode(SslMode::Require).ssl_negotiation(SslNegotiation::Direct);
    if !settings.options.is_empty() {
        config.options(&settings.options);
    }
    let channel = tls::dial(settings, deps, host).await?;
    let may_retry = settings.may_fall_back() && matches!(channel.security, Security::Tls { .. });
    match attempt(&config, channel).await {
        // pg_hba.conf may let the user in only without TLS.
        Err(Failure::Refused { code, text }) if may_retry && code == "28000" => {
            let socket = tls::dial_plain(deps, host).await?;
            Ok(attempt(&config, Channel { socket, security: Security::Fallback { why: text } }).await?)
        }
        answer => Ok(answer?),
    }
}

async fn attempt(config: &Config, channel: Channel) -> Result<(Client, Driver), Failure> {
    let security = channel.security.clone();
    let mut answer = config.connect_raw(channel, Established).await.map_err(|error| match error.source() {
        // Neither server nor network has failed: the driver refuses the server's way to log in.
        Some(cause) if error.as_db_error().is_none() && !cause.is::<io::Error>() => {
            let needs = match config.get_channel_binding() == ChannelBinding::Require {
                true => "; `channel_binding=require` needs scram-sha-256, and TLS with a certificate signed by RSA or ECDSA",
                false => "",
            };
            Error::Login(format!("{cause}{needs}")).into()
        }
        _ => Failure::from(error),
    });
    if let Security::Fallback { why } = security
        && let Err(Failure::Refused { text, .. } | Failure::Broken(text)) = &mut answer
        && why != *text
    {
        *text = format!("with TLS: {why}; without TLS: {text}");
    }
    answer
}

fn password(settings: &Settings, deps: &Deps) -> Result<String, Error> {
    let Some(path) = &settings.password_file else {
        return Ok(settings.password.clone().unwrap_or_default());
    };
    let bytes = deps.disk.read_at_most(path, limits::TEXT_FILE_BYTES);
    let bytes = bytes.map_err(|e| Error::Login(format!("the password file {path:?}: {e}")))?;
    let text =
        text::read(&bytes).map_err(|_| Error::Login(format!("the password file {path:?} is no text")))?;
    Ok(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned())
}
