//! The probe points of the state machine and of the server.

/// A point in the product's code, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point(pub(super) &'static str);

impl Point {
    /// All points.
    pub fn all() -> impl Iterator<Item = Self> {
        let core = quorate_core::probe::Point::ALL
            .iter()
            .map(|it| Self(it.name()));
        core.chain(quorate_probe::Point::ALL.iter().copied().map(Self::from))
    }

    /// Returns the point with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|point| point.name() == name)
    }

    /// The name in plans and tables.
    pub const fn name(self) -> &'static str {
        self.0
    }
}

impl From<quorate_probe::Point> for Point {
    fn from(point: quorate_probe::Point) -> Self {
        Self(point.name())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Point;

    #[test]
    fn no_two_points_have_the_same_name() {
        let distinct: BTreeSet<Point> = Point::all().collect();
        assert_eq!(distinct.len(), Point::all().count());
    }
}
