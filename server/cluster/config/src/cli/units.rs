//! Sizes and times, for all flags and subcommands. A plain number keeps the meaning that it has in etcd.

use std::time::{Duration, SystemTime};

use bytesize::ByteSize;
use chrono::DateTime;

use super::{GoDuration, go};

const SIZE_FORMS: &str = "not a size such as 1000000, 500MB or 2GiB";
const OUT_OF_RANGE: &str = "the number is out of range";

/// Parses a size in bytes. Its unit may be decimal, as in `500MB`, or binary, as in `2GiB`.
///
/// # Errors
/// The text is no size, or the size does not fit the type.
pub fn size<T: TryFrom<u64>>(text: &str) -> Result<T, &'static str> {
    let bytes = text.parse::<ByteSize>().map_err(|_| SIZE_FORMS)?.as_u64();
    // The library turns every larger size into the maximum.
    let is_cut = bytes == u64::MAX && text.parse::<u64>().is_err();
    let fitting = T::try_from(bytes).ok().filter(|_| !is_cut);
    fitting.ok_or(OUT_OF_RANGE)
}

/// Like [`size`], for a flag of etcd. Without a unit, the number is read as Go reads it.
pub(super) fn size_of_etcd<T: TryFrom<u64> + TryFrom<i128>>(text: &str) -> Result<T, String> {
    go::integer(text).or_else(|error| match has_unit(text) {
        true => size(text).map_err(str::to_owned),
        false => Err(format!("{error}; a size such as 2GiB works, too")),
    })
}

/// Parses a duration. A number without a unit is in milliseconds.
pub(super) fn milliseconds(text: &str) -> Result<u64, String> {
    count(text, Duration::from_millis(1), "milliseconds")
}

/// Parses a duration. A number without a unit is in seconds.
pub(super) fn seconds(text: &str) -> Result<u64, String> {
    count(text, Duration::from_secs(1), "seconds")
}

fn count(text: &str, unit: Duration, name: &str) -> Result<u64, String> {
    go::integer(text).or_else(|error| {
        let parsed = text.parse().ok().filter(|_| !text.starts_with('-'));
        let GoDuration(time) =
            parsed.ok_or(format!("{error}; a duration such as 5s works, too"))?;
        let (time, unit) = (time.as_nanos(), unit.as_nanos());
        let whole = u64::try_from(time / unit).ok().filter(|_| time % unit == 0);
        whole.ok_or(format!("give a whole number of {name}"))
    })
}

fn has_unit(text: &str) -> bool {
    text.ends_with(char::is_alphabetic)
}

/// Parses a time that means the same on every machine and on every day, because it has a date and a zone.
pub fn absolute_time(text: &str) -> Option<SystemTime> {
    let zoned = DateTime::parse_from_rfc3339(text)
        .or_else(|_| DateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f %z"));
    let zoned = zoned.ok().filter(|it| it.timestamp() >= 0);
    humantime::parse_rfc3339(text)
        .ok()
        .or(zoned.map(Into::into))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_decimal_or_binary_units() {
        let sizes = ["0700", "2 kB", "1.5KiB", "1Gi"].map(size::<u64>);
        assert_eq!(sizes, [700, 2_000, 1_536, 1 << 30].map(Ok));
        for wrong in ["", "-1", "GiB", "1,5GB", "1GBs", "99999PiB"] {
            assert!(size::<u64>(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn plain_numbers_in_the_flags_of_etcd_keep_their_meaning() {
        let sizes = ["0700", "0x1B", "-1", "8GiB"].map(size_of_etcd::<i64>);
        assert_eq!(sizes, [448, 27, -1, 8 << 30].map(Ok));
        assert!(size_of_etcd::<i64>("1.5").is_err());
        assert_eq!(["2000", "2s"].map(milliseconds), [2000, 2000].map(Ok));
        assert_eq!(seconds("5m"), Ok(300));
        assert!(seconds("500ms").is_err() && seconds("-5s").is_err());
    }

    #[test]
    fn an_absolute_time_has_a_date_and_a_zone() {
        let utc = absolute_time("2026-01-31T13:05:00Z");
        assert!(utc.is_some());
        assert_eq!(absolute_time("2026-01-31T14:05:00+01:00"), utc);
        assert_eq!(absolute_time("2026-01-31 14:05:00.000 +0100"), utc);
        for relative in ["14:05", "10m", "2026-01-31T14:05:00"] {
            assert_eq!(absolute_time(relative), None, "{relative}");
        }
    }
}
