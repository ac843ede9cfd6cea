//! `--auto-compaction-mode` and `--auto-compaction-retention`.

use std::time::Duration;

use crate::cli::{CompactionMode, GoDuration};

/// Which revisions are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Those of this time.
    Time(Duration),
    /// This number of revisions.
    Revisions(i64),
}

/// The retention does not fit the mode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid value {0:?} for --auto-compaction-retention; use hours or a duration such as 30m, and \
     a number of revisions with --auto-compaction-mode=revision"
)]
pub struct RetentionError(String);

/// Returns `None` for 0, which disables automatic compaction.
pub(super) fn retention(
    mode: CompactionMode,
    text: &str,
) -> Result<Option<Retention>, RetentionError> {
    let invalid = || RetentionError(text.to_owned());
    let number = match text {
        "" => Some(0),
        _ => text.parse::<u32>().ok(),
    };
    let retention = match (mode, number) {
        (_, Some(0)) => return Ok(None),
        (CompactionMode::Revision, Some(count)) => Retention::Revisions(count.into()),
        (CompactionMode::Revision, None) => return Err(invalid()),
        (CompactionMode::Periodic, Some(hours)) => {
            Retention::Time(Duration::from_secs(3600) * hours)
        }
        (CompactionMode::Periodic, None) => {
            let duration = text.parse::<GoDuration>().map_err(|_| invalid())?;
            Retention::Time(duration.0)
        }
    };
    Ok(Some(retention).filter(|retention| *retention != Retention::Time(Duration::ZERO)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_hours_or_revisions() {
        let periodic = |text| retention(CompactionMode::Periodic, text);
        let revision = |text| retention(CompactionMode::Revision, text);
        let time = |seconds| Ok(Some(Retention::Time(Duration::from_secs(seconds))));
        assert_eq!(periodic("0"), Ok(None));
        assert_eq!(periodic("0s"), Ok(None));
        assert_eq!(periodic(""), Ok(None));
        assert_eq!(periodic("2"), time(7200));
        assert_eq!(periodic("1h30m"), time(5400));
        assert_eq!(revision("1000"), Ok(Some(Retention::Revisions(1000))));
        assert_eq!(revision("0"), Ok(None));
        for invalid in [periodic("x"), revision("1h"), revision("-1")] {
            assert!(invalid.is_err());
        }
    }
}
