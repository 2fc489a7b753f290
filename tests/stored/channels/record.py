"""Records a channel wallet with the code of the checkout in which it runs (README.md). It must run in release 10."""

import lzma
import sys
import tomllib
from itertools import count
from pathlib import Path

from msgspec import Struct, msgpack
from worlds import nested
from worlds.channels import Cluster

from curve import SecretScalar, tagged_hash
from lightning.log.certificates import state_hash
from lightning.terms import Basepoints
from lightning.values import encode
from lightning.wire import messages as wire

try:
    from cluster.protocol.machine.step import Now
    from cluster.protocol.records.log import Anchored, Record
    from cluster.signer.node.owner_commands import Answer
except ModuleNotFoundError:  # the layout of releases 10 to 13
    from cluster.machine.step import Now
    from cluster.node.owner_commands import Answer
    from cluster.records.log import Anchored, Record

PUSH_MSAT, SENT_MSAT, RECEIVED_MSAT = 300_000_000, (4_000_123, 3_000_001), (5_000_007, 6_000_000)
"""The amounts each way are those of the ended payment and of the open one."""

LISTENERS, RETURNED = ("node0", "node2"), "node2"


class Peer(Struct):
    """The peer's side of its quiet channel. Messages are as on the wire."""

    offer: bytes
    hello: bytes
    funding: tuple[bytes, int]
    sent: list[bytes]
    received: list[bytes]
    steps: list[tuple[int, int, int]]
    last_signed: bytes
    their_secrets: tuple[tuple[int, bytes], ...]
    their_points: tuple[bytes, bytes]


class Sent(Struct):
    """A payment to the peer. `request` is the letter and the signature of the client's order."""

    id: bytes
    request: tuple[bytes, bytes]
    invoice: str
    preimage: bytes


class Sample(Struct):
    """Each machine's records and anchor, the world around them, and the state that the release reported."""

    seats: dict[str, tuple[list[Record], Anchored]]
    book: bytes
    now: Now
    mined: list[tuple[int, bytes]]
    tip: int
    peer: Peer
    state: bytes
    state_hash: bytes
    sent: list[Sent]
    invoices: list[str]


def peer_secret(label):
    return SecretScalar.from_bytes(tagged_hash("test/stored peer", label.encode()))


def fix_keys(peer, name=""):
    """Give a new peer the keys that it has in every sample."""
    peer._secrets = [peer_secret(f"{name}{i}") for i in range(5)]
    peer._seed = tagged_hash(f"test/stored seed{name}")
    peer.keys = Basepoints(*(secret.point().to_bytes() for secret in peer._secrets))
    peer.node_id = peer_secret(f"{name}node").point().to_bytes()
    if hasattr(peer, "network"):
        peer.network = type(peer.network)(type(peer.network.first)(peer_secret(f"{name}node")))


def with_listeners_and_a_return():
    """Return a cluster without channels, whose members know each other's addresses, and of which one was restored."""
    from worlds.channel_addresses import Addressed
    from worlds.channel_returns import roll_back

    cluster = Addressed().configure(*LISTENERS)
    disk = list(cluster.seats[RETURNED].disk)
    cluster.wait(lambda: cluster.standing(RETURNED).can_do_without_host)
    roll_back(cluster, RETURNED, disk)
    cluster.wait(lambda: cluster.member(RETURNED).membership.is_ready)
    cluster.wait(lambda: all(cluster.standing(name).can_do_without_host for name in cluster.node_names))
    cluster.run(ms=2_000)  # the restored member pays only invoices that are dated after its return
    return cluster


def send(cluster, order, is_asked):
    """Send an order. A restored member's budgets are used up, so if it `is_asked` its owner approves."""
    try:
        from cluster.features.channels.protocol.clients.payments import PayInvoices, Progress
    except ModuleNotFoundError:
        from cluster.channels.payments import PayInvoices, Progress

    payment_id, request = order
    cluster.ask_news(PayInvoices((request,)))
    if is_asked:
        cluster.wait(lambda: cluster.payments[payment_id].progress is Progress.UNDECIDED)
        cluster.answer(RETURNED, Answer(payment_id, True))


def make_payments(cluster, is_asked):
    """End a payment each way. Then leave one held by its payee, and an invoice with half of its amount."""
    sent, invoices = [], [cluster.invoice(msat) for msat in RECEIVED_MSAT]
    orders = []
    for invoice, preimage in map(cluster.peer_invoice, SENT_MSAT):
        orders.append(cluster.order(invoice))
        payment_id, request = orders[-1]
        sent.append(Sent(payment_id, (request.letter, request.signature), invoice, preimage))
    send(cluster, orders[0], is_asked)
    assert cluster.settle_orders(orders[0])[0].preimage
    assert isinstance(cluster.be_paid(invoices[0])[0], bytes)

    cluster.peer.network.is_holding = True
    send(cluster, orders[1], is_asked)
    cluster.wait(lambda: cluster.peer.network.held)
    cluster.peer.pay(invoices[1].invoice, cluster.blocks.tip + 147, RECEIVED_MSAT[1] // 2)
    return sent, [news.invoice for news in invoices]


def peer_of(peer):
    assert peer.local[1:] == peer.remote[1:] == (len(peer.sent), len(peer.received)) and not peer.remote_next
    signed = [message for message in peer.heard if isinstance(message, wire.CommitmentSigned)]
    return Peer(
        wire.encode_message(peer._offer),
        wire.encode_message(peer._hello),
        (peer.terms.txid, peer.terms.vout),
        list(map(wire.encode_message, peer.sent)),
        list(map(wire.encode_message, peer.received)),
        [tuple(peer.local), tuple(peer.remote)],
        wire.encode_message(signed[-1]),
        peer._their_secrets,
        (peer._their_point, peer._their_next_point),
    )


def record(release):
    nested._drawn = count(10**12)  # so that no test draws an id or a preimage of the sample
    cluster = with_listeners_and_a_return() if release > 11 else Cluster()
    fix_keys(cluster.peer)
    cluster.accept(push_msat=PUSH_MSAT).exchange()
    sent, invoices = make_payments(cluster, release > 11) if release > 10 else ([], [])
    cluster.run(ms=5_000)
    state = cluster.status().state
    return Sample(
        {name: (seat.disk, seat.anchor) for name, seat in cluster.seats.items()},
        cluster.book_file(0)[0],
        cluster.now,
        [(height, mined.stripped) for height, mined in cluster.blocks.mined],
        cluster.blocks.tip,
        peer_of(cluster.peer),
        encode(state),
        state_hash(cluster.group, state),
        sent,
        invoices,
    )


if __name__ == "__main__":
    number = int(tomllib.loads(Path("pyproject.toml").read_text())["project"]["version"].split(".")[1])
    file = Path(__file__).with_name(f"release-{number}.msgpack.xz")
    file.write_bytes(lzma.compress(msgpack.encode(record(number))))
    sys.stdout.write(f"{file}: {file.stat().st_size:,} bytes\n")
