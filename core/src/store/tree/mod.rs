//! The histories of all keys, in a copy-on-write B+ tree.
//!
//! It differs from a general ordered map in two ways. Keys with long common prefixes, such as those
//! of Kubernetes, are found with few cache misses ([`sorted`]). And each subtree knows how many of
//! its keys exist, so a range is counted without visiting it. Each response to a range request
//! needs this count, even if it returns only one page.

mod range;
mod sorted;
#[cfg(test)]
mod tests;

use std::mem;

use triomphe::Arc;

pub(super) use self::range::Histories;
use self::sorted::{Keyed, Sorted, common_bytes};
use super::{history::History, record::Record};

/// Limits of the number of histories in a leaf, and of children in a branch. The root may have fewer.
const ITEMS_MAX: usize = 32;
const ITEMS_MIN: usize = 8;

/// A tree or a subtree. Cloning is O(1); a change copies the shared nodes on its path.
#[derive(Clone, Debug)]
pub(super) struct Tree {
    node: Arc<Node>,
    /// Number of keys whose newest version is not a tombstone.
    live: usize,
    /// No version has a greater main revision.
    changed: i64,
}

#[derive(Clone, Debug)]
enum Node {
    Leaf(Leaf),
    Branch(Branch),
}

type Leaf = Sorted<History>;

#[derive(Clone, Debug)]
struct Branch {
    /// Separator `n` is greater than all keys of child `n`, and not greater than any of child `n + 1`.
    separators: Sorted<Separator>,
    children: Vec<Tree>,
}

type Separator = Arc<[u8]>;

impl Keyed for Separator {
    fn key(&self) -> &[u8] {
        self
    }
}

impl Keyed for History {
    fn key(&self) -> &[u8] {
        self.newest().key()
    }
}

/// What a change of one key means for the subtrees that contain it.
#[derive(Clone, Copy, Default)]
struct Effect {
    was_live: bool,
    is_live: bool,
    /// The newest main revision that was added, or 0.
    changed: i64,
}

impl Effect {
    fn of_adding(version: &Record, was_live: bool) -> Self {
        Self {
            was_live,
            is_live: !version.is_tombstone(),
            changed: version.at().main,
        }
    }
}

impl Tree {
    pub(super) fn new() -> Self {
        Self::of(Node::Leaf(Sorted::new(Vec::new())))
    }

    /// Returns a tree without keys that reports the number of keys of this one.
    pub(super) fn only_count(&self) -> Self {
        Self {
            live: self.live,
            ..Self::new()
        }
    }

    fn of(node: Node) -> Self {
        let (live, changed) = node.totals();
        Self {
            node: Arc::new(node),
            live,
            changed,
        }
    }

    /// Number of keys whose newest version is not a tombstone.
    pub(super) fn live(&self) -> usize {
        self.live
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&History> {
        match &*self.node {
            Node::Leaf(leaf) => leaf.search(key).ok().map(|position| &leaf[position]),
            Node::Branch(branch) => branch.children[branch.position(key)].get(key),
        }
    }

    /// Adds a version of a key. `version` receives the history so far.
    pub(super) fn push(&mut self, key: &[u8], version: impl FnOnce(Option<&History>) -> Record) {
        self.edit(key, |leaf| {
            let found = leaf.search(key);
            let history = found.ok().map(|position| &leaf[position]);
            let version = version(history);
            let effect = Effect::of_adding(&version, history.is_some_and(History::is_live));
            match found {
                Ok(position) => leaf.get_mut(position).push(version),
                Err(position) => leaf.insert(position, History::new(version)),
            }
            effect
        });
    }

    /// Adds a key, which must be greater than all others.
    pub(super) fn append(&mut self, history: History) {
        let newest = history.newest().clone();
        self.edit(newest.key(), |leaf| {
            leaf.insert(leaf.len(), history);
            Effect::of_adding(&newest, false)
        });
    }

    /// Removes the oldest `count` versions of a key, and the key if none is left.
    pub(super) fn drop_oldest(&mut self, key: &[u8], count: usize) {
        self.edit(key, |leaf| {
            let mut effect = Effect::default();
            match leaf.search(key) {
                Ok(position) if count < leaf[position].len() => {
                    leaf.get_mut(position).drop_oldest(count);
                }
                Ok(position) => effect.was_live = leaf.remove(position).is_live(),
                Err(_) => {}
            }
            effect
        });
    }

    /// Changes the leaf for `key`, by at most one item. This must be the root.
    fn edit(&mut self, key: &[u8], edit: impl FnOnce(&mut Leaf) -> Effect) {
        self.edit_below(key, edit);
        if self.node.len() > ITEMS_MAX {
            let (separator, right) = self.split(key);
            let left = mem::replace(self, Self::new());
            *self = Self::of(Node::Branch(Branch {
                separators: Sorted::new(vec![separator]),
                children: vec![left, right],
            }));
        } else if let Node::Branch(branch) = &*self.node
            && let [only] = &branch.children[..]
        {
            *self = only.clone();
        }
    }

    /// Like [`Self::edit`], but may leave this node with one item too many or too few.
    fn edit_below(&mut self, key: &[u8], edit: impl FnOnce(&mut Leaf) -> Effect) -> Effect {
        let effect = match Arc::make_mut(&mut self.node) {
            Node::Leaf(leaf) => edit(leaf),
            Node::Branch(branch) => {
                let position = branch.position(key);
                let effect = branch.children[position].edit_below(key, edit);
                branch.balance(position, key);
                effect
            }
        };
        self.live = self.live + usize::from(effect.is_live) - usize::from(effect.was_live);
        self.changed = self.changed.max(effect.changed);
        effect
    }

    /// Moves the greater keys to a new tree. If `key`, which was changed last, is at the end, keys
    /// are probably added in ascending order, so as many as possible stay.
    fn split(&mut self, key: &[u8]) -> (Separator, Self) {
        let node = Arc::make_mut(&mut self.node);
        let len = node.len();
        let kept = |is_at_end| if is_at_end { len - ITEMS_MIN } else { len / 2 };
        let (separator, right) = match node {
            Node::Leaf(leaf) => {
                let kept = kept(leaf[len - 1].key() == key);
                let (last, next) = (leaf[kept - 1].key(), leaf[kept].key());
                let shortest = Separator::from(&next[..=common_bytes(last, next)]);
                (shortest, Node::Leaf(leaf.split_off(kept)))
            }
            Node::Branch(branch) => {
                let kept = kept(branch.position(key) == len - 1);
                let right = Branch {
                    separators: branch.separators.split_off(kept),
                    children: branch.children.split_off(kept),
                };
                (branch.separators.remove(kept - 1), Node::Branch(right))
            }
        };
        (self.live, self.changed) = node.totals();
        (separator, Self::of(right))
    }

    /// Takes over the keys of the next tree of the same height.
    fn merge(&mut self, separator: Separator, right: Self) {
        self.live += right.live;
        self.changed = self.changed.max(right.changed);
        let right = Arc::unwrap_or_clone(right.node);
        match (Arc::make_mut(&mut self.node), right) {
            (Node::Leaf(left), Node::Leaf(right)) => left.append(right),
            (Node::Branch(left), Node::Branch(right)) => {
                left.separators.insert(left.separators.len(), separator);
                left.separators.append(right.separators);
                left.children.extend(right.children);
            }
            _ => unreachable!("all leaves have the same depth"),
        }
    }

    /// Checks the order of the keys, the sizes of the nodes and the totals. Returns the height.
    pub(super) fn validate(&self) -> usize {
        let (live, changed) = self.node.totals();
        assert!(self.live == live && self.changed >= changed);
        assert!(self.node.len() <= ITEMS_MAX);
        match &*self.node {
            Node::Leaf(leaf) => {
                leaf.validate();
                1
            }
            Node::Branch(branch) => branch.validate() + 1,
        }
    }
}

impl Node {
    fn len(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.len(),
            Self::Branch(branch) => branch.children.len(),
        }
    }

    /// Computes [`Tree::live`] and [`Tree::changed`].
    fn totals(&self) -> (usize, i64) {
        let add = |(live, changed): (usize, i64), (more, main)| (live + more, changed.max(main));
        match self {
            Self::Leaf(leaf) => leaf
                .iter()
                .map(|history| (usize::from(history.is_live()), history.newest().at().main))
                .fold((0, 0), add),
            Self::Branch(Branch { children, .. }) => children
                .iter()
                .map(|child| (child.live, child.changed))
                .fold((0, 0), add),
        }
    }
}

impl Branch {
    /// Returns the position of the child for a key.
    fn position(&self, key: &[u8]) -> usize {
        match self.separators.search(key) {
            Ok(position) => position + 1,
            Err(position) => position,
        }
    }

    /// Restores the limits on the size of a child after `key` was changed in it.
    fn balance(&mut self, mut position: usize, key: &[u8]) {
        if self.children[position].node.len() < ITEMS_MIN {
            position = position.saturating_sub(1);
            let right = self.children.remove(position + 1);
            self.children[position].merge(self.separators.remove(position), right);
        }
        if self.children[position].node.len() > ITEMS_MAX {
            let (separator, right) = self.children[position].split(key);
            self.separators.insert(position, separator);
            self.children.insert(position + 1, right);
        }
    }

    /// Returns the height of the children.
    fn validate(&self) -> usize {
        let children = &self.children;
        self.separators.validate();
        assert!(children.len() > 1 && children.len() == self.separators.len() + 1);
        assert!(children.iter().all(|child| child.node.len() >= ITEMS_MIN));
        let height = children[0].validate();
        for (pair, separator) in children.windows(2).zip(&*self.separators) {
            let separator = Some(separator.key());
            assert!(pair[0].iter().next_back().map(Keyed::key) < separator);
            assert!(pair[1].iter().next().map(Keyed::key) >= separator);
            assert_eq!(pair[1].validate(), height);
        }
        height
    }
}
