//! What a node says to its launcher: one JSON object a message. Launcher and node may be of different
//! builds; keys may be added, unknown ones are passed over.

use std::time::Duration;

use millet_core::SessionId;
use millet_world::config::SecuritySettings;
use serde::{Deserialize, Serialize};

/// One message from a node to its launcher.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(tag = "said", rename_all = "snake_case")]
pub enum Said {
    /// The node begins to use a session.
    Session(Registration),
    /// The node has closed this session itself: nothing is left to be closed.
    Ended {
        /// The session that has ended.
        session: u64,
    },
}

/// A session, and where it can be closed.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct Registration {
    /// The session's id.
    pub session: u64,
    /// Its time to live.
    pub ttl_ms: u64,
    /// The cluster's id.
    pub cluster: String,
    /// The metadata members, `host:port`, in the order in which to ask them.
    pub members: Vec<String>,
    /// The certificate with which to dial them.
    #[serde(default, skip_serializing_if = "Papers::is_none")]
    pub papers: Papers,
}

/// Where a node has its certificate from, as its settings say; all empty where it speaks plaintext.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Papers {
    ca_file: String,
    cert_file: String,
    key_file: String,
    dev_ca_dir: String,
}

impl Papers {
    /// Those of a node with these settings.
    pub fn of(s: &SecuritySettings) -> Self {
        Self {
            ca_file: s.ca_file.clone(),
            cert_file: s.cert_file.clone(),
            key_file: s.key_file.clone(),
            dev_ca_dir: s.dev_ca_dir.clone(),
        }
    }

    fn is_none(&self) -> bool {
        *self == Self::default()
    }

    /// Settings for dialling as that node would.
    pub fn settings(&self) -> SecuritySettings {
        let Self { ca_file, cert_file, key_file, dev_ca_dir } = self.clone();
        SecuritySettings { ca_file, cert_file, key_file, dev_ca_dir, ..SecuritySettings::default() }
    }
}

impl Registration {
    /// The session's id.
    pub fn id(&self) -> SessionId {
        SessionId(self.session)
    }

    /// Its time to live.
    pub fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_ms)
    }
}

impl Said {
    /// Encodes the message as JSON.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("numbers and text are plain data")
    }

    /// Reads a message; `None` if it is none.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_keep_their_form() {
        let members = vec!["a:1".to_owned(), "b:2".to_owned()];
        let papers = Papers::default();
        let session =
            Said::Session(Registration { session: 7, ttl_ms: 4000, cluster: "c".into(), members, papers });
        let text = r#"{"said":"session","session":7,"ttl_ms":4000,"cluster":"c","members":["a:1","b:2"]}"#;
        assert_eq!(String::from_utf8(session.to_bytes()).unwrap(), text);
        assert_eq!(Said::read(text.as_bytes()), Some(session));
        let newer = br#"{"said":"ended","session":7,"why":"left"}"#;
        assert_eq!(Said::read(newer), Some(Said::Ended { session: 7 }));
        assert_eq!(Said::read(b"{}"), None);
        let secured = text.replace('}', r#","papers":{"dev_ca_dir":"ca"}}"#);
        let Some(Said::Session(secured)) = Said::read(secured.as_bytes()) else { panic!("a session") };
        assert_eq!(secured.papers.settings().dev_ca_dir, "ca");
        assert_eq!(Papers::of(&secured.papers.settings()), secured.papers);
    }
}
