"""Runs the members of a cluster as processes."""

import socket
import subprocess
import threading
import time
import urllib.error
import urllib.request
from collections import deque
from pathlib import Path

START_SECONDS = 60
# Certificates of a CA, of all members and of a client, for tests only. They were created with
# `quorate cert` and are valid for a hundred years.
CERTS = Path(__file__).resolve().parents[1] / "certs"
# Time until a killed member restarts: long enough for clients to notice.
DOWN_SECONDS = 1.5
# Half of the usual limit of open files. Older reservations are released.
MAX_HELD_PORTS = 512


class Cluster:
    """One or three members on loopback, each with a data directory and a log below `directory`."""

    def __init__(self, server: Path, members: int, directory: Path, flags: tuple[str, ...] = ()):
        self.directory = directory
        self.flags = flags
        ports = free_ports(3 * members)
        self.client_urls = [f"http://127.0.0.1:{port}" for port in ports[:members]]
        self.peer_urls = [f"http://127.0.0.1:{port}" for port in ports[members : 2 * members]]
        self.tls_urls = [f"https://127.0.0.1:{port}" for port in ports[2 * members :]]
        # The URLs that clients get from the list of members.
        self.advertised_urls = self.client_urls
        self.server = server
        self.processes: list[subprocess.Popen | None] = [None] * members
        self.restarts: list[threading.Thread] = []
        self.is_stopping = threading.Event()

    def __enter__(self):
        try:
            for member in range(len(self.processes)):
                self.start(member)
            self.settle()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_):
        self.stop()

    @property
    def environment(self) -> dict[str, str]:
        """Environment of the client programs: host and port of each member, separated by commas,
        and the certificates."""
        return {
            "ENDPOINTS": ",".join(url.removeprefix("http://") for url in self.client_urls),
            "TLS_ENDPOINTS": ",".join(url.removeprefix("https://") for url in self.tls_urls),
            "CERTS": str(CERTS),
        }

    def start(self, member: int):
        """Starts a member without waiting until it is ready."""
        members = [f"m{number + 1}={url}" for number, url in enumerate(self.peer_urls)]
        command = [
            str(self.server),
            f"--name=m{member + 1}",
            f"--data-dir={self.directory}/m{member + 1}.etcd",
            f"--listen-client-urls={self.client_urls[member]},{self.tls_urls[member]}",
            f"--cert-file={CERTS / 'server.crt'}",
            f"--key-file={CERTS / 'server.key'}",
            f"--trusted-ca-file={CERTS / 'ca.crt'}",
            f"--advertise-client-urls={self.advertised_urls[member]}",
            f"--listen-peer-urls={self.peer_urls[member]}",
            f"--initial-advertise-peer-urls={self.peer_urls[member]}",
            f"--initial-cluster={','.join(members)}",
            *self.flags,
        ]
        with open(self.directory / f"m{member + 1}.log", "ab") as log:
            self.processes[member] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def crash(self, member: int, down_seconds: float = DOWN_SECONDS):
        """Kills a member (SIGKILL) when all are healthy, so that three members keep a majority. It
        restarts after this time."""
        self.settle()
        process = self.processes[member]
        process.kill()
        process.wait()
        restart = threading.Thread(target=self._restart, args=[member, down_seconds])
        restart.start()
        self.restarts.append(restart)

    def restart(self, member: int) -> float:
        """Stops a member (SIGTERM), starts it again, and waits until all members are healthy.
        Returns the duration of the stop in seconds."""
        process = self.processes[member]
        begin = time.monotonic()
        process.terminate()
        process.wait()
        took = time.monotonic() - begin
        self.start(member)
        self.settle()
        return took

    def _restart(self, member: int, down_seconds: float):
        if not self.is_stopping.wait(down_seconds):
            self.start(member)

    def settle(self):
        """Waits until every member runs and has a leader."""
        for restart in self.restarts:
            restart.join()
        deadline = time.monotonic() + START_SECONDS
        while True:
            for number, process in enumerate(self.processes, start=1):
                if process.poll() is not None:
                    end = (self.directory / f"m{number}.log").read_text(errors="replace").splitlines()[-1:]
                    raise RuntimeError(f"member {number} exited with code {process.returncode}: {''.join(end)}")
            if all(is_healthy(url) for url in self.client_urls):
                return
            if time.monotonic() > deadline:
                raise RuntimeError(f"the members are not healthy after {START_SECONDS} s")
            time.sleep(0.05)

    def stop(self):
        """Stops all members. Their directories and logs are kept."""
        self.is_stopping.set()
        for restart in self.restarts:
            restart.join()
        for process in filter(None, self.processes):
            process.kill()
            process.wait()


_held: deque[socket.socket] = deque()


def free_ports(count: int) -> list[int]:
    """Reserves ports for servers that set SO_REUSEADDR. A socket stays bound to each without listening. So the system
    gives the port to nobody else, neither before its server has started nor while that is down."""
    sockets = [socket.socket() for _ in range(count)]
    for holder in sockets:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
    _held.extend(sockets)
    while len(_held) > MAX_HELD_PORTS:
        _held.popleft().close()
    return [holder.getsockname()[1] for holder in sockets]


def is_healthy(url: str) -> bool:
    """Whether a member answers a linearizable read, which is what /health does."""
    try:
        # Ignores proxies from the environment, because the member is on loopback.
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"{url}/health", timeout=2) as answer:
            return b'"health":"true"' in answer.read()
    except (urllib.error.URLError, OSError):
        return False
