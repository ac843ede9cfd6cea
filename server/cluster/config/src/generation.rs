//! The value of `--generation`.

use std::{collections::BTreeMap, fmt::Display, path::PathBuf, str::FromStr, time::SystemTime};

use quorate_backup::Selection;
use quorate_founding::generation::Generation;

use crate::cli::units::absolute_time;

/// Revisions grow with the number. Up to this one, they have at most 14 digits, which clients in Lua print exactly.
const NUMBER_MAX: u32 = 999;

const FORMS: &str = "write N, `N empty`, `N survivor=MEMBER [of=GENERATION] [accept-loss]`, `N snapshot=FILE`, or \
                     `N backup` with any of from=LOCATION, of=GENERATION, id=BACKUP, and time=TIME or revision=REVISION";

/// A generation, and what it begins with.
#[derive(Clone, Debug)]
pub struct GenerationConfig {
    /// As members compare it.
    pub generation: Generation,
    /// The first generation has none.
    pub source: Option<GenerationSource>,
    /// Whether a survivor goes on although other members may have later writes. This is no part of the generation, so
    /// it can be added after that has begun.
    pub accepts_loss: bool,
}

/// The first data of a generation.
#[derive(Clone, Debug)]
pub enum GenerationSource {
    /// No keys.
    Empty,
    /// The data of a member.
    Survivor {
        /// Its name.
        name: String,
        /// The generation of that data; by default, its newest one.
        of: Option<u32>,
    },
    /// A snapshot file.
    Snapshot(PathBuf),
    /// A backup.
    Backup {
        /// By default, `--backup-to`.
        location: Option<String>,
        /// The generation that wrote it; by default, the newest one with backups.
        of: Option<u32>,
        /// Which of its backups.
        selection: Selection,
    },
}

type Words<'a> = BTreeMap<&'a str, &'a str>;

fn take<T, E: Display>(
    words: &mut Words<'_>,
    key: &str,
    parse: fn(&str) -> Result<T, E>,
) -> Result<Option<T>, String> {
    let parsed = words.remove(key).map(parse).transpose();
    parsed.map_err(|error| format!("{key}: {error}"))
}

fn time(text: &str) -> Result<SystemTime, &'static str> {
    absolute_time(text).ok_or(
        "give a date and a zone, as in 2026-01-31T10:15:00Z, because each member reads this value again at each start",
    )
}

fn source(is_backup: bool, settings: &[&str]) -> Result<GenerationSource, String> {
    let pairs = settings.iter().filter_map(|it| it.split_once('='));
    let words: &mut Words<'_> = &mut pairs.filter(|it| !it.1.is_empty()).collect();
    if words.len() < settings.len() || words.contains_key("time") && words.contains_key("revision")
    {
        return Err(FORMS.to_owned());
    }
    let source = if is_backup {
        let positive = |it: &str| {
            it.parse()
                .ok()
                .filter(|it| *it > 0)
                .ok_or("give a positive number")
        };
        GenerationSource::Backup {
            location: take(words, "from", str::parse)?,
            of: take(words, "of", str::parse)?,
            selection: Selection {
                id: take(words, "id", str::parse)?,
                time: take(words, "time", time)?,
                revision: take(words, "revision", positive)?,
            },
        }
    } else if let Some(name) = take(words, "survivor", str::parse)? {
        let of = take(words, "of", str::parse)?;
        GenerationSource::Survivor { name, of }
    } else {
        GenerationSource::Snapshot(words.remove("snapshot").ok_or(FORMS)?.into())
    };
    words.is_empty().then_some(source).ok_or(FORMS.to_owned())
}

impl FromStr for GenerationConfig {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let (number, words) = words.split_first().ok_or(FORMS)?;
        let number = number
            .parse()
            .ok()
            .filter(|it| (1..=NUMBER_MAX).contains(it));
        let number = number.ok_or(format!("begin with a number from 1 to {NUMBER_MAX}"))?;
        let (words, accepts_loss) = match words {
            [survivor @ .., "accept-loss"] => (survivor, true),
            all => (all, false),
        };
        let source = match words {
            [] => None,
            _ if number == 1 => {
                return Err("generation 1 has no source; use the number 2".to_owned());
            }
            ["empty"] => Some(GenerationSource::Empty),
            ["backup", settings @ ..] => Some(source(true, settings)?),
            settings => Some(source(false, settings)?),
        };
        if accepts_loss && !matches!(source, Some(GenerationSource::Survivor { .. })) {
            return Err(FORMS.to_owned());
        }
        let generation = Generation {
            number,
            source: words.join(" "),
        };
        Ok(Self {
            generation,
            source,
            accepts_loss,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_word_is_ignored() {
        for text in [
            "1",
            "2",
            "2 empty",
            "3 survivor=a",
            "3 survivor=a of=1",
            "3 snapshot=/a=b",
            "4 backup time=2026-01-31T11:15:00+01:00",
            "4 backup of=2 id=7.1 time=2026-01-31T10:15:00Z",
        ] {
            assert_eq!(
                text.parse::<GenerationConfig>()
                    .unwrap()
                    .generation
                    .to_string(),
                text
            );
        }
        for text in [
            "",
            "0",
            "1000",
            "1 backup",
            "2 empty x",
            "2 survivor=",
            "2 of=1",
            "2 accept-loss",
            "2 backup accept-loss",
            "2 snapshot=a of=1",
            "2 backup x",
            "2 backup x=1",
            "2 backup time=",
            "2 backup time=14:05",
            "2 backup time=10m",
            "2 backup id=1 id=2",
            "2 backup revision=0",
            "2 backup revision=1 time=2026-01-31T10:15:00Z",
        ] {
            assert!(text.parse::<GenerationConfig>().is_err(), "{text}");
        }
    }
}
