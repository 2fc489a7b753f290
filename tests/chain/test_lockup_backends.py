# tier: all
"""Each kind of chain backend finds a loop out's lockup, broadcasts its claim and sees that mined."""

import os
import socket
from contextlib import closing, suppress

import pytest
from btclib.script import ScriptPubKey
from msgspec.structs import replace
from worlds.btcd import FAUCET, Btcd
from worlds.core_double import CoreDouble
from worlds.waiting import polls

from assent._client.channels.loop_out.rules import claim_tx, obstacle
from assent._client.channels.loop_out.watching import LockupWatch
from assent._client.channels.loop_secrets import LoopSecrets
from chain.source import ChainFault, NoEvidence
from cluster.io.walletdb.backend_config import NodeBackend
from cluster.io.walletdb.backends import connect_backends, split_backends
from cluster.protocol.records.client.loop_outs import LoopOffer
from lightning.bolt3.tx import Output
from tests.chain.test_servers import caught_up, electrum, pytestmark, rpc  # noqa: F401


@pytest.fixture(scope="module")
def core(tmp_path_factory):
    with Btcd(tmp_path_factory.mktemp("btcd"), FAUCET) as node, CoreDouble(node) as double:
        node.mine(460)
        yield double


@pytest.mark.parametrize("kind", ["peer", "rpc", "electrum"])
def test_a_lockup_and_its_replaced_claim_are_found(core, kind, request, tmp_path):
    node, secrets, theirs = core.node, LoopSecrets(os.urandom(64)), LoopSecrets(os.urandom(64)).claim_key
    height, keys = node("getblockcount"), (theirs, secrets.claim_key)
    offer = LoopOffer("", b"", secrets.payment_hash, 51_000, 50_000, 200, *keys, height + 144, height)
    watch, backend = (
        LockupWatch(offer),
        NodeBackend(node.where) if kind == "peer" else request.getfixturevalue(kind),
    )
    with closing(connect_backends(tmp_path / "headers.sqlite3", "regtest", [backend])) as source:

        def found_after(blocks):
            node.mine(blocks)
            caught_up(source, core)
            return watch.outputs(source, source.follow())

        assert not found_after(1)
        node.give(ScriptPubKey(watch.lockup.script, "regtest").address, 50_000)
        [locked], tip = found_after(6), source.follow()
        assert obstacle(offer, locked, tip, tip.time_s, 200) is None
        for sats in (49_848, 49_696):
            claim = claim_tx(locked.coin, sats, b"\x51\x20" + theirs[1:])
            claim = replace(claim, spent=(Output(locked.sats, watch.lockup.script),))
            with suppress(NoEvidence):
                source.sender(is_urgent=True).offer(secrets.signed(claim, watch.lockup.claim))
            assert any(claim.txid()[::-1].hex() in node("getrawmempool") for _ in polls("it is not taken"))
        assert found_after(1)[0].spender.txid == claim.txid()


def test_a_peer_gives_its_tip_alone_while_the_other_one_is_down(core, tmp_path):
    with socket.socket() as unheard:
        unheard.bind(("127.0.0.1", 0))
        places = NodeBackend(f"127.0.0.1:{unheard.getsockname()[1]}"), NodeBackend(core.node.where)
        with pytest.raises(ChainFault):
            connect_backends(tmp_path / "headers", "regtest", places)
    file, alone = split_backends(tmp_path / "headers", places)[1]
    with closing(connect_backends(file, "regtest", alone)) as source:
        assert source.follow().height == core.node("getblockcount")
