//! The schema of a run on PostgreSQL. No run adopts one, so the store refuses a schema with another cluster's data.

use anyhow::{Result, ensure};
use millet::{
    config::{Config, DatabaseUrl},
    world::{OsClock, World},
};
use millet_core::Clock as _;

pub struct Schema {
    pub url: DatabaseUrl,
    /// Its name, if the run has chosen it. Only such a schema is removed.
    own: Option<String>,
}

impl Schema {
    /// The schema that the URL names, or else a new one.
    pub fn choose(url: &DatabaseUrl) -> Result<Self> {
        let mut text = url.expose().to_owned();
        let is_url = ["postgres://", "postgresql://"].iter().any(|scheme| text.starts_with(scheme));
        ensure!(is_url, "--store is not a PostgreSQL URL; write postgres://USER:PASSWORD@HOST/DATABASE");
        let is_named = text.contains("?schema=") || text.contains("&schema=");
        let own = (!is_named).then(|| format!("millet_bank_{}_{}", OsClock.wall_ms(), std::process::id()));
        if let Some(name) = &own {
            text = format!("{text}{}schema={name}", if text.contains('?') { '&' } else { '?' });
        }
        Ok(Self { url: text.into(), own })
    }

    /// Removes the run's own schema, or says that it is left.
    pub async fn end(self, keeps: bool) {
        let Some(name) = self.own else { return };
        let mut config = Config::default();
        config.node.state_store = self.url;
        if keeps {
            eprintln!("the state is in the schema {name}");
        } else if let Err(error) = millet::node::drop_schema(&World::here(), &config).await {
            eprintln!("cannot remove the schema {name}: {error}");
        }
    }
}
