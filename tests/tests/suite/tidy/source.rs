//! Finds names, functions and modules in a Rust file, and the lines that belong to tests.

use proc_macro2::{Delimiter, Group, LexError, Spacing, TokenStream, TokenTree};

/// What the rules need to know about a Rust file.
pub(super) struct Source {
    /// The names in code that does not belong to tests, in the order of the text.
    pub names: Vec<Name>,
    /// The functions that have a body and do not belong to tests.
    pub functions: Vec<Function>,
    /// The modules that are declared here and are files of their own.
    pub modules: Vec<String>,
    /// Number of lines that do not belong to tests.
    pub lines: usize,
}

/// A word or a path, such as `tokio::sync::watch`. The name of a macro ends with `!`.
pub(super) struct Name {
    pub text: String,
    pub line: usize,
}

pub(super) struct Function {
    pub name: String,
    /// Line number of `fn`.
    pub line: usize,
    /// Number of lines, without those of a flat match at its end.
    pub lines: usize,
}

impl Name {
    /// Whether `part` occurs in this path: `sync::watch` occurs in `tokio::sync::watch::Sender`.
    pub(super) fn has(&self, part: &str) -> bool {
        // Most names do not contain the text at all.
        self.text.contains(part) && format!("::{}::", self.text).contains(&format!("::{part}::"))
    }
}

impl Source {
    pub(super) fn new(path: &str, text: &str) -> Self {
        let code: TokenStream = text.parse().unwrap_or_else(|error: LexError| {
            panic!("{path}:{}: {error}", error.span().start().line)
        });
        let mut is_test = vec![is_test_file(path); text.lines().count()];
        let mut source = Self {
            names: names(code.clone(), ""),
            functions: Vec::new(),
            modules: Vec::new(),
            lines: 0,
        };
        source.add_items(code, &mut is_test);
        source.names.retain(|name| !is_test[name.line - 1]);
        source
            .functions
            .retain(|function| !is_test[function.line - 1]);
        source.lines = is_test.iter().filter(|is_test| !**is_test).count();
        source
    }

    /// Adds functions and modules, and sets `is_test` for the lines under `#[cfg(test)]`.
    fn add_items(&mut self, code: TokenStream, is_test: &mut [bool]) {
        let tokens: Vec<TokenTree> = code.into_iter().collect();
        for at in 0..tokens.len() {
            match &tokens[at..] {
                [TokenTree::Group(group), ..] => self.add_items(group.stream(), is_test),
                [
                    TokenTree::Punct(hash),
                    TokenTree::Group(attribute),
                    item @ ..,
                ] if hash.as_char() == '#' && is_cfg_test(attribute) => {
                    if let Some(end) = end_of_item(item) {
                        is_test[first_line(&tokens[at]) - 1..last_line(end)].fill(true);
                    }
                }
                [
                    TokenTree::Ident(keyword),
                    TokenTree::Ident(name),
                    TokenTree::Punct(_),
                    ..,
                ] if keyword == "mod" => self.modules.push(name.to_string()),
                [TokenTree::Ident(keyword), TokenTree::Ident(name), rest @ ..]
                    if keyword == "fn" =>
                {
                    if let Some(body @ TokenTree::Group(group)) = end_of_item(rest) {
                        let line = first_line(&tokens[at]);
                        self.functions.push(Function {
                            name: name.to_string(),
                            line,
                            lines: last_line(body) - line + 1 - flat_match_lines(group),
                        });
                    }
                }
                _ => {}
            }
        }
    }
}

/// Returns the number of lines inside the `match` with which a function ends, if each arm has at most one statement. Such a match is
/// a table, and if it were split, the compiler could not check that it is complete.
fn flat_match_lines(body: &Group) -> usize {
    let tokens: Vec<TokenTree> = body.stream().into_iter().collect();
    let is_semicolon = |it: &TokenTree| matches!(it, TokenTree::Punct(it) if it.as_char() == ';');
    let is_short = |part: TokenTree| match part {
        TokenTree::Group(block) => block.stream().into_iter().filter(is_semicolon).count() <= 1,
        _ => true,
    };
    match tokens.rsplit(is_semicolon).next() {
        Some([TokenTree::Ident(keyword), .., last @ TokenTree::Group(arms)])
            if keyword == "match" && arms.stream().into_iter().all(is_short) =>
        {
            last_line(last) - first_line(last)
        }
        _ => 0,
    }
}

/// Returns the names in the code, each after `prefix`: in `use a::{b, c}`, the code in braces has the
/// prefix `a::`.
fn names(code: TokenStream, prefix: &str) -> Vec<Name> {
    let mut names: Vec<Name> = Vec::new();
    // Number of colons after the last name, or `None` if the name has ended.
    let mut colons = None;
    for token in code {
        colons = match (token, colons, names.last_mut()) {
            (TokenTree::Punct(punct), Some(count), _) if punct.as_char() == ':' => Some(count + 1),
            (TokenTree::Punct(punct), Some(0), Some(name))
                if punct.as_char() == '!' && punct.spacing() == Spacing::Alone =>
            {
                name.text.push('!');
                None
            }
            // The alias in `use a::{b as c}` has no prefix. It continues the name: `a::b::c`.
            (TokenTree::Ident(word), Some(0), _) if word == "as" => Some(2),
            (TokenTree::Ident(word), Some(2), Some(name)) => {
                name.text.push_str(&format!("::{word}"));
                Some(0)
            }
            (TokenTree::Ident(word), ..) => {
                names.push(Name {
                    text: format!("{prefix}{word}"),
                    line: word.span().start().line,
                });
                Some(0)
            }
            (TokenTree::Group(group), Some(2), Some(name)) => {
                let prefix = format!("{}::", name.text);
                names.pop();
                names.extend(self::names(group.stream(), &prefix));
                None
            }
            (TokenTree::Group(group), ..) => {
                names.extend(self::names(group.stream(), ""));
                None
            }
            _ => None,
        };
    }
    names
}

/// Whether a file is `tests.rs` or is below a directory `tests` or `benches`. `tests/src` is library
/// code.
fn is_test_file(path: &str) -> bool {
    let below = path.strip_prefix("tests/src/").unwrap_or(path);
    below
        .split('/')
        .any(|part| matches!(part, "tests" | "tests.rs" | "benches"))
}

/// Whether an attribute is `cfg(…)` and requires `test`.
fn is_cfg_test(attribute: &Group) -> bool {
    let words = names(attribute.stream(), "");
    let mut pairs = words.windows(2);
    words.first().is_some_and(|word| word.text == "cfg")
        && pairs.any(|pair| pair[0].text != "not" && pair[1].text == "test")
}

/// Returns the last token of the item that starts here: its body or a semicolon.
fn end_of_item(tokens: &[TokenTree]) -> Option<&TokenTree> {
    tokens.iter().find(|token| match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        TokenTree::Punct(punct) => punct.as_char() == ';',
        _ => false,
    })
}

fn first_line(token: &TokenTree) -> usize {
    token.span().start().line
}

fn last_line(token: &TokenTree) -> usize {
    token.span().end().line
}
