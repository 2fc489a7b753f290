"""Records a wallet that forwards and loops out, with its client's data directory (README.md)."""

import io
import lzma
import re
import sys
from contextlib import redirect_stderr, redirect_stdout
from hashlib import sha256
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pytest
from msgspec import Struct, msgpack
from stored.archives import RELEASE, ROOT
from stored.channels.record import Peer, fix_keys, peer_of
from worlds import nested
from worlds.bolt_peer import BoltPeer
from worlds.channel_client import Hosted, lay_down
from worlds.channels import NODE_ID
from worlds.forwarding_host import Forwarding
from worlds.homely import PASS
from worlds.many_peers import Many
from worlds.paper_loops import Looper, _adopt
from worlds.reverse_provider import ReverseSwap

from cluster.features.channels.protocol.clients.payments import UseHint
from cluster.protocol.machine.step import Now
from cluster.protocol.records.log import Anchored, Record
from lightning.invoices import Hint, write_invoice
from lightning.log.certificates import state_hash
from lightning.values import encode

PEERS = "up", "down"


class RoutingSample(Struct):
    """`client` has that directory's files, and `forwarded` the open forward's invoice and preimage."""

    seats: dict[str, tuple[list[Record], Anchored]]
    client: dict[str, bytes]
    books: list[bytes]
    now: Now
    mined: list[tuple[int, bytes]]
    tip: int
    peers: list[Peer]
    state: bytes
    state_hash: bytes
    policy_digest: bytes
    forwarded: tuple[str, bytes]
    swap: ReverseSwap


class Routing(Forwarding, Hosted, Many):
    """The peer `up` pays `down` through us, and is also the loop out's provider."""

    def __init__(self, **more):
        super().__init__(2, 3, **more)
        fix_keys(self.peer, "up")


def file_of(release):
    return Path(__file__).with_name(f"routing-{release}.msgpack.xz")


def given_path(peer):
    return Hint(NODE_ID, 700 << 40, 1_000, 1, 80), Hint(peer.node_id, 2**64 - 1, 1_000, 1_000, 288)


def client_of(cluster, root, patch, capsys):
    """Return a copy of the client in `root`/made, with the transport secret that it has in every sample."""
    looper = Looper(cluster, root, patch, capsys)
    looper.keys.transport = lambda: SimpleNamespace(secret=bytes(range(32)))
    return looper


def _with_two_channels(root, patch):
    cluster = lay_down(root, patch, Routing)
    cluster.up, cluster.down = cluster.peer, BoltPeer()
    cluster.ids = {cluster.up: cluster.channel_id}
    fix_keys(cluster.down, "down")
    cluster.use(cluster.down)
    cluster.ids[cluster.down] = cluster.accept().channel_id
    cluster.use(cluster.up)
    policy = (ROOT / "configs/routing.yaml").read_text().replace("laptop", "client")
    policy = re.sub("node:[0-9a-f]{66}", f"node:{cluster.up.node_id.hex()}", policy)
    for digit, channel_id in zip("ab", cluster.ids.values(), strict=True):
        policy = policy.replace(64 * digit, channel_id.hex())
    for name in cluster.node_names:
        _adopt(cluster, name, policy)
    cluster.run(ms=6_000)
    return cluster


def _make_forwards(cluster):
    """Settle a forward and fail one. Return the invoice and the preimage of a third, which its payee holds."""
    assert isinstance(cluster.forward().result, bytes)
    assert isinstance(cluster.forward(secret=nested.fresh()).result, int)
    preimage, network = cluster.held().preimage, cluster.down.network
    return write_invoice(network.first, "regtest", network.invoices[sha256(preimage).digest()][1]), preimage


def record(root, patch, capsys):
    patch.setattr(nested, "_drawn", count(10**12))  # so that no test draws an id or a preimage of the sample
    cluster = _with_two_channels(root, patch)
    assert cluster.ask_news(UseHint(cluster.ids[cluster.down], (given_path(cluster.down),))).refused is None
    forwarded, looper = _make_forwards(cluster), client_of(cluster, root, patch, capsys)
    with looper.provider:
        looper.start()
    cluster.run(ms=5_000)
    looper("channel", "list", *PASS)
    state, client = cluster.status().state, root / "client"
    return RoutingSample(
        {name: (seat.disk, seat.anchor) for name, seat in cluster.seats.items()},
        {str(file.relative_to(client)): file.read_bytes() for file in client.rglob("*") if file.is_file()},
        [cluster.book_file(serial)[0] for serial in range(len(PEERS))],
        cluster.now,
        [(height, mined.stripped) for height, mined in cluster.blocks.mined],
        cluster.blocks.tip,
        list(map(peer_of, cluster.ids)),
        encode(state),
        state_hash(cluster.group, state),
        cluster.member("node0").loans.profile.digest,
        forwarded,
        looper.swap,
    )


class _Output(io.StringIO):
    """Stands in for pytest's `capsys`."""

    def readouterr(self):
        text = self.getvalue()
        self.truncate(self.seek(0))
        return text, ""


if __name__ == "__main__":
    with (
        TemporaryDirectory() as root,
        pytest.MonkeyPatch.context() as patch,
        redirect_stdout(_Output()) as out,
        redirect_stderr(io.StringIO()),
    ):
        sample = record(Path(root), patch, out)
    size = file_of(RELEASE).write_bytes(lzma.compress(msgpack.encode(sample)))
    sys.stdout.write(f"{file_of(RELEASE)}: {size:,} bytes\n")
