use serde_json::{Value, json};

use super::*;

/// A file on a disk with room for `room` further bytes.
#[derive(Default)]
struct SmallFile {
    content: Vec<u8>,
    room: usize,
}

impl Write for SmallFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = bytes.len().min(self.room);
        self.content.extend(&bytes[..written]);
        self.room -= written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn refusal(key: &[u8]) -> Line<'_> {
    let call = Call {
        method: "KV/Put",
        keys: vec![key],
        ..Call::default()
    };
    Line::call(1500, Event::Refusal, call, 7)
}

#[test]
fn lines_are_counted_if_the_queue_or_the_disk_is_full() {
    let mut line = Vec::new();
    refusal(b"a").encode(&mut line);
    let log = AuditLog(Arc::new(Shared {
        queue: Mutex::default(),
        bytes_max: 3 * line.len(),
        closing: Signal::new(),
        closed: Signal::new(),
    }));
    let mut writer = Writer {
        log: log.clone(),
        file: SmallFile::default(),
        reported: 0,
        is_failing: false,
        is_line_open: false,
    };
    (0..5).for_each(|_| log.record(&refusal(b"a")));
    writer.file.room = line.len() + 5;
    writer.write_queue();
    assert_eq!(log.dropped(), 4);

    writer.file.room = usize::MAX;
    log.record(&refusal(b"b"));
    writer.write_queue();
    let lines = writer.file.content.split(|it| *it == b'\n');
    let lines: Vec<Value> = lines.flat_map(serde_json::from_slice).collect();
    let told: Vec<_> = lines.iter().map(|it| [&it["keys"], &it["count"]]).collect();
    assert_eq!(
        json!(told),
        json!([[["a"], null], [["b"], null], [null, 4]])
    );
}

#[test]
fn a_key_stays_text_and_is_cut() {
    let mut line = Vec::new();
    refusal(b"\"\n\xff").encode(&mut line);
    let expected = r#"{"time":"1970-01-01T00:00:01.500Z","event":"refusal","call":"KV/Put","revision":7,"keys":["\"\\x0a\\xff"]}"#;
    assert_eq!(String::from_utf8_lossy(&line).trim_end(), expected);
    refusal(&[b'a'; 1 << 20]).encode(&mut line);
    assert!(line.len() < 5000);
}
