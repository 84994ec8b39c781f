//! The flags that choose entries of an index, for `milletctl index` and `job start`.

use clap::Args;
use millet_proto::admin::{IndexBound, IndexName, QueryIndexRequest};

use crate::exit::{Exit, Trouble};

/// The most entries that a node gives in one page.
pub const PAGE_ENTRIES: u32 = millet_core::limits::PAGE_ITEMS as u32;

/// Which entries. Without any flag, all of the highest version.
#[derive(Args, Default, PartialEq)]
pub struct Keys {
    /// Only this key: 100, ada, '"100"' for a text of digits, or a JSON list of a compound key's first parts.
    #[arg(long, value_name = "KEY", value_parser = key_json, allow_negative_numbers = true)]
    #[arg(conflicts_with_all = ["from", "above", "to", "below"])]
    key: Option<String>,
    /// Only this key and higher ones.
    #[arg(long, value_name = "KEY", value_parser = key_json, allow_negative_numbers = true, conflicts_with = "above")]
    from: Option<String>,
    /// Only higher keys.
    #[arg(long, value_name = "KEY", value_parser = key_json, allow_negative_numbers = true)]
    above: Option<String>,
    /// Only this key and lower ones.
    #[arg(long, value_name = "KEY", value_parser = key_json, allow_negative_numbers = true, conflicts_with = "below")]
    to: Option<String>,
    /// Only lower keys.
    #[arg(long, value_name = "KEY", value_parser = key_json, allow_negative_numbers = true)]
    below: Option<String>,
    /// This version of the index, instead of the highest.
    #[arg(long, value_name = "N")]
    version: Option<u32>,
}

impl Keys {
    /// The request for the first page.
    pub fn request(&self, ty: &str, name: &str) -> QueryIndexRequest {
        let bound = |included: &Option<String>, excluded: &Option<String>| {
            let key = self.key.as_ref().or(included.as_ref()).or(excluded.as_ref());
            key.map(|key| IndexBound { key_json: key.clone(), is_excluded: excluded.is_some() })
        };
        QueryIndexRequest {
            index: Some(IndexName { r#type: ty.into(), name: name.into(), version: self.version }),
            from: bound(&self.from, &self.above),
            to: bound(&self.to, &self.below),
            ..Default::default()
        }
    }
}

/// Says where to look if a type or an index is unknown.
pub fn about_index(trouble: Trouble) -> Trouble {
    match trouble.exit {
        Exit::NotFound => Trouble { next: "see what there is: milletctl index list".into(), ..trouble },
        _ => trouble,
    }
}

/// A key as a JSON list. The node checks its parts.
fn key_json(typed: &str) -> Result<String, String> {
    let digits = typed.strip_prefix('-').unwrap_or(typed);
    let is_integer = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let json = match typed.chars().next() {
        Some('[') => typed.into(),
        Some('"') => format!("[{typed}]"),
        _ if is_integer && (typed == "0" || !digits.starts_with('0')) => format!("[{typed}]"),
        _ => serde_json::json!([typed]).to_string(),
    };
    match serde_json::from_str::<serde_json::Value>(&json) {
        Ok(_) => Ok(json),
        Err(_) => Err(r#"it is no JSON; write a list as in '[7,"ada"]', or a text as in '"[ada]"'"#.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_a_number_a_text_or_a_list() {
        for (typed, json) in [
            ("100", "[100]"),
            ("0", "[0]"),
            ("-5", "[-5]"),
            ("007", r#"["007"]"#),
            ("", r#"[""]"#),
            (r#"a","b"#, r#"["a\",\"b"]"#),
            (r#""100""#, r#"["100"]"#),
            (r#"[7,"ada"]"#, r#"[7,"ada"]"#),
        ] {
            assert_eq!(key_json(typed).unwrap(), json);
        }
        assert!(key_json("[ada]").is_err() && key_json(r#""ada"#).is_err());
    }
}
