"""The baseline for the cluster table: the same messages, sockets, commits and crypto, with no other work.

Nothing is parsed or evaluated. A relay process stands in for the coordinator (one ROUTER socket, CURVE), and
one process per node and a client connect to it (DEALER, CURVE). Dummy messages of real sizes make the round
trips that the client waits for: request, propose, verdict and nonces, order, partial signatures, final. Other
traffic (status updates for the client, the result for the nodes) is omitted.

The four commits on the critical path run in series: the coordinator's request, a node's verdict, its partial
signature, and the coordinator's result. The crypto is the bare C calls of the coordinator and of one signer
(the others run in parallel): BIP 445, and Ed25519 over those messages. Message and commit sizes come from a
real signature (`bench.signers.observed`).

For one input on two idle EPYC cores, messages take 0.28 ms, the commits 0.36, BIP 445 0.28 and Ed25519 0.69.
"""

from __future__ import annotations

import json
import sqlite3
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from statistics import median

import zmq
from nacl.bindings import crypto_sign, crypto_sign_open, crypto_sign_seed_keypair

from bench.cryptography.crypto import Rivals
from bench.signers.observed import Commits, Sizes
from cluster.io.storage.database import LOG_PAGES
from cluster.io.transport.profile import DEALER_OPTIONS, ROUTER_OPTIONS

ROOT = Path(__file__).resolve().parents[2]
TAIL = bytes(64)  # stands in for a message's signature
ID_BYTES = 4  # each dummy message starts with its request id

Socket = zmq.Socket[bytes]


def message(request: bytes, size: int) -> list[bytes]:
    """Return the one frame of a dummy message of `size` bytes for `request`."""
    return [request + bytes(size - ID_BYTES) + TAIL]


def bind(context: zmq.Context[Socket], secret: bytes) -> Socket:
    """Return a ROUTER socket with the coordinator's options, except ZAP, which runs only once per connection."""
    socket = context.socket(zmq.ROUTER)
    socket.curve_secretkey = secret
    zap_options = (zmq.SocketOption.ZAP_DOMAIN, zmq.SocketOption.ZAP_ENFORCE_DOMAIN)
    for option, value in ROUTER_OPTIONS.items():
        if option not in zap_options:
            socket.setsockopt(option, value)
    return socket


def connect(context: zmq.Context[Socket], name: str, endpoint: str, server: bytes) -> Socket:
    """Return a DEALER socket with a node's options, connected to `endpoint`."""
    socket = context.socket(zmq.DEALER)
    socket.curve_publickey, socket.curve_secretkey = zmq.curve_keypair()
    socket.curve_serverkey = server
    for option, value in DEALER_OPTIONS.items():
        socket.setsockopt(option, value)
    socket.setsockopt(zmq.ROUTING_ID, name.encode())
    socket.connect(endpoint)
    return socket


def relay(secret: bytes, sizes: Sizes, t: int, n: int) -> None:
    """Act as the coordinator: relay the rounds of any number of signatures."""
    socket = bind(zmq.Context(), secret)
    print(socket.bind_to_random_port("tcp://127.0.0.1"), flush=True)
    nodes = [f"node-{i}".encode() for i in range(n)]
    seen: set[bytes] = set()
    while len(seen) < n:
        seen.add(socket.recv_multipart()[0])
    print("all nodes are here", flush=True)
    ready: dict[bytes, list[bytes]] = {}
    signed: dict[bytes, int] = {}
    while True:
        sender, frame = socket.recv_multipart()
        body = frame[: -len(TAIL)]
        request = body[:ID_BYTES]
        if sender == b"client":
            ready[request], signed[request] = [], 0
            for node in nodes:
                socket.send_multipart([node, *message(request, sizes.propose)])
        elif len(body) == sizes.nonces and request in ready:
            ready[request].append(sender)
            if len(ready[request]) == t:
                for node in ready.pop(request):
                    socket.send_multipart([node, *message(request, sizes.order)])
        elif len(body) == sizes.psigs:
            signed[request] += 1
            if signed[request] == t:
                del signed[request]
                socket.send_multipart([b"client", *message(request, sizes.final)])


def answer(name: str, endpoint: str, server: bytes, sizes: Sizes) -> None:
    """Act as a node: reply with two messages to a proposal, and one to an order."""
    socket = connect(zmq.Context(), name, endpoint, server)
    socket.send(b"here" + TAIL)
    while True:
        body = socket.recv()[: -len(TAIL)]
        request = body[:ID_BYTES]
        if len(body) == sizes.propose:
            socket.send_multipart(message(request, sizes.verdict))
            socket.send_multipart(message(request, sizes.nonces))
        else:
            socket.send_multipart(message(request, sizes.psigs))


class Echo:
    """The baseline's client, which times round trips through the relay and its nodes."""

    def __init__(self, socket: Socket, sizes: Sizes) -> None:
        self._socket = socket
        self._sizes = sizes
        self._number = 0

    def run(self, count: int, *, in_flight: int = 1) -> list[float]:
        """Run `count` dummy requests, `in_flight` at a time, and return each one's latency in milliseconds."""
        taken: list[float] = []
        began: dict[bytes, float] = {}
        asked = 0
        while len(taken) < count:
            while asked < count and len(began) < in_flight:
                self._number += 1
                asked += 1
                request = self._number.to_bytes(ID_BYTES)
                began[request] = time.perf_counter()
                self._socket.send_multipart(message(request, self._sizes.request))
            body = self._socket.recv()
            taken.append((time.perf_counter() - began.pop(body[:ID_BYTES])) * 1000)
        return taken


@contextmanager
def echoing(sizes: Sizes, *, t: int, n: int) -> Iterator[Echo]:
    """Start the relay and node processes and yield their client. The processes are killed on exit."""
    public, secret = zmq.curve_keypair()
    what = json.dumps({"sizes": asdict(sizes), "t": t, "n": n})
    command = [sys.executable, "-m", "bench.signers.floor"]
    context: zmq.Context[Socket] = zmq.Context()
    first = subprocess.Popen(
        [*command, "relay", what, secret.decode()], cwd=ROOT, stdout=subprocess.PIPE, text=True
    )
    running = [first]
    try:
        assert first.stdout is not None
        endpoint = f"tcp://127.0.0.1:{int(first.stdout.readline())}"
        for i in range(n):
            node = [*command, f"node-{i}", what, endpoint, public.decode()]
            running.append(subprocess.Popen(node, cwd=ROOT, text=True))
        first.stdout.readline()
        socket = connect(context, "client", endpoint, public)
        socket.setsockopt(zmq.RCVTIMEO, 20_000)
        yield Echo(socket, sizes)
    finally:
        for process in running:
            process.kill()
            process.wait()
        context.destroy(linger=0)


class Ledger:
    """A bare SQLite database that replays a signature's durable commits (WAL, synchronous=FULL)."""

    def __init__(self, path: Path, commits: Commits) -> None:
        self._series = [[(bytes(size),) for size in sizes] for sizes in commits.series]
        self._database = sqlite3.connect(path, isolation_level=None)
        self._database.execute("PRAGMA journal_mode=WAL")
        self._database.execute("PRAGMA synchronous=FULL")
        self._database.execute(f"PRAGMA wal_autocheckpoint={LOG_PAGES}")
        self._database.execute("CREATE TABLE record (height INTEGER PRIMARY KEY, body BLOB)")

    def run(self, count: int, *, shared_by: int = 1) -> list[float]:
        """Return `count` timings (ms) of the four commits in series, each batching `shared_by` signatures."""
        taken = []
        for _ in range(count):
            started = time.perf_counter()
            for rows in self._series:
                self._database.execute("BEGIN IMMEDIATE")
                self._database.executemany("INSERT INTO record (body) VALUES (?)", rows * shared_by)
                self._database.execute("COMMIT")
            taken.append((time.perf_counter() - started) * 1000)
        return taken

    def close(self) -> None:
        """Close the database."""
        self._database.close()


def crypto_ms(rivals: Rivals, *, inputs: int) -> tuple[float, float]:
    """Return the wall-clock milliseconds of the bare C calls to sign `inputs` inputs.

    Returns:
        The time for one signer (including its self-check), and the time for the coordinator.
    """
    signer = coordinator = 0.0
    for _ in range(inputs):
        nonce, sign, close = rivals.raw_nonce(), rivals.raw_sign(self_check=True), rivals.raw_coordinator()
        began = time.perf_counter()
        nonce()
        sign()
        between = time.perf_counter()
        close()
        signer += between - began
        coordinator += time.perf_counter() - between
    return signer * 1000, coordinator * 1000


class Seals:
    """Times the Ed25519 signing and verification that each party does for messages of the given sizes."""

    def __init__(self, sizes: Sizes, *, t: int, n: int) -> None:
        self._public, self._secret = crypto_sign_seed_keypair(bytes(32))
        self._signed = {size: crypto_sign(bytes(size), self._secret) for size in asdict(sizes).values()}
        self._sizes, self._t, self._n = sizes, t, n

    def run(self) -> tuple[float, float, float, float]:
        """Return the Ed25519 milliseconds of the client, the coordinator, a node's verdict and its signing round."""
        sizes, t, n = self._sizes, self._t, self._n
        client = self._ms(signs=[sizes.request], verifies=[sizes.final])
        coordinator = self._ms(
            signs=[*[sizes.propose] * n, *[sizes.order] * t, sizes.final],
            verifies=[sizes.request, *[sizes.verdict, sizes.nonces, sizes.psigs] * t],
        )
        judging = self._ms(signs=[sizes.verdict, sizes.nonces], verifies=[sizes.propose, sizes.request])
        signing = self._ms(signs=[sizes.psigs], verifies=[sizes.order, *[sizes.verdict, sizes.nonces] * t])
        return client, coordinator, judging, signing

    def _ms(self, *, signs: Sequence[int], verifies: Sequence[int]) -> float:
        began = time.perf_counter()
        for size in signs:
            crypto_sign(self._signed[size][64:], self._secret)
        for size in verifies:
            crypto_sign_open(self._signed[size], self._public)
        return (time.perf_counter() - began) * 1000


class Baseline:
    """The baseline's measurements by component. `ms` is the sum of their medians."""

    def __init__(self) -> None:
        self.messages: list[float] = []
        self.commits: list[float] = []
        self.crypto: list[float] = []
        self.seals: list[float] = []

    def add(
        self,
        messages: Sequence[float],
        commits: Sequence[float],
        crypto: Sequence[float],
        seals: Sequence[float],
    ) -> None:
        """Add the measurements of one batch."""
        self.messages += messages
        self.commits += commits
        self.crypto += crypto
        self.seals += seals

    @property
    def parts(self) -> tuple[float, float, float, float]:
        """The median milliseconds for messages, commits, BIP 445 and Ed25519."""
        return median(self.messages), median(self.commits), median(self.crypto), median(self.seals)

    @property
    def ms(self) -> float:
        """The lower bound on the latency of a cluster of this shape on this machine."""
        return sum(self.parts)


def main() -> None:
    """Run one baseline process, `relay` or a node, with the message sizes given as JSON."""
    role, what, *rest = sys.argv[1:]
    data = json.loads(what)
    sizes = Sizes(**data["sizes"])
    if role == "relay":
        relay(rest[0].encode(), sizes, data["t"], data["n"])
    else:
        answer(role, rest[0], rest[1].encode(), sizes)


if __name__ == "__main__":
    main()
