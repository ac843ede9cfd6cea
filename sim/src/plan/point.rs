//! The probe points of all crates.

use quorate_core::probe;

/// A point in the server's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Point {
    /// One that `core` declares.
    Core(probe::Point),
    /// One that a crate of the server declares, by its name.
    Server(&'static str),
}

impl Point {
    /// All points. Each crate that declares some must be listed here.
    pub fn all() -> impl Iterator<Item = Self> {
        let core = probe::Point::ALL.iter().copied().map(Self::Core);
        let generations = quorate_founding::generation::Point::ALL.iter();
        core.chain(generations.map(|it| Self::Server(it.name())))
    }

    /// Returns the point with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|point| point.name() == name)
    }

    /// The name in plans and tables.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Core(point) => point.name(),
            Self::Server(name) => name,
        }
    }

    /// Whether no code has this point any more. Plans may still name it.
    pub const fn is_retired(self) -> bool {
        matches!(self, Self::Core(point) if point.is_retired())
    }
}

impl From<probe::Point> for Point {
    fn from(point: probe::Point) -> Self {
        Self::Core(point)
    }
}

impl PartialEq<probe::Point> for Point {
    fn eq(&self, other: &probe::Point) -> bool {
        *self == Self::Core(*other)
    }
}

#[cfg(test)]
mod tests {
    use super::Point;

    #[test]
    fn no_two_points_have_the_same_name() {
        for point in Point::all() {
            assert_eq!(Point::named(point.name()), Some(point));
        }
    }
}
