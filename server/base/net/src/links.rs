//! Faults of simulated links, besides those of madsim: delays, bandwidths, links that hold data back, and
//! connections that hang, end for one side, or are reset or refused.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Waker},
    time::Duration,
};

/// A directed link: sender and receiver.
pub(super) type Link = (IpAddr, IpAddr);

#[derive(Default)]
struct Links {
    delays: BTreeMap<Link, Duration>,
    /// Bytes per second.
    bandwidths: BTreeMap<Link, u64>,
    /// Until which time of the run each of these links is in use.
    busy_until: BTreeMap<Link, Duration>,
    held: BTreeSet<Link>,
    refused: BTreeSet<Link>,
    swallowed: BTreeSet<Link>,
    /// Addresses, and those that their connections reach instead.
    misdirected: BTreeMap<SocketAddr, SocketAddr>,
    /// The addresses whose dials fail.
    unable_to_dial: BTreeSet<IpAddr>,
    send_buffer_bytes: Option<u64>,
    /// The number of packets that each address has sent.
    packets: BTreeMap<IpAddr, u64>,
    /// The ends of connections, in the order of their creation.
    ends: Vec<Weak<End>>,
}

thread_local! {
    // A simulation runs on one thread.
    static LINKS: RefCell<Links> = RefCell::default();
}

/// Delays everything that `from` sends to `to`; zero removes the delay. Data written while a packet
/// is delayed is sent with that packet.
pub fn set_link_delay(from: IpAddr, to: IpAddr, delay: Duration) {
    LINKS.with_borrow_mut(|links| match delay {
        Duration::ZERO => links.delays.remove(&(from, to)),
        _ => links.delays.insert((from, to), delay),
    });
}

/// Sets the bytes per second that all connections from `from` to `to` share. `None` removes the limit.
pub fn set_link_bandwidth(from: IpAddr, to: IpAddr, bytes_per_s: Option<u64>) {
    LINKS.with_borrow_mut(|links| match bytes_per_s {
        Some(limit) => links.bandwidths.insert((from, to), limit),
        None => links.bandwidths.remove(&(from, to)),
    });
}

pub(super) fn bandwidth(link: Link) -> Option<u64> {
    LINKS.with_borrow(|links| links.bandwidths.get(&link).copied())
}

/// Uses a link for `time`, after all that use it already. Returns how long that takes from now.
pub(super) fn occupy(link: Link, time: Duration) -> Duration {
    let now = madsim::time::TimeHandle::current().elapsed();
    LINKS.with_borrow_mut(|links| {
        let until = links.busy_until.entry(link).or_default();
        *until = now.max(*until) + time;
        *until - now
    })
}

/// Sets whether data from `from` to `to` is held back. When the link is released, everything
/// arrives at once and in order, even if the connection has been closed meanwhile.
pub fn set_link_held(from: IpAddr, to: IpAddr, held: bool) {
    let released = LINKS.with_borrow_mut(|links| {
        if held {
            links.held.insert((from, to));
            return Vec::new();
        }
        links.held.remove(&(from, to));
        links.ends_of(|end| end.link == (to, from))
    });
    released.iter().for_each(|end| end.wake());
}

/// Lets nothing from `from` arrive at `to` any more, although connections can still be made, as through a
/// broken proxy.
pub fn swallow_link(from: IpAddr, to: IpAddr) {
    LINKS.with_borrow_mut(|links| links.swallowed.insert((from, to)));
}

/// Sets whether new connections from `from` to `to` are refused.
pub fn set_link_refused(from: IpAddr, to: IpAddr, refused: bool) {
    LINKS.with_borrow_mut(|links| match refused {
        true => links.refused.insert((from, to)),
        false => links.refused.remove(&(from, to)),
    });
}

/// Sets whether all dials from this address fail, as without DNS.
pub fn set_cannot_dial(from: IpAddr, fails: bool) {
    LINKS.with_borrow_mut(|links| match fails {
        true => links.unable_to_dial.insert(from),
        false => links.unable_to_dial.remove(&from),
    });
}

pub(super) fn cannot_dial(from: IpAddr) -> bool {
    LINKS.with_borrow(|links| links.unable_to_dial.contains(&from))
}

/// Sets how many bytes each connection takes before the other side has read them. `None` removes the limit.
pub fn set_send_buffers(bytes: Option<u64>) {
    LINKS.with_borrow_mut(|links| links.send_buffer_bytes = bytes);
}

pub(super) fn send_buffer_bytes() -> Option<u64> {
    LINKS.with_borrow(|links| links.send_buffer_bytes)
}

/// The number of packets that this address has sent.
pub fn packets_sent(from: IpAddr) -> u64 {
    LINKS.with_borrow(|links| links.packets.get(&from).copied().unwrap_or(0))
}

pub(super) fn count_packet(from: IpAddr) {
    LINKS.with_borrow_mut(|links| *links.packets.entry(from).or_default() += 1);
}

/// Lets new connections to `meant` reach another address, as after an outdated answer of DNS. `None` ends that.
pub fn set_misdirected(meant: SocketAddr, reached: Option<SocketAddr>) {
    LINKS.with_borrow_mut(|links| match reached {
        Some(reached) => links.misdirected.insert(meant, reached),
        None => links.misdirected.remove(&meant),
    });
}

/// Returns the address that a connection to `meant` reaches, if that is another one.
pub(super) fn misdirected(meant: SocketAddr) -> Option<SocketAddr> {
    LINKS.with_borrow(|links| links.misdirected.get(&meant).copied())
}

/// Resets every connection between the two addresses, at both ends. New connections can be made at
/// once.
pub fn reset_connections(a: IpAddr, b: IpAddr) {
    let ends = LINKS
        .with_borrow_mut(|links| links.ends_of(|end| end.link == (a, b) || end.link == (b, a)));
    OpenConnections(ends).reset();
}

/// One side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The one that has dialed.
    Caller,
    /// The one that has accepted.
    Callee,
}

/// The connections from one address to another that were open at one moment.
pub struct OpenConnections(Vec<Arc<End>>);

impl OpenConnections {
    /// Returns those that `caller` has dialed.
    pub fn between(caller: IpAddr, callee: IpAddr) -> Self {
        let link = |side| match side {
            Side::Caller => (caller, callee),
            Side::Callee => (callee, caller),
        };
        Self(LINKS.with_borrow(|links| links.ends_of(|end| end.link == link(end.side))))
    }

    fn ends(&self, side: Side) -> impl Iterator<Item = &Arc<End>> {
        self.0.iter().filter(move |end| end.side == side)
    }

    /// Holds back what arrives at one side.
    pub fn hold(&self, side: Side) {
        for end in self.ends(side) {
            end.holds.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Undoes one [`Self::hold`].
    pub fn release(&self, side: Side) {
        for end in self.ends(side) {
            end.holds.fetch_sub(1, Ordering::Relaxed);
            end.wake();
        }
    }

    /// Resets them for one side. The other one still gets what was sent, and notices nothing before
    /// [`Self::reset`].
    pub fn reset_only(&self, side: Side) {
        for end in &self.0 {
            match end.side == side {
                true => end.reset(),
                false => end.is_left_alone.store(true, Ordering::Relaxed),
            }
        }
    }

    /// Resets them for both sides.
    pub fn reset(&self) {
        self.0.iter().for_each(|end| end.reset());
    }
}

pub(super) fn delay((from, to): Link) -> Duration {
    LINKS.with_borrow(|links| links.delays.get(&(from, to)).copied().unwrap_or_default())
}

/// Returns whether data in this direction is held back.
pub(super) fn is_held(link: Link) -> bool {
    LINKS.with_borrow(|links| links.held.contains(&link))
}

/// Returns whether new connections in this direction are refused.
pub(super) fn is_refused(link: Link) -> bool {
    LINKS.with_borrow(|links| links.refused.contains(&link))
}

/// The reverse direction.
pub(super) fn back((from, to): Link) -> Link {
    (to, from)
}

impl Links {
    fn ends_of(&self, chosen: impl Fn(&End) -> bool) -> Vec<Arc<End>> {
        let alive = self.ends.iter().filter_map(Weak::upgrade);
        alive.filter(|end| chosen(end)).collect()
    }
}

/// One end of a connection.
#[derive(Debug)]
pub(super) struct End {
    /// The link from this end to the other.
    pub(super) link: Link,
    side: Side,
    is_reset: AtomicBool,
    /// Whether the other end is gone, and this one is not to notice it.
    is_left_alone: AtomicBool,
    /// Number of faults that hold back what arrives here.
    holds: AtomicU64,
    reader: Mutex<Option<Waker>>,
}

impl End {
    pub(super) fn new(link: Link, side: Side) -> Arc<Self> {
        let end = Arc::new(Self {
            link,
            side,
            is_reset: AtomicBool::new(false),
            is_left_alone: AtomicBool::new(false),
            holds: AtomicU64::new(0),
            reader: Mutex::default(),
        });
        LINKS.with_borrow_mut(|links| {
            links.ends.retain(|end| end.strong_count() > 0);
            links.ends.push(Arc::downgrade(&end));
        });
        end
    }

    /// Whether what arrives here is held back.
    pub(super) fn is_held(&self) -> bool {
        let is_swallowed = LINKS.with_borrow(|links| links.swallowed.contains(&back(self.link)));
        self.holds.load(Ordering::Relaxed) > 0 || is_held(back(self.link)) || is_swallowed
    }

    pub(super) fn is_left_alone(&self) -> bool {
        self.is_left_alone.load(Ordering::Relaxed)
    }

    fn reset(&self) {
        self.is_reset.store(true, Ordering::Relaxed);
        self.wake();
    }

    pub(super) fn check_reset(&self) -> io::Result<()> {
        if self.is_reset.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }

    /// Registers the reader, to be woken when the link is released or the connection is reset.
    pub(super) fn note_reader(&self, cx: &Context<'_>) {
        let mut reader = self
            .reader
            .lock()
            .expect("no panic while this lock is held");
        if !reader
            .as_ref()
            .is_some_and(|known| known.will_wake(cx.waker()))
        {
            *reader = Some(cx.waker().clone());
        }
    }

    fn wake(&self) {
        let reader = self
            .reader
            .lock()
            .expect("no panic while this lock is held");
        if let Some(reader) = reader.as_ref() {
            reader.wake_by_ref();
        }
    }
}
