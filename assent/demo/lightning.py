"""The Lightning demo: two clusters open a channel, one pays the other, and a theft is refused.

Each cluster has three nodes and a coordinator as real processes on loopback, with the ready policy for channels. The
two hosts speak the Lightning protocol to each other.
"""

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from assent.demo.chain_server import ChainServer
from assent.demo.demo import CHAIN_AGE_S, FEE_RATE, KDF_MEMORY_MIB, PROFILES
from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster, free_port
from assent.demo.narration import Narration
from assent.demo.regtest import COINBASE_MATURITY, RegtestChain
from cluster.admin.control.pending import RequestShown
from cluster.errors import ChainError, ClusterError
from taproot import Network, address_to_script

__all__ = ["LightningDemo"]


WALLET = "channels"
MEMBERS = ("home", "office", "cloud")
CHANNEL_SATS, PAID_SATS, STOLEN_SATS = 2_000_000, 2_100, 1_500_000

_BOOK_BITS = 9
"""The smallest book, which is dealt in a moment and serves for a few hundred payments."""

_FUNDED_DEPTH = 6
_PATIENCE_S = 120


class LightningDemo:
    """One run in the new directory `root`. `tell` receives each line, and `popen` starts each process."""

    STEPS = 6

    def __init__(
        self, root: Path, tell: Callable[[str], None], popen: Callable[..., Any] = subprocess.Popen
    ) -> None:
        self.root, self._story = root, Narration(tell, self.STEPS)
        profiles = dict.fromkeys(MEMBERS, PROFILES["home"])
        self._customer, self._shop = (
            LocalCluster(root / name, profiles, KDF_MEMORY_MIB, popen=popen, has_anchors=True)
            for name in ("customer", "shop")
        )
        self._clusters = {"customer": self._customer, "shop": self._shop}
        self._shop_address = f"127.0.0.1:{free_port()}"

    def run(self) -> dict[str, object]:
        """Run every step and return the results for `--json`. Raise ClusterError if a step does not go as expected."""
        self.root.mkdir(mode=0o700, parents=True)
        with self._story.reassuring(), ExitStack() as stack:
            chain = stack.enter_context(RegtestChain(self.root / "chain", int(time.time()) - CHAIN_AGE_S))
            server = stack.enter_context(ChainServer(chain))
            self._start(stack, server)
            self._make_wallets(chain, server)
            stack.enter_context(_mining(chain, server))
            facts = {"channel": self._open(), "paid": self._pay(), "refused": self._steal()}
        self._story.end(self.root, "assent pages hold-a-channel   (how to set this up on your own devices)")
        return {**facts, "seconds": self._story.seconds, "files": str(self.root)}

    def _start(self, stack: ExitStack, server: ChainServer) -> None:
        self._story.step(
            "Start two clusters, a customer's and a shop's, each with three nodes and a coordinator"
        )
        for name, cluster in self._clusters.items():
            self._story.note(f"making the keys of the {name}'s devices, and starting them")
            stack.enter_context(cluster).create()
            cluster.accept_roster(by_command=False)
            for device in (CLIENT, *MEMBERS):
                cluster.configure(device, f"chain: {{kind: electrum, url: '{server.url}'}}")
            if cluster is self._shop:
                cluster.configure(COORDINATOR, f"lightning_listen: {self._shop_address}")
            cluster.start(COORDINATOR, *MEMBERS)

    def _make_wallets(self, chain: RegtestChain, server: ChainServer) -> None:
        self._story.step("Generate a 2-of-3 channel wallet in each; no device ever has its private key")
        for name, cluster in self._clusters.items():
            self._story.note(f"the {name}'s nodes generate a key, and their owners approve the wallet")
            cluster.approve_wallet(cluster.begin(CLIENT, "channel", "setup"), WALLET)
        self._story.step(
            "Fund both on a private chain, and deal each a book of locked secrets for one channel"
        )
        for name, cluster in self._clusters.items():
            self._story.note(f"mining two coins for the {name}, and dealing its book")
            address = cluster.run(CLIENT, "receive", "--wallet", WALLET).need()["address"]
            with server.turn:  # the second coin stays free to pay for a forced close
                chain.mine_empty(2, script=address_to_script(str(address), Network.REGTEST))
            _command(cluster, "channel", "deal", "--bits", str(_BOOK_BITS))
        with server.turn:
            chain.mine_empty(COINBASE_MATURITY)

    def _open(self) -> Mapping[str, object]:
        self._story.step(f"Open a Taproot channel of {CHANNEL_SATS:_}sat from the customer to the shop")
        peer = f"{_command(self._shop, 'channel', 'list')['node_id']}@{self._shop_address}"
        options = ("--fee", FEE_RATE, "--wait", f"{_PATIENCE_S}s")
        self._story.note(
            "the hosts agree on the channel, and the nodes sign an exit before they sign the funding"
        )
        channel = _command(self._customer, "channel", "open", peer, f"{CHANNEL_SATS}sat", *options)
        self._story.note(f"funded by {channel['funding_txid']}")
        _until("the shop sees the channel", lambda: _channel(self._shop)["phase"] == "open", pause_s=1)
        self._story.note("on both sides, any two nodes can now close it without the peer")
        return channel

    def _pay(self) -> Mapping[str, object]:
        self._story.step(
            f"Pay the shop's invoice of {PAID_SATS:_}sat: each node's policy approves it by itself"
        )
        invoice = self._invoice(PAID_SATS, "a coffee")
        self._story.note("the shop has made the invoice, and the customer pays it")
        paid = _command(self._customer, "pay", invoice, "--wait", f"{_PATIENCE_S}s")
        preimage = paid["payment"]["invoice"]["preimage"]
        self._story.note(f"receipt (preimage): {preimage}")
        _until("the shop has the money", lambda: _channel(self._shop)["ours_sats"] == PAID_SATS, pause_s=1)
        self._story.note(f"the shop's nodes have certified its new balance of {PAID_SATS:_}sat")
        return {"invoice": invoice, "preimage": preimage, "sats": PAID_SATS}

    def _steal(self) -> Mapping[str, object]:
        self._story.step(f"Try to steal {STOLEN_SATS:_}sat with the customer's laptop and its passphrase")
        invoice, customer = self._invoice(STOLEN_SATS, "urgent!!"), self._customer
        self._story.note("the thief runs `assent pay` with an invoice for that much")
        thief = customer.begin(CLIENT, "pay", invoice, "--wait", f"{_PATIENCE_S}s")
        try:
            asked = {name: _asked(customer, name) for name in MEMBERS}
            self._story.note("no node approves that much by itself; each asks its owner, and shows:")
            for line in asked[MEMBERS[0]].lines:
                self._story.note(f"    {line}")
            customer.node(MEMBERS[0]).refuse(asked[MEMBERS[0]].id)
            done = customer.finish(thief, 2 * _PATIENCE_S)
        finally:
            thief.kill()
        left_sats = _channel(customer)["ours_sats"]
        if done.facts.get("outcome") != "not_paid" or left_sats != CHANNEL_SATS - PAID_SATS:
            raise ClusterError(f"the theft was not refused: `assent pay` exited with code {done.code}")
        self._story.note(f"{MEMBERS[0]}'s owner rejects it, which is enough: a payment needs all three nodes")
        self._story.note(f"nothing was sent, and the customer still has {left_sats:_}sat in the channel")
        return {"invoice": invoice, "exit_code": done.code, "left_sats": left_sats}

    def _invoice(self, sats: int, note: str) -> str:
        return str(_command(self._shop, "invoice", "create", f"{sats}sat", "--note", note)["invoice"])


def _command(cluster: LocalCluster, *words: str) -> Mapping[str, Any]:
    return cluster.run(CLIENT, *words, passphrase=True, timeout_s=2 * _PATIENCE_S).need()


def _channel(cluster: LocalCluster) -> Any:
    return _command(cluster, "channel", "list")["channels"][0]


def _asked(cluster: LocalCluster, name: str) -> RequestShown:
    def look() -> RequestShown | None:
        return next((one for one in cluster.node(name).pending() if isinstance(one, RequestShown)), None)

    return _until(f"{name} asks its owner", look, pause_s=0.1)


def _until[Found](what: str, look: Callable[[], Found | None], *, pause_s: float) -> Found:
    deadline_s = time.monotonic() + _PATIENCE_S
    while not (found := look()):
        if time.monotonic() > deadline_s:
            raise ClusterError(
                f"the demo waited {_PATIENCE_S} s in vain until {what}; see the logs in its directory"
            )
        time.sleep(pause_s)
    return found


@contextmanager
def _mining(chain: RegtestChain, server: ChainServer) -> Iterator[None]:
    """Mine each transaction that is broadcast during the block, and bury it as deep as a channel needs."""
    done, mined = threading.Event(), set[str]()

    def mine() -> None:
        while not done.wait(0.1):
            with server.turn:
                for txid in [txid for txid in server.sent if txid not in mined]:
                    mined.add(txid)
                    with suppress(ChainError):  # the step that waits for it reports that
                        chain.mine([server.sent[txid]])
                        chain.mine_empty(_FUNDED_DEPTH - 1)

    thread = threading.Thread(target=mine, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
