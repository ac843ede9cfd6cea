//! The file of a member's audit log.

use std::io::{self, Write};

use serde_json::Value;

use crate::{history::Told, recorder::Recorder};

/// Records what each write says about changes of keys.
pub(super) struct AuditFile {
    pub(super) member: u64,
    pub(super) recorder: Recorder,
}

impl Write for AuditFile {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        let lines = serde_json::Deserializer::from_slice(text).into_iter();
        let lines: Vec<Value> = lines.map(|it| it.expect("whole lines of JSON")).collect();
        let of = |event| lines.iter().filter(move |it| it["event"] == event);
        let told = Told::Audits {
            dropped: of("dropped").flat_map(|it| it["count"].as_u64()).sum(),
            revisions: (of("change").flat_map(|it| it["revision"].as_i64())).collect(),
        };
        self.recorder.told(self.member, told);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
