//! The names of pomelo's route dictionary, with their codes. `ports/client` reads and writes packets with it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::ErrorKind;

/// All names of a dictionary together.
pub const DICTIONARY_BYTES: usize = 8 * 1024;
/// A route or an event's name. Its length is sent in one byte.
pub const ROUTE_BYTES: usize = 255;

/// Names with their codes. The codes begin at 1, since clients take 0 for none.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Vec<String>")]
pub struct Dictionary {
    /// In the order of their codes.
    pub names: Vec<String>,
    /// By name.
    pub codes: BTreeMap<String, u16>,
    /// The fields that it adds to `sys` in the handshake's answer.
    pub sys: Value,
    /// Their size as JSON.
    pub sys_bytes: usize,
}

impl TryFrom<Vec<String>> for Dictionary {
    type Error = ErrorKind;

    fn try_from(names: Vec<String>) -> Result<Self, ErrorKind> {
        if names.iter().map(String::len).sum::<usize>() > DICTIONARY_BYTES {
            let what = "the names in the route dictionary".into();
            return Err(ErrorKind::TooLarge { what, limit: DICTIONARY_BYTES });
        }
        let mut codes = BTreeMap::new();
        for (name, code) in names.iter().zip(1..) {
            if !(1..=ROUTE_BYTES).contains(&name.len()) || codes.insert(name.clone(), code).is_some() {
                let why =
                    format!("{name:?}: a name in the route dictionary has 1 to 255 bytes and is listed once");
                return Err(ErrorKind::BadArgument { why });
            }
        }
        // A list, not pomelo's object: pypomelo looks a code up as a number.
        let by_code: Value = [""].into_iter().chain(names.iter().map(String::as_str)).collect();
        let hash = Sha256::digest(by_code.to_string());
        let version = hash[..8].iter().fold(0, |all, byte| all << 8 | u64::from(*byte)).to_string();
        let sys = json!({
            "useDict": true, "dictVersion": version, "dict": codes, "routeToCode": codes, "codeToRoute": by_code,
        });
        Ok(Self { names, codes, sys_bytes: sys.to_string().len(), sys })
    }
}
