# tier: ci
"""The constants of each network, against btcd on that network. It has no peers, and listens on loopback."""

from contextlib import closing

import pytest
from btclib.p2p import magic_from_network
from coincurve import PublicKey
from worlds.btcd import Btcd, program
from worlds.socks import proxy
from worlds.waiting import polls

from chain.connection import PORTS, PeerConnection
from chain.encrypted import EncryptedTransport
from chain.headers import Headers
from taproot import Network, PublicWallet, WalletPath

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

ONION = "a" * 16 + ".onion"


@pytest.mark.parametrize("network", list(Network))
def test_magic_genesis_block_addresses_and_port(network, tmp_path):
    wallet = PublicWallet.of_key(network, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32))
    with (
        proxy({}) as tor,
        Btcd(
            tmp_path / "btcd", network=network.value, more=[f"--onion={tor.where}", f"--connect={ONION}"]
        ) as node,
    ):
        transport = EncryptedTransport.fresh(magic_from_network(network.value))
        with closing(PeerConnection("127.0.0.1", node.port, network, transport)) as line:
            assert (line.has_filters, line.is_pruned, line.takes_no_transactions) == (True, False, "")
        if network is not Network.MAINNET:  # which starts later: test_real_headers.py
            assert Headers(tmp_path / "headers", network).hash_at(0).hex() == node("getblockhash", 0)
        assert node("validateaddress", wallet.address(WalletPath(0, 0)))["isvalid"]
        for _ in polls(pause_s=0.05):  # btcd asks our proxy for that peer at the network's default port
            if tor.asked:
                break
        assert tor.asked[0] == f"{ONION}:{PORTS[network]}"
