//! The order in which waiting writes get their turns. Has no clock and no I/O.
//!
//! This is start-time fair queueing (Goyal, Vin and Cheng, 1996), once among users and once among the
//! connections of each. A flow counts the cost of what it was served, and the one with the lowest count is
//! next. An idle flow cannot save up more than a quantum, which is enough to be first when it returns.

use std::collections::{BTreeMap, VecDeque};

/// Items of type `T` by user `U` and connection `C`.
pub(super) type Scheduler<U, C, T> = Shares<U, Shares<C, VecDeque<(u64, T)>>>;

/// Items that wait, each with a cost.
pub(super) trait Queue {
    /// Names the flow of an item.
    type Path;
    type Item;

    /// A flow keeps its place until the costs of its served items add up to `quantum`.
    fn new(quantum: u64) -> Self;

    fn len(&self) -> usize;

    /// Returns whether the item is the next one.
    fn push(&mut self, path: Self::Path, cost: u64, item: Self::Item) -> bool;

    /// Removes the item whose turn it is.
    fn pop(&mut self) -> Option<(u64, Self::Item)>;

    /// Removes the newest item of the flow that has most.
    fn evict(&mut self) -> Option<Self::Item>;

    /// Moves the selected items to `removed`, and forgets idle flows. Takes O(items).
    fn remove(&mut self, select: &impl Fn(&Self::Item) -> bool, removed: &mut Vec<Self::Item>);
}

impl<T> Queue for VecDeque<(u64, T)> {
    type Path = ();
    type Item = T;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn len(&self) -> usize {
        self.len()
    }

    fn push(&mut self, (): (), cost: u64, item: T) -> bool {
        self.push_back((cost, item));
        self.len() == 1
    }

    fn pop(&mut self) -> Option<(u64, T)> {
        self.pop_front()
    }

    fn evict(&mut self) -> Option<T> {
        self.pop_back().map(|(_, item)| item)
    }

    fn remove(&mut self, select: &impl Fn(&T) -> bool, removed: &mut Vec<T>) {
        let mut items = Vec::from(std::mem::take(self));
        removed.extend(items.extract_if(.., |it| select(&it.1)).map(|it| it.1));
        *self = items.into();
    }
}

/// Queues that are served equally.
pub(super) struct Shares<K, Q> {
    quantum: u64,
    flows: BTreeMap<K, Flow<Q>>,
    /// The flows that have items.
    order: BTreeMap<Place, K>,
    /// About the count of a flow that has always had items.
    progress: u64,
    /// Number of places that were given out.
    places: u64,
    len: usize,
}

/// The count of a flow when it took its place, and a number that orders equal ones.
type Place = (u64, u64);

struct Flow<Q> {
    queue: Q,
    served: u64,
    place: Place,
}

impl<K, Q: Queue> Shares<K, Q> {
    /// Iterates over the flows that have items.
    pub(super) fn flows(&self) -> impl Iterator<Item = (&K, &Q)> {
        let all = self.flows.iter().map(|(key, flow)| (key, &flow.queue));
        all.filter(|(_, queue)| queue.len() > 0)
    }
}

impl<K: Ord + Clone, Q: Queue> Queue for Shares<K, Q> {
    type Path = (K, Q::Path);
    type Item = Q::Item;

    fn new(quantum: u64) -> Self {
        Self {
            quantum,
            flows: BTreeMap::new(),
            order: BTreeMap::new(),
            progress: 0,
            places: 0,
            len: 0,
        }
    }

    fn len(&self) -> usize {
        self.len
    }

    fn push(&mut self, (key, path): Self::Path, cost: u64, item: Q::Item) -> bool {
        self.len += 1;
        if let Some(flow) = self.flows.get_mut(&key).filter(|it| it.queue.len() > 0) {
            return flow.queue.push(path, cost, item)
                && self.order.keys().next() == Some(&flow.place);
        }
        let flow = self.flows.entry(key.clone()).or_insert_with(|| Flow {
            queue: Q::new(self.quantum),
            served: 0,
            place: (0, 0),
        });
        flow.queue.push(path, cost, item);
        flow.served = flow.served.max(self.progress.saturating_sub(self.quantum));
        self.places += 1;
        flow.place = (flow.served, self.places);
        self.order.insert(flow.place, key);
        self.order.keys().next() == Some(&flow.place)
    }

    fn pop(&mut self) -> Option<(u64, Q::Item)> {
        let flows = self.order.len() as u64;
        let first = self.order.first_entry()?;
        let flow = self.flows.get_mut(first.get())?;
        let (cost, item) = flow.queue.pop()?;
        self.len -= 1;
        flow.served += cost;
        // Without the second part, a stream of new flows would always come before the others.
        self.progress = self.progress.max(flow.place.0) + cost.div_ceil(2 * flows);
        if flow.queue.len() == 0 {
            first.remove();
        } else if flow.served - flow.place.0 >= self.quantum {
            let key = first.remove();
            self.places += 1;
            flow.place = (flow.served, self.places);
            self.order.insert(flow.place, key);
        }
        Some((cost, item))
    }

    fn evict(&mut self) -> Option<Q::Item> {
        let longest = self.flows.values_mut().max_by_key(|it| it.queue.len())?;
        let item = longest.queue.evict()?;
        self.len -= 1;
        if longest.queue.len() == 0 {
            self.order.remove(&longest.place);
        }
        Some(item)
    }

    fn remove(&mut self, select: &impl Fn(&Q::Item) -> bool, removed: &mut Vec<Q::Item>) {
        self.len = 0;
        self.flows.retain(|_, flow| {
            flow.queue.remove(select, removed);
            self.len += flow.queue.len();
            if flow.queue.len() == 0 {
                self.order.remove(&flow.place);
            }
            flow.queue.len() > 0 || flow.served + self.quantum > self.progress
        });
        if self.len == 0 {
            *self = Self::new(self.quantum);
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::{
        super::{QUANTUM, WRITE_COST},
        *,
    };

    const COST_MAX: u64 = 3 * QUANTUM;

    /// An item is its user, its connection and its number.
    type Item = (u8, u32, usize);
    type Tested = Scheduler<u8, u32, Item>;

    fn push(scheduler: &mut Tested, item: Item, cost: u64) {
        scheduler.push((item.0, (item.1, ())), cost, item);
    }

    /// Serves one item, and adds another one like it.
    fn serve_busy(scheduler: &mut Tested) -> (u64, Item) {
        let (cost, item) = scheduler.pop().expect("an item waits");
        push(scheduler, item, cost);
        (cost, item)
    }

    /// The cost of the items of each connection of each user.
    fn users() -> impl Strategy<Value = Vec<Vec<u64>>> {
        vec(vec(WRITE_COST..=COST_MAX, 1..6), 1..5)
    }

    fn busy(users: &[Vec<u64>]) -> Tested {
        let mut scheduler = Tested::new(QUANTUM);
        for (user, costs) in (0..).zip(users) {
            for (connection, cost) in (0..).zip(costs) {
                (0..3).for_each(|_| push(&mut scheduler, (user, connection, 0), *cost));
            }
        }
        scheduler
    }

    fn spread(served: impl Iterator<Item = u64> + Clone) -> u64 {
        served.clone().max().unwrap_or(0) - served.min().unwrap_or(0)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn busy_users_get_equal_shares_and_so_do_their_connections(users in users()) {
            let mut scheduler = busy(&users);
            let mut served: Vec<Vec<u64>> = users.iter().map(|it| vec![0; it.len()]).collect();
            for _ in 0..1_000 {
                let (cost, (user, connection, _)) = serve_busy(&mut scheduler);
                served[usize::from(user)][connection as usize] += cost;
                prop_assert!(spread(served.iter().map(|it| it.iter().sum())) <= QUANTUM + COST_MAX);
                prop_assert!(spread(served[usize::from(user)].iter().copied()) <= QUANTUM + COST_MAX);
            }
        }

        #[test]
        fn a_quiet_user_waits_for_at_most_one_turn_of_each_other(users in users(), pauses in vec(20..60, 1..20)) {
            let mut scheduler = busy(&users);
            for pause in pauses {
                (0..pause).for_each(|_| _ = serve_busy(&mut scheduler));
                push(&mut scheduler, (9, 0, 0), WRITE_COST);
                let mut before = 0;
                while let (cost, item @ (0..9, ..)) = scheduler.pop().unwrap() {
                    push(&mut scheduler, item, cost);
                    before += cost;
                    prop_assert!(before <= users.len() as u64 * COST_MAX);
                }
            }
        }

        #[test]
        fn push_tells_whether_the_item_is_next(users in users(), served in 0..100, user in 0..6_u8, connection in 0..7_u32) {
            let (mut scheduler, item) = (busy(&users), (user, connection, 1));
            (0..served).for_each(|_| _ = serve_busy(&mut scheduler));
            let is_next = scheduler.push((user, (connection, ())), WRITE_COST, item);
            prop_assert_eq!(is_next, scheduler.pop() == Some((WRITE_COST, item)));
        }

        #[test]
        fn new_connections_starve_no_old_one(at_once in 1..50_u32) {
            let mut scheduler = busy(&[vec![WRITE_COST]]);
            (1..=at_once).for_each(|it| push(&mut scheduler, (0, it, 0), WRITE_COST));
            let mut since_old = 0;
            for new in at_once + 1..5_000 {
                let (cost, (_, connection, _)) = scheduler.pop().unwrap();
                since_old = if connection == 0 { 0 } else { since_old + cost };
                push(&mut scheduler, (0, if connection == 0 { 0 } else { new }, 0), cost);
                prop_assert!(since_old <= 5 * u64::from(at_once + 1) * QUANTUM);
            }
        }

        #[test]
        fn items_leave_once_and_in_the_order_of_their_connection(steps in vec((0..8, 0..3_u8, 0..3_u32, 1..COST_MAX), 1..300)) {
            let (mut scheduler, mut waiting) = (Tested::new(QUANTUM), Vec::<Item>::new());
            for (number, (step, user, connection, cost)) in steps.into_iter().enumerate() {
                let count = |wanted: &dyn Fn(&Item) -> bool| waiting.iter().filter(|it| wanted(it)).count();
                let left = match step {
                    0 | 1 => scheduler.pop().map(|(_, item)| (item, false)),
                    2 => scheduler.evict().map(|item| (item, true)),
                    3 => {
                        let (select, mut removed) = (|item: &Item| item.2 % 3 == connection as usize, vec![]);
                        scheduler.remove(&select, &mut removed);
                        removed.sort_by_key(|it| it.2);
                        prop_assert!(waiting.extract_if(.., |it| select(it)).eq(removed));
                        continue;
                    }
                    _ => {
                        push(&mut scheduler, (user, connection, number), cost);
                        waiting.push((user, connection, number));
                        continue;
                    }
                };
                prop_assert_eq!(left.is_none(), waiting.is_empty());
                if let Some((item @ (user, connection, _), is_evicted)) = left {
                    let mut own = waiting.iter().filter(|it| (it.0, it.1) == (user, connection));
                    prop_assert_eq!(Some(&item), if is_evicted { own.next_back() } else { own.next() });
                    for other in (0..3).filter(|_| is_evicted) {
                        prop_assert!(count(&|it| it.0 == other) <= count(&|it| it.0 == user));
                        let of = |connection| count(&|it| (it.0, it.1) == (user, connection));
                        prop_assert!(of(other.into()) <= of(connection));
                    }
                    waiting.retain(|it| *it != item);
                }
                prop_assert_eq!(scheduler.len(), waiting.len());
            }
        }
    }

    #[test]
    fn idle_flows_are_forgotten_while_others_stay_busy() {
        let mut scheduler = Shares::<u32, VecDeque<(u64, ())>>::new(QUANTUM);
        for flow in 0..10_000 {
            scheduler.push((flow, ()), WRITE_COST, ());
            if flow > 0 {
                scheduler.pop();
            }
        }
        scheduler.remove(&|()| false, &mut vec![]);
        assert!((1..10).contains(&scheduler.flows.len()));
    }
}
