//! Points in the history, as users type them.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, Local, MappedLocalTime, NaiveDate, NaiveTime, TimeZone, Utc};
use quorate_config::cli::{GoDuration, units::absolute_time};
use quorate_runtime::clock;

const TIMES: [&str; 2] = ["%H:%M", "%H:%M:%S%.f"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Revision(i64),
    Time {
        /// Since 1970.
        time_ms: u64,
    },
}

impl Moment {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let now = local(clock::wall_ms()).ok_or("the clock of this machine is wrong")?;
        Self::parse_at(text.trim(), now).map_err(|reason| format!("{text:?} {reason}"))
    }

    fn parse_at<Zone: TimeZone>(text: &str, now: DateTime<Zone>) -> Result<Self, &'static str> {
        if let Ok(revision) = text.parse::<i64>() {
            return match revision > 0 {
                true => Ok(Self::Revision(revision)),
                false => Err("is no revision; the first one is 1"),
            };
        }
        let now_ms = now.timestamp_millis();
        let time_ms = match (absolute_time(text), age(text)) {
            (Some(time), _) => DateTime::<Utc>::from(time).timestamp_millis(),
            (_, Some(age)) => {
                now_ms.saturating_sub_unsigned(age.as_millis().try_into().unwrap_or(u64::MAX))
            }
            _ => in_zone(text, &now)?.timestamp_millis(),
        };
        match u64::try_from(time_ms) {
            Ok(_) if time_ms > now_ms => {
                Err("is in the future; for another day, write its date, as in \"2026-01-31 14:05\"")
            }
            Ok(time_ms) => Ok(Self::Time { time_ms }),
            Err(_) => Err("is before 1970"),
        }
    }
}

/// Parses the value of a flag that takes a time, but no revision. An absolute time may be in the future.
pub(crate) fn time(text: &str) -> Result<SystemTime, String> {
    if let Some(time) = absolute_time(text) {
        return Ok(time);
    }
    match Moment::parse(text)? {
        Moment::Time { time_ms } => Ok(system_time(time_ms)),
        Moment::Revision(_) => {
            Err("a time needs a colon, as in 14:05; for a revision, use --revision".to_owned())
        }
    }
}

pub(crate) fn system_time(time_ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(time_ms)
}

/// Returns a time in the zone of this machine.
pub(crate) fn local(time_ms: u64) -> Option<DateTime<Local>> {
    Local
        .timestamp_millis_opt(time_ms.try_into().ok()?)
        .single()
}

fn age(text: &str) -> Option<Duration> {
    let text = text.strip_suffix(" ago").unwrap_or(text);
    // A negative duration would count as zero.
    let parsed = text.parse().ok().filter(|_| !text.starts_with('-'));
    parsed.map(|GoDuration(age)| age)
}

/// Parses a date, a time of today, or both.
fn in_zone<Zone: TimeZone>(
    text: &str,
    now: &DateTime<Zone>,
) -> Result<DateTime<Zone>, &'static str> {
    let date = |text: &str| text.parse::<NaiveDate>().ok();
    let time = |text: &str| {
        TIMES
            .iter()
            .find_map(|it| NaiveTime::parse_from_str(text, it).ok())
    };
    let parsed = match text.split_once([' ', 'T']) {
        Some((first, second)) => date(first).zip(time(second)),
        None => (date(text).zip(Some(NaiveTime::MIN))).or(Some(now.date_naive()).zip(time(text))),
    };
    let (date, time) = parsed
        .ok_or("is no revision, time or age; write 57, 14:05, \"2026-01-31 14:05\" or 10m")?;
    match now.timezone().from_local_datetime(&date.and_time(time)) {
        MappedLocalTime::Single(time) => Ok(time),
        _ => Err(
            "is skipped or repeated in this time zone; add its offset, as in 2026-10-25T02:30:00+02:00",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_local_and_in_the_past() {
        let time = |text| DateTime::parse_from_rfc3339(text).expect("a time");
        let parse = |text| Moment::parse_at(text, time("2026-01-31T15:00:00+01:00"));
        for (text, expected) in [
            ("14:05", "2026-01-31T13:05:00Z"),
            ("9:05:30.25", "2026-01-31T08:05:30.250Z"),
            ("2026-01-30", "2026-01-29T23:00:00Z"),
            ("2026-01-30 23:59", "2026-01-30T22:59:00Z"),
            ("2026-01-30 23:59:01 -0100", "2026-01-31T00:59:01Z"),
            ("2026-01-31T13:05:00Z", "2026-01-31T13:05:00Z"),
            ("1.5h", "2026-01-31T12:30:00Z"),
            ("1h 10m ago", "2026-01-31T12:50:00Z"),
        ] {
            let time_ms = time(expected).timestamp_millis().unsigned_abs();
            assert_eq!(parse(text), Ok(Moment::Time { time_ms }), "{text}");
        }
        assert_eq!(parse("1405"), Ok(Moment::Revision(1405)));
        for wrong in [
            "",
            "0",
            "-1",
            "-5m",
            "15:01",
            "25:00",
            "14.05",
            "yesterday",
            "999999years",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
