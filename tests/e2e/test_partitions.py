"""Network partitions, simulated both by cutting links and by a stalling proxy.

After healing, the waiting payment is signed, and an order that arrives after an owner's
rejection is refused. A connection and its queued messages are dropped after 5 s of silence, and an honest
coordinator orders nothing that expires within 15 s. An order that arrives after its nonces, approvals or
request expired therefore needs an attacker; see tests/cluster/stories/test_story_stale_orders.py.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest
import zmq
from e2e.chaos_proxy import ChaosProxy
from e2e.crash_cluster import CrashCluster, audit, profiles
from e2e.namespaces import BRIDGE_ADDRESS, Cables, cables, can_make
from worlds.ports import free_port
from worlds.waiting import eventually

from assent.demo.local_cluster import COORDINATOR
from cluster.io.transport.profile import DEALER_OPTIONS
from cluster.protocol.messages.codec import Message, open_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.transcripts import read_transcript

HEARTBEAT_S = 5.0
NODES = ("home", "phone", "offline")


@dataclass
class Parted(CrashCluster):
    """A cluster whose nodes can each run in their own network namespace."""

    lines: Cables | None = None

    def words(self, name: str, *typed: str, **how) -> list[str]:
        """Run nodes in their namespaces, and coordinator and client at the bridge. Owners need no network."""
        inside = []
        if self.lines is not None and (name not in NODES or typed[:2] == ("node", "run")):
            inside = self.lines.inside(name if name in NODES else "")
        return [*inside, *super().words(name, *typed, **how)]


@dataclass
class Network:
    """A running cluster and the means to partition it."""

    cluster: Parted
    cut: Callable[..., None]
    heal: Callable[..., None]
    number: int = field(default=0)

    def ask(self) -> Callable[[], object]:
        """Request a signature, and return a function that waits for it and verifies it."""
        self.number += 1
        psbt = self.cluster.payment("w", f"p{self.number}")
        asking = self.cluster.begin_sign("w", psbt)

        def signed() -> None:
            done = self.cluster.finish(asking)
            assert done.code == 0, done
            self.cluster.verify("w", psbt, done)

        return signed


@pytest.fixture(
    params=[
        "proxy",
        pytest.param(
            "namespaces", marks=pytest.mark.skipif(not can_make(), reason="no network namespaces here")
        ),
    ]
)
def network(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Network]:
    """A running cluster with a wallet. Offline is stopped, so both home and phone must sign."""
    port, inner = free_port(), free_port()
    with ExitStack() as stack:
        if request.param == "proxy":
            endpoint, bind, lines = f"tcp://127.0.0.1:{port}", f"tcp://127.0.0.1:{inner}", None
        else:
            endpoint, bind = f"tcp://{BRIDGE_ADDRESS}:{port}", ""
            lines = stack.enter_context(cables(NODES))
        cluster = Parted(tmp_path / "c", profiles(), kdf_memory_mib=19, endpoint=endpoint, bind=bind)
        cluster.create()
        cluster.accept_roster()
        cluster.lines = lines
        stack.enter_context(cluster)
        if lines is None:
            proxy = stack.enter_context(
                ChaosProxy(port, inner, lambda: {name: one.pid for name, one in cluster.running.items()})
            )
            made = Network(cluster, proxy.cut, proxy.heal)
        else:
            made = Network(cluster, lines.cut, lines.heal)
        cluster.start(COORDINATOR, *NODES)
        done = cluster.keygen("w", 2)
        cluster.await_wallet("w", done.need()["descriptor"])
        cluster.stop("offline")
        yield made
        cluster.close()
        print(audit(cluster))


def wrote(cluster: CrashCluster, name: str, what: str, kind: str) -> int:
    """Count the records that a party stored, or the messages that it sent, of one kind."""
    return sum(kind in event.get(what, ()) for event in cluster.events(name))


wait_for = partial(eventually, pause_s=0.01)


def test_after_healing_the_waiting_payment_is_signed(network: Network) -> None:
    """The options bound the wait for a connection. test_story_network.py bounds the rest, by a simulated clock."""
    assert DEALER_OPTIONS[zmq.RECONNECT_IVL_MAX] <= 1000 * HEARTBEAT_S
    assert 0 < DEALER_OPTIONS[zmq.CONNECT_TIMEOUT] <= 1000 * HEARTBEAT_S
    network.ask()()
    for parties, seconds in ((("home",), 1.0), (("home", "phone"), 12.0)):
        network.cut(*parties)
        signed = network.ask()
        time.sleep(seconds)
        before = wrote(network.cluster, COORDINATOR, "record", "final")
        network.heal(*parties)
        wait_for(lambda before=before: wrote(network.cluster, COORDINATOR, "record", "final") > before)  # type: ignore[misc]
        signed()


def heard(cluster: CrashCluster, name: str, kind: Kind) -> list[Message]:
    """Return the messages of one kind that a party received."""
    frames = read_transcript(cluster.transcript(name).read_bytes()).frames
    messages = (open_message(f.letter, f.signature, f.sender) for f in frames if f.heard)
    return [message for message in messages if message.header.kind is kind]


def test_an_order_that_comes_after_its_owners_no_is_not_obeyed(network: Network) -> None:
    """Phone is delayed until home has sent its nonces, so the order is sent after home is cut off."""
    cluster = network.cluster
    given, signed = wrote(cluster, COORDINATOR, "letter", "ORDER"), wrote(cluster, "home", "record", "signed")
    cluster.running["phone"].send_signal(signal.SIGSTOP)
    asking = cluster.begin_sign("w", cluster.payment("w", "stale"))
    wait_for(lambda: bool(heard(cluster, COORDINATOR, Kind.NONCES)))
    network.cut("home")
    cluster.running["phone"].send_signal(signal.SIGCONT)
    wait_for(lambda: wrote(cluster, COORDINATOR, "letter", "ORDER") == given + 2)
    assert not heard(cluster, "home", Kind.ORDER)
    (proposal, *_) = heard(cluster, "home", Kind.PROPOSE)
    cluster.say_yes("home", proposal.header.request_id.hex(), yes=False)
    network.heal("home")
    wait_for(lambda: bool(heard(cluster, "home", Kind.ORDER)))
    time.sleep(1)
    asking.kill()
    asking.communicate()
    assert wrote(cluster, "home", "record", "signed") == signed
    network.ask()()
