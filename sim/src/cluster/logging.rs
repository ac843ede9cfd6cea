//! Records the warnings and errors that members log, for the `logs` oracle.

use std::{
    collections::BTreeMap,
    fmt::{Debug, Write as _},
    sync::{Mutex, OnceLock},
};

use madsim::task::NodeId;
use tracing::{
    Event, Level, Metadata, Subscriber,
    field::{Field, Visit},
    level_filters::LevelFilter,
    subscriber::set_global_default,
};
use tracing_subscriber::{
    Layer,
    filter::{FilterFn, Targets},
    layer::{Context, SubscriberExt as _},
    registry,
};

use crate::{
    history::{Severity, Told, What},
    recorder::Recorder,
};

/// Environment variable that enables printing of members' log messages.
const PRINT: &str = "RUST_LOG";

/// The member of each simulated node. Messages of other nodes are not recorded.
static MEMBERS: Mutex<BTreeMap<NodeId, u64>> = Mutex::new(BTreeMap::new());

/// The recorder of the current run. A process executes only one run.
static RECORDER: OnceLock<Recorder> = OnceLock::new();

/// Starts recording log messages. With `RUST_LOG=info`, they are also printed.
pub fn start(recorder: &Recorder) {
    if RECORDER.set(recorder.clone()).is_err() {
        return;
    }
    let filter = FilterFn::new(is_recorded).with_max_level_hint(LevelFilter::WARN);
    let printed = std::env::var(PRINT).ok();
    let printed = printed.and_then(|filter| filter.parse::<Targets>().ok());
    // If a global subscriber exists already, for example in a test, messages are not recorded.
    let _ = match printed {
        // With the filter above all layers, no spans are made. They would cost a twentieth of a run.
        None => set_global_default(registry().with(Lines).with(filter)),
        Some(printed) => {
            let print = tracing_subscriber::fmt::layer().with_filter(printed);
            set_global_default(registry().with(Lines.with_filter(filter)).with(print))
        }
    };
}

/// Registers the node of a member.
pub(super) fn name(node: NodeId, member: u64) {
    let mut members = MEMBERS.lock().expect("lock is not poisoned");
    members.insert(node, member);
}

/// The member whose node executes the current task, if any.
pub(super) fn running_member() -> Option<u64> {
    let members = MEMBERS.lock().expect("lock is not poisoned");
    members.get(&madsim::plugin::node()).copied()
}

/// Whether the message comes from the product itself. Like the product's own filter, this excludes
/// the Raft library.
fn is_recorded(metadata: &Metadata<'_>) -> bool {
    let others = [quorate_replication::raft::LOG_TARGET, "madsim"];
    metadata.is_event()
        && *metadata.level() <= Level::WARN
        && !others
            .iter()
            .any(|other| metadata.target().starts_with(other))
}

struct Lines;

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        // While a panic unwinds, destructors run outside of any node.
        if std::thread::panicking() {
            return;
        }
        let (Some(member), Some(recorder)) = (running_member(), RECORDER.get()) else {
            return;
        };
        let mut text = Text::default();
        event.record(&mut text);
        let severity = match *event.metadata().level() {
            Level::ERROR => Severity::Error,
            _ => Severity::Warning,
        };
        if text.code.as_deref() == Some("old-log-damaged") {
            recorder.of_member(member).drops_old_log(member);
        }
        recorder.of_member(member).push(What::Told {
            member,
            told: Told::Logs {
                severity,
                code: text
                    .code
                    .unwrap_or_else(|| event.metadata().target().into()),
                text: text.message + &text.fields,
            },
        });
    }
}

/// The message and its other fields.
#[derive(Default)]
struct Text {
    code: Option<String>,
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "code" => self.code = Some(value.to_owned()),
            _ => self.record_debug(field, &value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a String cannot fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}
