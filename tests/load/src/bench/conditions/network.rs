//! A network whose links can be long, narrow or broken.
//!
//! Each member has a network namespace with a TUN device, and the clients have a device in the namespace of this
//! process. A thread passes the IP packets between the devices. So the members use the kernel's TCP, with its windows,
//! buffers and retransmissions, which a proxy would hide.

use std::{
    collections::BTreeMap,
    fs,
    net::Ipv4Addr,
    os::unix::process::parent_id,
    process::Command,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_launch::Process;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_tun::Tun;

use super::execute;
use crate::{
    LoadError,
    background::Background,
    bench::{cluster::Host, process::launch},
    poll::poll,
};

/// Larger than that of Ethernet, so that passing the packets takes little CPU time.
const PACKET_BYTES_MAX: usize = 4_000;

/// A narrow link drops a packet that would wait longer than this, as a router does.
const QUEUE_TIME_MAX: Duration = Duration::from_millis(100);

/// How long a new namespace may take to appear.
const NAMESPACE_LIMIT: Duration = Duration::from_secs(30);

/// One direction of the connection between two nodes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Link {
    pub(super) delay: Duration,
    pub(super) bits_per_s: Option<u64>,
    pub(super) loses_all: bool,
    /// Loses only the packets that open a connection.
    pub(super) loses_new_connections: bool,
}

/// The links by sender and receiver. A missing one is fast.
#[derive(Default)]
struct Links(Mutex<BTreeMap<(usize, usize), Link>>);

impl Links {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(usize, usize), Link>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

/// The members are the nodes from 0 on, and the clients are the node after them.
pub(super) struct Network {
    links: Arc<Links>,
    /// A namespace exists as long as its process.
    namespaces: Vec<Process>,
    _router: Background,
}

impl Network {
    pub(super) fn new(members: usize) -> Result<Self, LoadError> {
        let own = fs::read_link("/proc/self/ns/net").ok();
        if own == fs::read_link(format!("/proc/{}/ns/net", parent_id())).ok() {
            let advice = "the conditions need a network namespace of their own; use ci/conditions";
            return Err(LoadError(advice.to_owned()));
        }
        // The clients use their connections in turn. TCP would send each large put as slowly as the first one.
        fs::write("/proc/sys/net/ipv4/tcp_slow_start_after_idle", "0")
            .map_err(LoadError::system("configure TCP for the clients"))?;
        let (links, mut namespaces) = (Arc::<Links>::default(), Vec::new());
        for _ in 0..members {
            let holder = launch(Command::new("unshare").args(["--net", "sleep", "infinity"]))?;
            poll("a network namespace", NAMESPACE_LIMIT, || {
                let namespace = fs::read_link(format!("/proc/{}/ns/net", holder.id())).ok();
                Ok((namespace != own).then_some(()))
            })?;
            namespaces.push(holder);
        }
        let router = Background::start(async {
            let holders = namespaces.iter().map(Some).chain([None]).enumerate();
            let devices = holders.map(|(node, holder)| device(node, holder));
            let devices = devices.collect::<Result<Vec<_>, _>>()?;
            for node in 0..devices.len() {
                tokio::spawn(route(node, devices.clone(), links.clone()));
            }
            Ok(())
        })?;
        Ok(Self {
            links,
            namespaces,
            _router: router,
        })
    }

    pub(super) fn hosts(&self) -> Vec<Host> {
        let host = |(node, holder): (usize, &Process)| Host {
            address: address(node),
            namespace_pid: holder.id(),
        };
        self.namespaces.iter().enumerate().map(host).collect()
    }

    /// Changes both directions of the link between two nodes.
    pub(super) fn change(&self, one: usize, other: usize, change: impl Fn(&mut Link)) {
        let mut links = self.links.lock();
        change(links.entry((one, other)).or_default());
        change(links.entry((other, one)).or_default());
    }
}

fn address(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, node as u8 + 1)
}

/// Creates the device of a node, in the namespace of `holder` or in that of this process.
fn device(node: usize, holder: Option<&Process>) -> Result<Arc<Tun>, LoadError> {
    let created = Tun::builder().mtu(PACKET_BYTES_MAX as i32).build();
    let created =
        created.map_err(|error| LoadError(format!("cannot create a TUN device: {error}")));
    let device = created?.swap_remove(0);
    let (name, pid) = (
        device.name(),
        holder.map_or(std::process::id(), Process::id),
    );
    execute(&format!("ip link set {name} netns {pid}"), &[])?;
    for arguments in [
        "link set lo up".to_owned(),
        format!("address add {}/24 dev {name}", address(node)),
        format!("link set {name} txqueuelen 10000 up"),
        // Linux's default. BBR, which some hosts prefer, needs ten seconds to notice that a link has become longer.
        format!("route replace 10.77.0.0/24 dev {name} congctl cubic"),
    ] {
        execute(&format!("nsenter --target={pid} --net ip {arguments}"), &[])?;
    }
    Ok(Arc::new(device))
}

/// Passes on the packets that a node sends.
async fn route(from: usize, devices: Vec<Arc<Tun>>, links: Arc<Links>) {
    let mut wires: Vec<Wire> = devices.iter().cloned().map(Wire::to).collect();
    let mut buffer = vec![0; PACKET_BYTES_MAX];
    while let Ok(length) = devices[from].recv(&mut buffer).await {
        let packet = &buffer[..length];
        if let Some(to) = (0..wires.len()).find(|to| is_addressed_to(packet, *to)) {
            let link = links.lock().get(&(from, to)).copied().unwrap_or_default();
            wires[to].send(packet, link);
        }
    }
}

fn is_addressed_to(packet: &[u8], node: usize) -> bool {
    packet.first().is_some_and(|it| it >> 4 == 4)
        && packet.get(16..20) == Some(&address(node).octets())
}

/// Whether an IPv4 packet is TCP with the flag SYN.
fn opens_connection(packet: &[u8]) -> bool {
    const TCP: u8 = 6;
    const SYN: u8 = 2;
    let header_bytes = usize::from(packet[0] & 0xf) * 4;
    packet[9] == TCP
        && packet
            .get(header_bytes + 13)
            .is_some_and(|flags| flags & SYN != 0)
}

/// The packets on their way over one link.
struct Wire {
    under_way: mpsc::UnboundedSender<(Instant, Vec<u8>)>,
    busy_until: Instant,
}

impl Wire {
    fn to(device: Arc<Tun>) -> Self {
        let (under_way, mut packets) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
        tokio::spawn(async move {
            while let Some((due, packet)) = packets.recv().await {
                // Even a timer that is due takes up to a millisecond.
                if due > Instant::now() {
                    sleep_until(due).await;
                }
                let _ = device.send(&packet).await;
            }
        });
        Self {
            under_way,
            busy_until: Instant::now(),
        }
    }

    fn send(&mut self, packet: &[u8], link: Link) {
        let now = Instant::now();
        let is_lost = link.loses_all || link.loses_new_connections && opens_connection(packet);
        if is_lost || self.busy_until > now + QUEUE_TIME_MAX {
            return;
        }
        let micros = link
            .bits_per_s
            .map(|it| packet.len() as u64 * 8_000_000 / it);
        self.busy_until = self.busy_until.max(now) + Duration::from_micros(micros.unwrap_or(0));
        let _ = (self.under_way).send((self.busy_until + link.delay, packet.to_vec()));
    }
}
