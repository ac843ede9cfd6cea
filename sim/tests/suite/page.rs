//! Pages of runs, opened by a browser where there is one.

use std::{
    env, fs,
    io::{self, Write as _},
    process::Command,
};

use quorate_sim::{
    history::History,
    oracles,
    report::{About, page},
};

/// Browsers that know `--headless` and `--dump-dom`.
const BROWSERS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// The document after the page's script has run.
fn document(browser: &str, name: &str, history: &History, address: &str) -> String {
    let place = env::temp_dir().join(format!("quorate-page-{}-{name}", std::process::id()));
    fs::create_dir_all(&place).expect("a directory for temporary files");
    let file = place.join("run.html");
    let about = About {
        title: name.into(),
        ..About::default()
    };
    fs::write(&file, page(&about, history)).expect("room for a page");
    // A browser that takes longer than two minutes is taken for broken.
    let output = Command::new("timeout")
        .args([
            "120",
            browser,
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
        ])
        .args(["--window-size=1400,900", "--virtual-time-budget=5000"])
        .arg(format!(
            "--user-data-dir={}",
            place.join("profile").display()
        ))
        .arg("--dump-dom")
        .arg(format!("file://{}{address}", file.display()))
        .output()
        .expect("the browser starts");
    let _ = fs::remove_dir_all(&place);
    String::from_utf8(output.stdout).expect("a document in UTF-8")
}

/// What the script says of itself in an attribute of its status.
fn status(document: &str, name: &str) -> u64 {
    let (_, behind) = document
        .split_once("id=\"status\"")
        .unwrap_or_else(|| panic!("no status in {document:.500}"));
    let (attributes, _) = behind.split_once('>').expect("an element");
    let value = attributes.split_once(&format!("data-{name}=\""));
    let number = value.and_then(|(_, value)| value.split_once('"')?.0.parse().ok());
    number.unwrap_or_else(|| panic!("no data-{name} in {attributes}"))
}

/// A history of `count` operations, with messages, a lease and a watch.
fn long(count: u64) -> History {
    let mut text = String::from("0 n1 leads term=1\n0 watch1 c9 n2 open k\n0 watch1 created @1\n");
    for number in 1..=count {
        let (client, revision) = (number % 5 + 1, number + 1);
        let kv = format!("k=v{number}@{revision}/2/{number}/0");
        let mut records = format!(
            "op{number} c{client} n1 put k v{number}
message{number} n1 to n2 append term=1 after={number}
log {number} term=1 @{revision} put {kv}
n1 applied {number} term=1 @{revision} hash={number}
watch1 events @{revision} put {kv}
op{number} ok @{revision} put"
        );
        if !number.is_multiple_of(50) {
            records += &format!("\nmessage{number} arrived");
        }
        for (part, record) in records.lines().enumerate() {
            text += &format!("{}.{:03}{part} {record}\n", number / 1000, number % 1000);
        }
    }
    text.parse().expect("a history")
}

#[test]
fn a_browser_draws_the_pages_without_an_error() {
    let small: History = include_str!("../../reports/two-leaders.txt")
        .parse()
        .unwrap();
    assert_eq!(oracles::judge(&long(100)), []);
    let exists = |name: &&&str| Command::new(name).arg("--version").output().is_ok();
    let Some(browser) = BROWSERS.iter().find(exists) else {
        // Not `println!`: the test harness hides its output, and `ci/test` must see this line.
        let _ = io::stderr().write_all(b"\nskipped: the page of a report: no Chromium\n");
        return;
    };
    let shown = document(browser, "small", &small, "");
    assert_eq!(status(&shown, "errors"), 0);
    assert_eq!(status(&shown, "records"), small.records().len() as u64);
    assert!(status(&shown, "drawn") >= 12, "everything is drawn");
    assert!(shown.contains("oracles reject this run") || shown.contains("oracle rejects"));
    assert!(shown.contains("class=\"violation\""));
    assert!(!shown.contains("<script>alert"), "data are text");

    // Found and selected: the trace around the record is on the page.
    let shown = document(browser, "found", &small, "#search=k1&record=14");
    assert_eq!(status(&shown, "errors"), 0);
    assert!(shown.contains("<span>n2 leads term=1</span>"), "the trace");
    assert!(shown.contains("records</output>"), "the finds are counted");

    let long = long(15_000);
    let shown = document(browser, "long", &long, "");
    assert_eq!(status(&shown, "errors"), 0);
    assert_eq!(status(&shown, "records"), long.records().len() as u64);
    let drawn = status(&shown, "drawn");
    assert!((100..10_000).contains(&drawn), "counts, not marks");
    assert!(shown.contains("oracles accept this run"), "{shown:.2000}");
    let shown = document(browser, "near", &long, "#from=7.0&to=7.02");
    assert_eq!(status(&shown, "errors"), 0);
    assert!((60..400).contains(&status(&shown, "drawn")), "single marks");
}
