//! Iterates over a range of the tree, and counts it.

use std::{collections::VecDeque, iter, slice};

use super::{History, Node, Tree};

/// Histories in key order.
#[derive(Debug, Default)]
pub(crate) struct Histories<'a> {
    first: slice::Iter<'a, History>,
    /// The others. There are a few parts for each level of the tree.
    rest: VecDeque<Part<'a>>,
}

/// Adjacent items of a node that are completely in the range.
#[derive(Debug)]
enum Part<'a> {
    Histories(slice::Iter<'a, History>),
    Trees(slice::Iter<'a, Tree>),
}

impl Tree {
    pub(in crate::store) fn iter(&self) -> Histories<'_> {
        self.range(&[], None)
    }

    /// Returns the history of one key, if there is one.
    pub(in crate::store) fn only(&self, key: &[u8]) -> Histories<'_> {
        Histories {
            first: self.get(key).map_or(&[][..], slice::from_ref).iter(),
            rest: VecDeque::new(),
        }
    }

    /// Returns the histories from `start`, inclusive, to `end`, exclusive.
    pub(in crate::store) fn range(&self, start: &[u8], end: Option<&[u8]>) -> Histories<'_> {
        let mut histories = Histories::default();
        if end.is_none_or(|end| start < end) {
            self.add_parts(start, end, &mut histories.rest);
        }
        histories
    }

    fn add_parts<'a>(&'a self, start: &[u8], end: Option<&[u8]>, parts: &mut VecDeque<Part<'a>>) {
        if start.is_empty() && end.is_none() {
            return parts.push_back(Part::Trees(slice::from_ref(self).iter()));
        }
        match &*self.node {
            Node::Leaf(leaf) => {
                let position = |key| leaf.search(key).unwrap_or_else(|position| position);
                let histories = &leaf[position(start)..end.map_or(leaf.len(), position)];
                parts.push_back(Part::Histories(histories.iter()));
            }
            Node::Branch(branch) => {
                let children = &branch.children;
                let first = branch.position(start);
                let last = end.map_or(children.len() - 1, |end| branch.position(end));
                if first == last {
                    return children[first].add_parts(start, end, parts);
                }
                children[first].add_parts(start, None, parts);
                parts.push_back(Part::Trees(children[first + 1..last].iter()));
                children[last].add_parts(&[], end, parts);
            }
        }
    }

    fn items(&self) -> Part<'_> {
        match &*self.node {
            Node::Leaf(leaf) => Part::Histories(leaf.iter()),
            Node::Branch(branch) => Part::Trees(branch.children.iter()),
        }
    }
}

impl<'a> Histories<'a> {
    /// Number of the remaining keys that exist at a main revision. Visits only subtrees that have
    /// changed since then.
    pub(crate) fn count_live(self, main: i64) -> usize {
        let parts = self.rest.into_iter().chain([Part::Histories(self.first)]);
        parts.map(|part| part.count_live(main)).sum()
    }

    /// Keeps the histories that have a version at or after a main revision. Visits only subtrees that
    /// have one.
    pub(crate) fn changed_since(mut self, main: i64) -> impl Iterator<Item = &'a History> {
        let visited = iter::from_fn(move || self.next_in(|tree| tree.changed >= main));
        visited.filter(move |history| history.newest().at().main >= main)
    }

    /// Returns the next history, and skips the subtrees that are not wanted.
    fn next_in(&mut self, is_wanted: impl Fn(&Tree) -> bool) -> Option<&'a History> {
        while self.first.len() == 0 {
            match self.rest.pop_front()? {
                Part::Histories(histories) => self.first = histories,
                Part::Trees(mut trees) => {
                    if let Some(tree) = trees.find(|tree| is_wanted(tree)) {
                        self.rest.push_front(Part::Trees(trees));
                        self.rest.push_front(tree.items());
                    }
                }
            }
        }
        self.first.next()
    }
}

impl Part<'_> {
    fn count_live(self, main: i64) -> usize {
        let count = |tree: &Tree| match tree.changed <= main {
            true => tree.live,
            false => tree.items().count_live(main),
        };
        match self {
            Self::Histories(histories) => histories.filter_map(|it| it.live_at(main)).count(),
            Self::Trees(trees) => trees.map(count).sum(),
        }
    }
}

impl<'a> Iterator for Histories<'a> {
    type Item = &'a History;

    fn next(&mut self) -> Option<&'a History> {
        self.next_in(|_| true)
    }
}

impl<'a> DoubleEndedIterator for Histories<'a> {
    fn next_back(&mut self) -> Option<&'a History> {
        while let Some(last) = self.rest.back_mut() {
            let tree = match last {
                Part::Histories(histories) if histories.len() > 0 => return histories.next_back(),
                Part::Histories(_) => None,
                Part::Trees(trees) => trees.next_back(),
            };
            match tree {
                Some(tree) => self.rest.push_back(tree.items()),
                None => drop(self.rest.pop_back()),
            }
        }
        self.first.next_back()
    }
}
