//! Logging: readable lines, or JSON objects with the same keys as in etcd.

use std::fmt::{self, Write as _};

use quorate_config::{LogFormat, LogLevel};
use quorate_replication::raft;
use serde_json::{Map, Value};
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
    level_filters::LevelFilter,
};
use tracing_subscriber::{
    Layer as _, Registry,
    field::MakeExt as _,
    filter::Targets,
    fmt::{
        FmtContext, FormatEvent, MakeWriter,
        format::{Writer, debug_fn},
        time::{FormatTime, SystemTime},
    },
    layer::SubscriberExt as _,
    registry::LookupSpan,
};

use crate::chart_advice::ChartAdvice;

fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Error | LogLevel::Panic | LogLevel::Fatal => LevelFilter::ERROR,
    }
}

/// Initializes logging for the process. Must be called once, before anything is logged. The default
/// format is `Console` if `writer` is a terminal and otherwise `Json`, as in etcd.
pub(crate) fn init<W>(
    level: LogLevel,
    format: Option<LogFormat>,
    is_terminal: bool,
    advice: Option<ChartAdvice>,
    writer: W,
) where
    W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
{
    let format = format.unwrap_or(match is_terminal {
        true => LogFormat::Console,
        false => LogFormat::Json,
    });
    tracing::subscriber::set_global_default(subscriber(level, format, is_terminal, advice, writer))
        .expect("logging is initialized only once");
}

fn subscriber<W>(
    level: LogLevel,
    format: LogFormat,
    colours: bool,
    advice: Option<ChartAdvice>,
    writer: W,
) -> Box<dyn Subscriber + Send + Sync>
where
    W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
{
    let lines = tracing_subscriber::fmt::layer::<Registry>().with_writer(writer);
    let lines = match (format, advice) {
        (LogFormat::Console, None) => lines.with_ansi(colours).boxed(),
        (LogFormat::Console, Some(advice)) => {
            let fields = debug_fn(move |writer, field, value| {
                let text = format!("{value:?}");
                match field.name() {
                    "message" => writer.write_str(&advice.adapt(&text)),
                    name => write!(writer, "{name}={}", advice.adapt(&text)),
                }
            });
            lines
                .with_ansi(colours)
                .fmt_fields(fields.delimited(" "))
                .boxed()
        }
        (LogFormat::Json, _) => lines
            .with_ansi(false)
            .event_format(EtcdJson(advice))
            .boxed(),
    };
    Box::new(tracing_subscriber::registry().with(lines.with_filter(targets(level))))
}

/// Messages of libraries are logged from one level higher than those of Quorate. Messages of the
/// Raft library are only logged at level `debug`: it warns at each failed connection to a member,
/// which `quorate_net` already reports, and reports errors during a normal shutdown. Its fatal errors are
/// not lost, because they stop the member, which logs the reason.
fn targets(level: LogLevel) -> Targets {
    let own = filter(level);
    let (libraries, consensus) = match own {
        LevelFilter::DEBUG => (LevelFilter::INFO, LevelFilter::WARN),
        LevelFilter::INFO => (LevelFilter::WARN, LevelFilter::OFF),
        _ => (LevelFilter::ERROR, LevelFilter::OFF),
    };
    Targets::new()
        .with_default(libraries)
        .with_target(raft::LOG_TARGET, consensus)
        .with_target("quorate", own)
}

/// Writes `{"level":"info","ts":"…","caller":"file:line","msg":"…",…}`, as etcd does, so that
/// existing log parsers can be used. Spans are ignored.
struct EtcdJson(Option<ChartAdvice>);

impl<S, N> FormatEvent<S, N> for EtcdJson
where
    S: Subscriber + for<'s> LookupSpan<'s>,
    N: for<'w> tracing_subscriber::fmt::FormatFields<'w> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let metadata = event.metadata();
        let mut time = String::new();
        SystemTime.format_time(&mut Writer::new(&mut time))?;
        let mut fields = Fields::default();
        event.record(&mut fields);
        if let Some(advice) = self.0 {
            fields.message = advice.adapt(&fields.message);
            if let Some(Value::String(error)) = fields.others.get_mut("error") {
                *error = advice.adapt(error);
            }
        }

        write!(
            writer,
            r#"{{"level":"{}","ts":"{time}""#,
            level_name(*metadata.level())
        )?;
        if let (Some(file), Some(line)) = (metadata.file(), metadata.line()) {
            write!(
                writer,
                r#","caller":{}"#,
                Value::from(format!("{file}:{line}"))
            )?;
        }
        write!(writer, r#","msg":{}"#, Value::from(fields.message))?;
        for (name, value) in fields.others {
            write!(writer, ",{}:{value}", Value::from(name))?;
        }
        writeln!(writer, "}}")
    }
}

fn level_name(level: Level) -> &'static str {
    match level {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        Level::DEBUG | Level::TRACE => "debug",
    }
}

/// The message and the other fields of an event.
#[derive(Default)]
struct Fields {
    message: String,
    others: Map<String, Value>,
}

impl Fields {
    fn add(&mut self, field: &Field, value: impl Into<Value>) {
        self.others.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            // Writing to a `String` cannot fail.
            let _ = write!(self.message, "{value:?}");
        } else {
            self.add(field, format!("{value:?}"));
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "message" {
            value.clone_into(&mut self.message);
        } else {
            self.add(field, value);
        }
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value);
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io,
        sync::{Arc, Mutex, PoisonError},
    };

    use super::*;

    #[derive(Clone, Default)]
    struct Captured(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Captured {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn log(level: LogLevel, format: LogFormat, colours: bool, act: impl FnOnce()) -> String {
        let captured = Captured::default();
        let writer = captured.clone();
        let subscriber = subscriber(level, format, colours, None, move || writer.clone());
        tracing::subscriber::with_default(subscriber, act);
        let bytes = captured.0.lock().unwrap().clone();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn json_has_the_same_keys_as_in_etcd() {
        let text = log(LogLevel::Info, LogFormat::Json, true, || {
            tracing::warn!(count = 3, ok = true, path = "a\"b", "slow {}\n", "disk");
        });
        let line: Map<String, Value> = serde_json::from_str(&text).unwrap();
        assert_eq!(line["level"], "warn");
        assert_eq!(line["msg"], "slow disk\n");
        assert_eq!(
            (&line["count"], &line["ok"]),
            (&Value::from(3), &Value::from(true))
        );
        assert_eq!(line["path"], "a\"b");
        assert!(line["caller"].as_str().unwrap().contains("logging.rs:"));
        let time = line["ts"].as_str().unwrap();
        assert!(time.ends_with('Z') && time.len() == "2026-01-02T03:04:05.000006Z".len());
        assert!(text.starts_with(r#"{"level":"warn","ts":""#) && text.ends_with("}\n"));
    }

    #[test]
    fn console_format_has_colours_only_on_a_terminal() {
        let line = |colours| {
            log(LogLevel::Info, LogFormat::Console, colours, || {
                tracing::info!(port = 1, "up")
            })
        };
        assert!(line(true).contains('\u{1b}'));
        assert!(!line(false).contains('\u{1b}'));
        assert!(line(false).contains("INFO") && line(false).ends_with("up port=1\n"));
    }

    #[test]
    fn logs_messages_from_the_minimum_level() {
        let lines = |level| {
            log(level, LogFormat::Console, false, || {
                tracing::debug!("d");
                tracing::info!("i");
                tracing::warn!("w");
                tracing::error!("e");
            })
            .lines()
            .count()
        };
        let all = [
            LogLevel::Debug,
            LogLevel::Info,
            LogLevel::Warn,
            LogLevel::Error,
        ];
        assert_eq!(all.map(lines), [4, 3, 2, 1]);
        assert_eq!([LogLevel::Panic, LogLevel::Fatal].map(lines), [1, 1]);
    }

    #[test]
    fn library_messages_need_a_higher_level() {
        let text = log(LogLevel::Info, LogFormat::Console, false, || {
            tracing::info!(target: "h2", "frame");
            tracing::warn!(target: "h2", "reset");
        });
        assert!(!text.contains("frame") && text.contains("reset"));
    }
}
