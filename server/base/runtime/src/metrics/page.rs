//! The text format of Prometheus, version 0.0.4.

use std::{
    collections::BTreeMap,
    fmt::{Display, Write as _},
};

use super::Histogram;

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Only increases while the server runs.
    Counter,
    /// Can increase and decrease.
    Gauge,
    /// Number of observations in buckets.
    Histogram,
}

/// A page with metrics, sorted by name.
#[derive(Debug, Default)]
pub struct Page(BTreeMap<&'static str, Text>);

/// The text of a metric.
#[derive(Debug)]
struct Text {
    head: String,
    samples: String,
}

/// The samples of one metric.
#[derive(Debug)]
pub struct Family<'a> {
    name: &'static str,
    samples: &'a mut String,
}

impl Page {
    /// The content type of the page.
    pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

    /// Adds a metric, to which the caller adds samples. Without samples, it is not shown.
    ///
    /// # Panics
    /// The page has this metric already.
    pub fn family(&mut self, name: &'static str, kind: Kind, help: &str) -> Family<'_> {
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        };
        let text = Text {
            head: format!("# HELP {name} {help}\n# TYPE {name} {kind}\n"),
            samples: String::new(),
        };
        let replaced = self.0.insert(name, text);
        assert!(replaced.is_none(), "{name} is on the page twice");
        let samples = &mut self.0.get_mut(name).expect("inserted above").samples;
        Family { name, samples }
    }

    /// Adds a counter without labels.
    pub fn counter(&mut self, name: &'static str, help: &str, value: impl Display) {
        self.family(name, Kind::Counter, help).sample("", value);
    }

    /// Adds a gauge without labels.
    pub fn gauge(&mut self, name: &'static str, help: &str, value: impl Display) {
        self.family(name, Kind::Gauge, help).sample("", value);
    }

    /// Adds a histogram without labels.
    pub fn histogram(&mut self, name: &'static str, help: &str, values: &Histogram) {
        self.family(name, Kind::Histogram, help)
            .histogram("", values);
    }

    /// Returns the text of the page.
    pub fn render(self) -> String {
        let metrics = self.0.into_values();
        let used = metrics.filter(|text| !text.samples.is_empty());
        used.flat_map(|text| [text.head, text.samples]).collect()
    }
}

impl Family<'_> {
    /// Adds a sample. `labels` are in the form `name="value",…`; see [`label`].
    pub fn sample(&mut self, labels: &str, value: impl Display) {
        self.line("", labels, value);
    }

    /// Adds the samples of a histogram.
    pub fn histogram(&mut self, labels: &str, values: &Histogram) {
        let snapshot = values.snapshot();
        let separator = if labels.is_empty() { "" } else { "," };
        let mut bucket = |bound: &dyn Display, count: u64| {
            let labels = format!("{labels}{separator}le=\"{bound}\"");
            self.line("_bucket", &labels, count);
        };
        for (bound, count) in &snapshot.buckets {
            bucket(bound, *count);
        }
        bucket(&"+Inf", snapshot.count);
        self.line("_sum", labels, snapshot.sum);
        self.line("_count", labels, snapshot.count);
    }

    fn line(&mut self, suffix: &str, labels: &str, value: impl Display) {
        let name = self.name;
        let written = match labels {
            "" => writeln!(self.samples, "{name}{suffix} {value}"),
            labels => writeln!(self.samples, "{name}{suffix}{{{labels}}} {value}"),
        };
        written.expect("writing to a string succeeds");
    }
}

/// Returns the label `name="value"`.
pub fn label(name: &str, value: impl Display) -> String {
    let value = value.to_string();
    let value = value
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    format!("{name}=\"{value}\"")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn renders_the_text_format() {
        let mut page = Page::default();
        page.gauge("size_bytes", "Size.", 1.5);
        page.family("unused", Kind::Gauge, "Has no samples.");
        let mut calls = page.family("calls_total", Kind::Counter, "Calls.");
        calls.sample(&label("path", "a\"\\\nb"), 3);
        calls.sample(&[label("path", "/"), label("code", 7)].join(","), 0);
        let times = Histogram::doubling_times(Duration::from_secs(1), 1);
        times.observe_time(Duration::from_millis(1500));
        page.histogram("time_seconds", "Time.", &times);
        let expected = r#"# HELP calls_total Calls.
# TYPE calls_total counter
calls_total{path="a\"\\\nb"} 3
calls_total{path="/",code="7"} 0
# HELP size_bytes Size.
# TYPE size_bytes gauge
size_bytes 1.5
# HELP time_seconds Time.
# TYPE time_seconds histogram
time_seconds_bucket{le="1"} 0
time_seconds_bucket{le="+Inf"} 1
time_seconds_sum 1.5
time_seconds_count 1
"#;
        assert_eq!(page.render(), expected);
    }
}
