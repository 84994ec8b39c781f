//! `realm demo --store URL`: the schema that the demo plays in.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use millet::config::DatabaseUrl;

/// The demo's schema. The demo never adopts one, so the store refuses a schema with another cluster's data.
pub struct Schema {
    pub url: DatabaseUrl,
    /// Its name, if the demo has chosen it. Only such a schema is removed.
    own: Option<String>,
}

impl Schema {
    /// The schema that the URL names, or else a new one.
    pub fn choose(url: &DatabaseUrl) -> Result<Self> {
        let text = url.expose();
        // In the form `host=db user=me`, the schema would become a part of the last value.
        let is_url = ["postgres://", "postgresql://"].iter().any(|scheme| text.starts_with(scheme));
        ensure!(is_url, "--store is not a PostgreSQL URL; write postgres://USER:PASSWORD@HOST/DATABASE");
        if text.contains("?schema=") || text.contains("&schema=") {
            return Ok(Self { url: url.clone(), own: None });
        }
        let now_ns = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let name = format!("realm_demo_{now_ns:x}_{}", std::process::id());
        println!("state is in the new schema {name} of {url}");
        let separator = if text.contains('?') { '&' } else { '?' };
        Ok(Self { url: format!("{text}{separator}schema={name}").into(), own: Some(name) })
    }

    /// Removes the demo's own schema, or says that it is left.
    pub(crate) async fn remove(&self) {
        if let Some(name) = &self.own
            && let Err(error) = self.drop_in_database().await
        {
            eprintln!("cannot remove the schema {name}: {error}");
        }
    }

    #[cfg(not(feature = "full"))]
    async fn drop_in_database(&self) -> Result<()> {
        anyhow::bail!("this build has no PostgreSQL")
    }

    #[cfg(feature = "full")]
    async fn drop_in_database(&self) -> Result<()> {
        use millet::{config::Config, world::World};

        let files = ["_PASSWORD_FILE", "_CA_FILE"].map(|end| format!("{URL_VARIABLE}{end}"));
        let files = files.into_iter().filter_map(|name| Some((name.clone(), std::env::var(name).ok()?)));
        let config = Config::read(None, files.chain([(URL_VARIABLE.into(), self.url.expose().into())]))?;
        Ok(millet::node::drop_schema(&World::here(), &config).await?)
    }
}

/// Nodes get the URL in their environment, which other users of the machine cannot read.
pub const URL_VARIABLE: &str = "MILLET_NODE_STATE_STORE";
