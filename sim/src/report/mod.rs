//! Reports of runs: single HTML files that need only a browser.
//!
//! [`page`] combines the data of a history with the script and the style of the page. The data are
//! arrays of numbers ([`Data`]), which the script in `page/` draws.

mod bands;
mod data;
mod keys;
mod nodes;
mod rows;

pub use data::Data;

use crate::history::History;

/// Information about a run that is not in its history.
#[derive(Clone, Debug, Default)]
pub struct About {
    /// What was run: `seed 7`, or the name of a plan or a trace.
    pub title: String,
    /// The seed, if it is known.
    pub seed: Option<u64>,
    /// The commit on which the run took place, if it is known.
    pub commit: Option<String>,
    /// The command that repeats the run, or its verdict.
    pub command: String,
    /// The message of the panic that ended the run, if there was one.
    pub panic: Option<String>,
}

const TEMPLATE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");

/// In this order, since each part uses definitions of the previous ones.
const SCRIPTS: [&str; 7] = [
    include_str!("page/model.js"),
    include_str!("page/view.js"),
    include_str!("page/paint.js"),
    include_str!("page/marks.js"),
    include_str!("page/nodes.js"),
    include_str!("page/panel.js"),
    include_str!("page/controls.js"),
];

/// Returns the page of `history`, and runs the oracles.
pub fn page(about: &About, history: &History) -> String {
    let data = Data::of(about, history);
    let json = serde_json::to_string(&data).expect("numbers and strings are always JSON");
    // An HTML parser must not find the end of the script element or a comment in the data. These are
    // inserted last, since they may contain the other placeholders.
    let page = TEMPLATE.replace("{{style}}", STYLE);
    let page = page.replace("{{script}}", &SCRIPTS.join("\n"));
    page.replace("{{data}}", &json.replace('<', "\\u003c"))
}

#[cfg(test)]
mod tests;
