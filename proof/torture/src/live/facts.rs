//! A fact is a read, and what it must answer for the rest of the run. Pure.

use serde_json::Value;

use super::outcome::{Outcome, require};

#[derive(Clone)]
pub(super) struct Fact {
    pub(super) route: String,
    pub(super) args: Value,
    /// The part of the answer that is compared, such as `rows.*.name`. Empty for all of it.
    path: &'static str,
    allowed: Vec<Value>,
}

impl Fact {
    pub(super) fn new(route: impl Into<String>, args: Value, path: &'static str, due: Value) -> Self {
        Self { route: route.into(), args, path, allowed: vec![due] }
    }

    /// Allows another answer, where the outcome of a call is unknown.
    pub(super) fn or(mut self, other: Value) -> Self {
        self.allowed.push(other);
        self
    }

    pub(super) fn judge(&self, answer: &Value) -> Outcome {
        let Self { route, args, path, allowed } = self;
        let found = pick(answer, path);
        require(allowed.contains(&found), || {
            format!("{route} with {args} has {found} at {path:?}; allowed: {}", Value::from(allowed.clone()))
        })
    }
}

/// `*` stands for each item of a list, and for each value of an object.
fn pick(value: &Value, path: &str) -> Value {
    match (path.split_once('.').unwrap_or((path, "")), value) {
        (("", _), _) => value.clone(),
        (("*", rest), Value::Array(items)) => items.iter().map(|item| pick(item, rest)).collect(),
        (("*", rest), Value::Object(fields)) => {
            Value::Object(fields.iter().map(|(name, field)| (name.clone(), pick(field, rest))).collect())
        }
        ((name, rest), _) => {
            value.get(name).map_or_else(|| format!("no {name} in {value}").into(), |field| pick(field, rest))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_lost_doubled_or_reordered_item_breaks_a_fact() {
        let fact = Fact::new("t.T/0.read", json!({}), "rows.*.text", json!(["b", "a"]));
        let holds = |texts: &[&str]| {
            let rows = Vec::from_iter(texts.iter().map(|text| json!({ "text": text, "id": 7 })));
            fact.judge(&json!({ "rows": rows })).is_ok()
        };
        assert!(holds(&["b", "a"]));
        assert!(!holds(&["b"]) && !holds(&["b", "a", "a"]) && !holds(&["a", "b"]));
    }

    #[test]
    fn a_missing_field_is_not_null() {
        let fact = Fact::new("t.T/0.read", json!({}), "ban", Value::Null);
        assert!(fact.judge(&json!({ "ban": null })).is_ok() && fact.judge(&json!({})).is_err());
    }
}
