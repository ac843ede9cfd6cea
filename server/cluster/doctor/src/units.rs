//! Quantities as text for people.

/// Returns a size such as `1.5 MiB`.
pub fn bytes(count: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB"].into_iter().zip(1..);
    let mut fitting = units.filter(|(_, power)| count >> (10 * power) > 0);
    match fitting.by_ref().last() {
        Some((unit, power)) => format!("{:.1} {unit}", count as f64 / 1024_f64.powi(power)),
        None => format!("{count} B"),
    }
}

/// Returns a time such as `3 hours`, rounded down.
pub fn time(seconds: u64) -> String {
    let units = [("day", 86_400), ("hour", 3600), ("minute", 60)];
    let fitting = units.into_iter().find(|(_, length)| seconds >= 2 * length);
    let (unit, length) = fitting.unwrap_or(("second", 1));
    counted(seconds / length, unit)
}

/// Returns `1 key` or `2 keys`.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
