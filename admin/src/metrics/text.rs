//! Prometheus's text format, version 0.0.4. Only declared metrics can be written.

use std::fmt::Write as _;

use millet_core::{Distribution, histogram::BOUNDS};

use super::{Kind, Metric};

/// The format's HTTP content type.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The samples of one scrape.
pub struct Exposition {
    /// Lines by metric, in the order of the list.
    lines: Vec<String>,
}

impl Default for Exposition {
    fn default() -> Self {
        Self { lines: vec![String::new(); Metric::ALL.len()] }
    }
}

impl Exposition {
    /// Records a counter or gauge without labels.
    pub fn number(&mut self, metric: Metric, value: u64) {
        self.labelled(metric, &[], value);
    }

    /// Records a counter or gauge. `values` are the label values, in declared order.
    pub fn labelled(&mut self, metric: Metric, values: &[&str], value: u64) {
        self.line(metric, "", values, None, &value.to_string());
    }

    /// Records a value in seconds.
    pub fn seconds(&mut self, metric: Metric, value: f64) {
        self.labelled_seconds(metric, &[], value);
    }

    /// Records a value in seconds, with the values of its labels.
    pub(super) fn labelled_seconds(&mut self, metric: Metric, values: &[&str], value: f64) {
        self.line(metric, "", values, None, &value.to_string());
    }

    /// Records the calls that have ended `at` a place, each row with its owner and its outcome.
    #[doc(hidden)]
    pub fn calls(&mut self, at: &str, counts: &[(&str, &str, u64)]) {
        counts
            .iter()
            .for_each(|(owner, outcome, count)| self.labelled(Metric::Calls, &[at, owner, outcome], *count));
    }

    /// Records the buckets of a histogram.
    pub fn distribution(&mut self, metric: Metric, values: &[&str], read: &Distribution) {
        debug_assert_eq!(metric.declared().kind, Kind::Histogram);
        let mut below = 0;
        for (bound, count) in BOUNDS.iter().zip(read.counts) {
            below += count;
            let bound = bound.as_secs_f64().to_string();
            self.line(metric, "_bucket", values, Some(&bound), &below.to_string());
        }
        let count = read.count().to_string();
        self.line(metric, "_bucket", values, Some("+Inf"), &count);
        self.line(metric, "_sum", values, None, &read.sum.as_secs_f64().to_string());
        self.line(metric, "_count", values, None, &count);
    }

    /// Renders every metric that has a sample, with its help and type.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for (metric, lines) in Metric::ALL.iter().zip(&self.lines).filter(|(_, lines)| !lines.is_empty()) {
            let known = metric.declared();
            let (name, kind, help) = (known.name, known.kind.name(), known.help);
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            text.push_str(lines);
        }
        text
    }

    fn line(&mut self, metric: Metric, suffix: &str, values: &[&str], le: Option<&str>, number: &str) {
        let known = metric.declared();
        debug_assert_eq!(known.labels.len(), values.len(), "{}", known.name);
        let Some(line) = self.lines.get_mut(metric as usize) else { return };
        line.push_str(known.name);
        line.push_str(suffix);
        let labels = known.labels.iter().copied().zip(values.iter().copied());
        let mut before = '{';
        for (label, value) in labels.chain(le.map(|bound| ("le", bound))) {
            let _ = write!(line, "{before}{label}=\"{}\"", escaped(value));
            before = ',';
        }
        if before == ',' {
            line.push('}');
        }
        line.push(' ');
        line.push_str(number);
        line.push('\n');
    }
}

/// Escapes a label value.
fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use millet_core::Histogram;

    use super::*;

    #[test]
    fn numbers_come_in_the_order_of_the_list_with_help_and_type() {
        let mut out = Exposition::default();
        out.number(Metric::Saves, 7);
        out.labelled(Metric::NodeInfo, &["12", "a \"b\"\\\n", "0.1.0"], 1);
        out.seconds(Metric::SessionValidity, 2.5);
        let wanted = "\
# HELP millet_node_info Always 1: which node this is, and which version of Millet it runs.
# TYPE millet_node_info gauge
millet_node_info{node=\"12\",name=\"a \\\"b\\\"\\\\\\n\",version=\"0.1.0\"} 1
# HELP millet_state_saves_total Saves that the state stores have answered.
# TYPE millet_state_saves_total counter
millet_state_saves_total 7
# HELP millet_session_validity_seconds What is left of the session's validity; 0 without a session, or while it is frozen.
# TYPE millet_session_validity_seconds gauge
millet_session_validity_seconds 2.5
";
        assert_eq!(out.text(), wanted);
    }

    #[test]
    fn buckets_are_cumulative_and_end_with_all() {
        let histogram = Histogram::default();
        for took in [Duration::from_micros(1), Duration::from_millis(3), Duration::from_secs(60)] {
            histogram.record(took);
        }
        let mut out = Exposition::default();
        out.distribution(Metric::GrainRun, &["t.T"], &histogram.read());
        let text = out.text();
        for line in [
            "millet_grain_run_seconds_bucket{type=\"t.T\",le=\"0.000001\"} 1\n",
            "millet_grain_run_seconds_bucket{type=\"t.T\",le=\"0.002\"} 1\n",
            "millet_grain_run_seconds_bucket{type=\"t.T\",le=\"0.005\"} 2\n",
            "millet_grain_run_seconds_bucket{type=\"t.T\",le=\"10\"} 2\n",
            "millet_grain_run_seconds_bucket{type=\"t.T\",le=\"+Inf\"} 3\n",
            "millet_grain_run_seconds_sum{type=\"t.T\"} 60.003001\n",
            "millet_grain_run_seconds_count{type=\"t.T\"} 3\n",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }
}
