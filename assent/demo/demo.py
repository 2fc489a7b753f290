"""The demo: create a wallet, pay from it and refuse a theft, on one machine in under a minute.

Three nodes and a coordinator run as real processes on loopback, with CURVE encryption and real key generation.
The chain runs in this process, and Bitcoin Core's validation code checks its blocks.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from pathlib import Path

from assent.demo.chain_server import ChainServer
from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster
from assent.demo.narration import Narration
from assent.demo.regtest import RegtestChain
from chain.source import ChainTx
from cluster.admin.control.pending import RequestShown
from cluster.errors import ChainError, ClusterError, Refused
from cluster.protocol.keys.sealed import MINIMUM_COST
from taproot import Coin, Network, OutPoint, Payment, PublicWallet, WalletPath, address_to_script, build_psbt

__all__ = ["CHAIN_AGE_S", "FEE_RATE", "FRIEND", "KDF_MEMORY_MIB", "PROFILES", "STRANGER", "Demo"]

FRIEND = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"
"""An address on every demo node's allowlist."""

STRANGER = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
"""An address on no node's allowlist."""

PAID_SATS = 800_000
STOLEN_SATS = 2_500_000_000
FEE_RATE, FEE_SATS = "13sat/vB", 2_000
CHAIN_AGE_S = 36 * 3_600
KDF_MEMORY_MIB = MINIMUM_COST.memory_kib // 1024
"""The cheapest key derivation cost. It is safe because the demo uses regtest and stores its passphrases in files."""

THRESHOLD = 2
SHOWN_REASONS = 3
WALLET = "savings"

_DECISIONS = {
    "approve": "approved by its policy",
    "ask": "its policy asks the owner, who has not answered",
    "refuse": "refused, because:",
}

_BASE = f"""\
schema: 1
name: {{name}}
network: regtest
lists:
  friends: [{FRIEND}]
"""

PROFILES = {
    "home": _BASE.format(name="home")
    + """\
limits:
  amount: {sent: 0.5btc}
  fee: {max: 50_000sat, max_rate: 100sat/vB, max_share: 10%}
  velocity: [{window: 24h, sum: 0.2btc, count: 40}]
tiers:
  - {name: everyday, when: {pays_only: [friends, own], sent_up_to: 1_000_000sat}, then: approve}
  - {name: larger, when: {pays_only: [friends, own], sent_up_to: 10_000_000sat}, then: ask}
""",
    "phone": _BASE.format(name="phone")
    + """\
limits:
  amount: {sent: 0.2btc}
  fee: {max: 30_000sat, max_rate: 60sat/vB, max_share: 5%}
  velocity: [{window: 24h, sum: 0.4btc, count: 20}]
deny:
  - {name: never-in-one-go, when: {sent_above: 15_000_000sat}}
tiers:
  - {name: small, when: {pays_only: [friends, own], sent_up_to: 1_000_000sat}, then: approve}
  - {name: by-hand, when: {pays_only: [friends, own], sent_up_to: 15_000_000sat}, then: ask}
""",
    "offline": _BASE.format(name="offline")
    + """\
limits:
  amount: {sent: 2btc}
  fee: {max: 100_000sat, max_share: 2%}
  velocity: [{window: 7d, sum: 5btc}]
tiers:
  - {name: known-places, when: {pays_only: [friends, own]}, then: ask}
""",
}
"""The three nodes' policies: home and phone approve small payments to friends, and offline always asks its owner."""


class Demo:
    """One run of the demo in the new directory `root`. `tell` receives each line of the narration."""

    STEPS = 8

    def __init__(self, root: Path, tell: Callable[[str], None]) -> None:
        self.root, self._story = root, Narration(tell, self.STEPS)

    def run(self) -> dict[str, object]:
        """Run every step and return the results for `--json`. Raise ClusterError if a step does not go as expected."""
        begun_s = int(time.time()) - CHAIN_AGE_S
        with (
            LocalCluster(self.root, PROFILES, KDF_MEMORY_MIB, approves_by_command=False) as cluster,
            RegtestChain(self.root / "chain", begun_s) as chain,
            ChainServer(chain) as server,
        ):
            return self._run(cluster, chain, server)

    def _run(self, cluster: LocalCluster, chain: RegtestChain, server: ChainServer) -> dict[str, object]:
        self._story.step(
            "Create five parties (three nodes, a coordinator, a client), each with its own seed and passphrase"
        )
        cluster.create()
        self._story.step("Build the roster of their public keys; every owner would compare this fingerprint")
        words = cluster.accept_roster(by_command=False)
        self._story.note(" ".join(words))
        self._story.step(
            "Start four processes on loopback: the coordinator and the nodes home, phone and offline"
        )
        cluster.start(COORDINATOR, *cluster.nodes)
        self._story.step(
            f"Generate a {THRESHOLD}-of-3 key (ChillDKG); the private key never exists on any one device"
        )
        created = cluster.make_wallet(WALLET, THRESHOLD, tell=self._story.note)
        wallet = _wallet(cluster)
        address = wallet.address(WalletPath(0, 0))
        self._story.note(f"first address: {address}")
        self._story.step("Fund that address on a private chain that Bitcoin Core's validation code checks")
        coin = _fund(chain, address)
        self._story.note(f"received {coin.amount_sats:_}sat in block 1, then mined 100 more blocks")
        self._story.step(
            f"Pay {PAID_SATS:_}sat to a friend: home and phone approve automatically, offline asks its owner"
        )
        paid = self._pay(cluster, server)
        self._story.step("Mine the payment, first with a corrupted signature and then as signed")
        block = self._mine(chain, bytes.fromhex(str(paid["transaction"])))
        self._story.step(f"Try to steal {STOLEN_SATS:_}sat: every node checks its own policy and refuses")
        refused = self._steal(cluster, wallet, chain, bytes.fromhex(str(paid["transaction"])))
        self._story.end(
            self.root,
            f"assent descriptor --datadir {cluster.datadir(CLIENT)}",
            f"assent policy show --datadir {cluster.datadir('phone')}",
            "assent pages tutorial   (how to set this up on your own devices)",
        )
        return {
            "descriptor": created["descriptor"],
            "address": address,
            "roster_words": list(words),
            "txid": paid["txid"],
            "transaction": paid["transaction"],
            "signature": _signature(bytes.fromhex(str(paid["transaction"]))),
            "verdicts": paid["verdicts"],
            "block": {"height": chain.height, "hash": block},
            "refused": refused,
            "seconds": self._story.seconds,
            "files": str(self.root),
        }

    def _pay(self, cluster: LocalCluster, server: ChainServer) -> Mapping[str, object]:
        config = cluster.datadir(CLIENT) / "regtest" / "config.yaml"
        config.write_text(f"{config.read_text()}chain: {{kind: electrum, url: '{server.url}'}}\n")
        amount = f"{PAID_SATS}sat"
        paid = cluster.run(
            CLIENT, "pay", FRIEND, amount, "--fee", FEE_RATE, "--wait", "1s", passphrase=True
        ).need()
        verdicts: list[object] = []
        for name in cluster.nodes:
            verdict = _latest_verdict(cluster, name, "approve", "ask")
            codes = verdict.codes
            verdicts.append({"node": name, "decision": verdict.decision, "codes": codes})
            self._story.note(f"{name}: {_DECISIONS[verdict.decision]}")
        self._story.note(f"signed by 2 of 3 nodes and broadcast: {paid['txid']}")
        return {**paid, "transaction": server.sent[str(paid["txid"])].hex(), "verdicts": verdicts}

    def _mine(self, chain: RegtestChain, transaction: bytes) -> str:
        bad = bytearray(transaction)
        bad[transaction.index(bytes.fromhex(_signature(transaction))) + 40] ^= 1
        try:
            chain.mine([bytes(bad)])
        except ChainError:
            self._story.note("with one bit of the signature flipped: block rejected")
        else:
            raise ChainError("the chain accepted a block with an invalid signature")
        block = chain.mine([transaction])[::-1].hex()
        self._story.note(f"as signed: confirmed in block {chain.height} ({block[:16]}…)")
        return block

    def _steal(
        self,
        cluster: LocalCluster,
        wallet: PublicWallet,
        chain: RegtestChain,
        earlier: bytes,
    ) -> dict[str, object]:
        vout, (_, left_sats) = max(enumerate(ChainTx.read(earlier).pays), key=lambda out: out[1][1])
        change = Coin(OutPoint(chain.txid(earlier), vout), left_sats, WalletPath(1, 0), previous_tx=earlier)
        payment = Payment.to_address(STRANGER, STOLEN_SATS, Network.REGTEST)
        file = self._psbt("pay-a-stranger", wallet, change, payment, WalletPath(1, 1))
        done = cluster.run(
            CLIENT, "sign", str(file), "--note", "urgent!!", "--timeout", "30s", passphrase=True
        )
        if done.code != Refused.exit_code:
            raise ClusterError(f"the theft was not refused: `assent sign` exited with code {done.code}")
        verdicts: list[object] = []
        for name in cluster.nodes:
            verdict = _latest_verdict(cluster, name, "refuse")
            reasons = verdict.reasons
            verdicts.append({"node": name, "decision": verdict.decision, "reasons": reasons})
            self._story.note(f"{name}: {_DECISIONS[verdict.decision]}")
            for reason in reasons[:SHOWN_REASONS]:
                self._story.note(f"    {reason}")
            if len(reasons) > SHOWN_REASONS:
                self._story.note(f"    and {len(reasons) - SHOWN_REASONS} more reasons")
        return {"exit_code": done.code, "psbt": str(file), "verdicts": verdicts}

    def _psbt(
        self, name: str, wallet: PublicWallet, coin: Coin, payment: Payment, change: WalletPath
    ) -> Path:
        psbt = build_psbt(wallet, coins=[coin], payments=[payment], fee_sats=FEE_SATS, change=change)
        file = self.root / f"{name}.psbt"
        file.write_bytes(psbt)
        return file


def _fund(chain: RegtestChain, address: str) -> Coin:
    height = chain.height + 1
    txid, vout, amount_sats = chain.fund(address_to_script(address, Network.REGTEST))
    previous = chain.transactions(height)[0]
    return Coin(OutPoint(txid, vout), amount_sats, WalletPath(0, 0), previous_tx=previous)


def _wallet(cluster: LocalCluster) -> PublicWallet:
    """Return the wallet's public data, as a node reports it."""
    wallet = cluster.node("home").wallets()[0]
    return PublicWallet.of_key(
        Network.REGTEST, bytes.fromhex(wallet.wallet_key), bytes.fromhex(wallet.chain_code)
    )


def _latest_verdict(cluster: LocalCluster, name: str, *decisions: str) -> RequestShown:
    """Poll the node `name` for up to 10 s, and return its latest request whose verdict is one of `decisions`.

    The node is asked directly because only its owner, not the client, can see the reasons for a verdict.
    """
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        for entry in reversed(cluster.node(name).find("")):
            if isinstance(entry, RequestShown) and entry.decision in decisions:
                return entry
        time.sleep(0.1)
    raise ClusterError(f"node {name} did not decide on the request within 10 s")


def _signature(transaction: bytes) -> str:
    """Return the signature (hex) of a transaction with a single key path input: its only witness item."""
    return transaction[-4 - 64 : -4].hex()
