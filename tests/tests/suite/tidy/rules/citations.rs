//! References to sections of the pages in `docs/etcd` must name the whole path of the page, and a
//! section that exists.

use super::{Report, Tree};

/// The directory of the pages.
const PAGES: &str = "docs/etcd/";

/// Words between several sections of one page: "§5.4 to §5.6 and §8".
const BETWEEN_SECTIONS: &[&str] = &["and", "or", "to"];

pub(super) fn missing_sections(tree: &Tree, report: Report<'_>) {
    let has_references = |text: &str| text.contains('§') || text.contains(".md");
    for (path, text) in tree.texts.iter().filter(|(_, text)| has_references(text)) {
        // A page refers to its own sections without a name.
        let own_page = path.starts_with(PAGES).then(|| path.clone());
        let mut page = own_page.clone();
        for (line, word) in words(text) {
            if word.ends_with(".md") {
                page = page_of(tree, path, word);
                if page.is_none() && !path.ends_with(".md") && is_page(tree, word) {
                    report(path, line, format!("{word}: write {PAGES}{word}"));
                } else {
                    page.get_or_insert_with(|| word.to_owned());
                }
            } else if let Some(section) = word.strip_prefix('§') {
                if let Some(page) = &page
                    && !has_section(tree, page, section)
                {
                    report(path, line, format!("{page} has no §{section}"));
                }
            } else if !BETWEEN_SECTIONS.contains(&word) {
                page.clone_from(&own_page);
            }
        }
    }
}

/// The words of a text with their lines, without punctuation and the marks of comments. A reference
/// can therefore continue on the next line of a comment.
fn words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let is_in_word = |c: char| c.is_alphanumeric() || "/._-§".contains(c);
    (1..).zip(text.lines()).flat_map(move |(number, line)| {
        line.split(move |c| !is_in_word(c))
            .map(|word| word.trim_end_matches('.'))
            .filter(|word| word.contains(char::is_alphanumeric))
            .map(move |word| (number, word))
    })
}

/// The page that a file refers to. Only the pages themselves may omit the directory.
fn page_of(tree: &Tree, file: &str, word: &str) -> Option<String> {
    let name = word.trim_start_matches("../");
    let page = format!("{PAGES}{}", name.rsplit('/').next()?);
    let is_complete = name.contains('/') || file.starts_with(PAGES);
    (is_complete && page.ends_with(name) && tree.exists(&page)).then_some(page)
}

/// Whether this is the name of a page. Every directory can have a README.
fn is_page(tree: &Tree, name: &str) -> bool {
    name != "README.md" && tree.exists(&format!("{PAGES}{name}"))
}

/// Whether a page has a heading like `### 5.2 Range`.
fn has_section(tree: &Tree, page: &str, section: &str) -> bool {
    let lines = tree.text(page).lines();
    lines
        .filter(|line| line.starts_with('#'))
        .filter_map(|heading| heading.split_whitespace().nth(1))
        .any(|number| number.trim_end_matches('.') == section)
}
