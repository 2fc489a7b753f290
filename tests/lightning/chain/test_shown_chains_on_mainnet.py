"""On mainnet a fellow's chain counts only with real work, and then one fellow shows that a member is behind."""

from contextlib import closing
from hashlib import sha256
from types import SimpleNamespace

import pytest
from btclib.block.block_header import BlockHeader
from worlds.outside import outside_data

from chain import headers
from chain.forks import Fork
from chain.headers import Headers, work_of
from chain.source import ChainFault
from cluster.features.channels.protocol.members.chain import ChainOffer
from cluster.features.channels.signer.chain.shared_chain import PATIENCE_MS, Ports, SharedChain, _usable_tip
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.blocks import HeadersAnswer
from cluster.protocol.oracles.freshness import BEHIND_MS
from lightning.sightings import Sight
from taproot import Network

NOW_S, OWN = 1_800_000_000, 951_560
START = headers._STARTS[Network.MAINNET]
QUARTER = bytes.fromhex("17081a3c")
"""The bits of a quarter of the checkpoint's difficulty, the lowest that can follow it."""


def invented(parent, bits, times):
    """Return headers that claim this difficulty, and have no work."""
    chain = []
    for time_s in times:
        chain.append(
            b"\0\0\0\x20" + parent[::-1] + bytes(32) + time_s.to_bytes(4, "little") + bits[::-1] + bytes(4)
        )
        parent = hash_of(chain[-1])
    return chain


def hash_of(raw):
    return sha256(sha256(raw).digest()).digest()[::-1]


def fork_of(file, stored):
    with closing(Headers(file, Network.MAINNET)) as store:
        store.adopt(stored, NOW_S)
    return Fork(file, Network.MAINNET)


@pytest.fixture
def real():
    raw = bytes.fromhex(outside_data("mainnet-951552-951564.hex").read_text())
    return {951_552 + n: raw[80 * n :][:80] for n in range(13)}


@pytest.fixture
def fork(tmp_path, real):
    with closing(
        fork_of(tmp_path / "headers", [raw for height, raw in real.items() if height <= OWN])
    ) as fork:
        yield fork


@pytest.mark.parametrize("parent", [START.height, OWN - 3, OWN])
@pytest.mark.parametrize("bits", [START.next_bits, bytes.fromhex("207fffff")], ids=["no work", "easy"])
def test_headers_without_work_are_refused_at_any_fork_point(fork, parent, bits):
    tries = (invented(fork.hash_at(parent), bits, [NOW_S - n]) for n in range(64))
    with pytest.raises(ChainFault):
        fork.extend(min(tries, key=lambda chain: hash_of(chain[0])), NOW_S)
    assert _usable_tip(fork, OWN) == OWN


def test_a_longer_fork_that_lowers_the_difficulty_needs_more_work_than_the_blocks_that_it_replaces(
    tmp_path, monkeypatch
):
    """Work is granted to whoever claims it, so this checks how much must be claimed."""
    monkeypatch.setattr(BlockHeader, "assert_valid_pow", lambda *_: None)
    first_s = NOW_S - 100 * 86_400
    period = invented(
        START.hash, START.next_bits, [*range(first_s, first_s + 600 * 2_015, 600), first_s + 1_209_600]
    )
    own = period + invented(
        hash_of(period[-1]), START.next_bits, range(first_s + 1_210_000, first_s + 1_210_010)
    )
    [late], tip = invented(hash_of(period[-2]), START.next_bits, [NOW_S - 1_000]), START.height + len(own)
    cheap = [late, *invented(hash_of(late), QUARTER, range(NOW_S - 999, NOW_S - 958))]
    assert work_of(cheap[:-2]) < work_of(own[-11:]) < work_of(cheap) + 11
    with closing(fork_of(tmp_path / "headers", own)) as fork:
        with pytest.raises(ChainFault, match="difficulty"):
            fork.extend([late, *invented(hash_of(late), bytes.fromhex("17081a3d"), [NOW_S])], NOW_S)
        fork.extend(cheap[:-2], NOW_S)
        assert fork.height > tip and _usable_tip(fork, tip) == 0
        fork.extend(cheap[-2:], NOW_S)
        assert _usable_tip(fork, tip) == fork.height


@pytest.mark.parametrize(
    ("network", "shown", "is_behind"),
    [("mainnet", 3, True), ("mainnet", 2, False), ("mainnet", 0, False), ("signet", 3, False)],
)
def test_one_fellow_s_real_headers_show_a_member_to_be_behind_only_on_mainnet(
    fork, real, network, shown, is_behind
):
    group = SimpleNamespace(network=network, f=1, members=(b"me", b"fellow", b"other"))
    outlook = SimpleNamespace(sight=Sight(OWN, 0, {}), covers=lambda channel: True)
    work, sent = SimpleNamespace(watches=[SimpleNamespace(channel=b"")]), []
    claiming = SimpleNamespace(
        look=lambda: outlook, chain_work=lambda: work, show=lambda *_: None, shown_scripts=lambda key: {}
    )
    ports = Ports(ChainOffer(), lambda to, said, turn: sent.append(said), None, None, lambda: fork, ())
    shared = SharedChain(
        SimpleNamespace(group=group, index=0), claiming, SimpleNamespace(exit_feerate=0), ports
    )
    shared._tell_owner = lambda turn: None

    def tick(at_ms):
        turn = SimpleNamespace(now=Now(1_000 * NOW_S, at_ms), random=lambda: b"s" * 32)
        shared.receive(b"fellow", SimpleNamespace(body=ChainOffer(OWN + 100, True), session=b""), turn)
        shared.tick(turn)
        return turn

    tick(0)
    answer = HeadersAnswer(tuple(real[OWN + 1 + n] for n in range(shown)))
    assert shared.take_answer(b"fellow", b"s" * 32, answer, tick(PATIENCE_MS))
    for at_ms in (PATIENCE_MS, PATIENCE_MS, PATIENCE_MS + BEHIND_MS - 1):
        tick(at_ms)
        assert not claiming.is_behind
    tick(PATIENCE_MS + BEHIND_MS)
    assert claiming.is_behind == is_behind
