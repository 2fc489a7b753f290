"""A channel wallet of real processes on btcd, with the built-in policies, driven by the `assent channel` commands."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from e2e.tour import REPOSITORY
from e2e.warm import WarmCluster
from worlds.btcd import FAUCET, Btcd
from worlds.lnd import Lnd, confirm, until
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S, eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK, Done
from cluster.admin.control.pending import CopyAwaited, WalletProposed

WALLET = "channels"
MEMBERS = ("home", "office", "cloud", "cellar")
COINS, COIN_SATS = 3, 5_000_000
DEPTH = 6


class AnchoredCluster(WarmCluster):
    """A cluster whose nodes have anchors, as the members of a channel wallet must."""

    def words(self, name: str, *words: str, passphrase: bool = False) -> list[str]:
        is_new_node = words[0] == "init" and name in self.nodes
        anchor = ["--anchor", str(self.root / f"{name}.anchor")] if is_new_node else []
        return super().words(name, *words, *anchor, passphrase=passphrase)


@dataclass
class ChannelCluster:
    """A running cluster whose client is also the dealer. A channel is the JSON object that `channel show` prints."""

    cluster: WarmCluster
    btcd: Btcd
    listens: str
    gateway: str = ""
    setup_talk: str = ""

    # Commands.

    def run(self, *words: str) -> Done:
        """Run `assent channel WORDS` on the client."""
        return self.cluster.run(CLIENT, "channel", *words, passphrase=True, timeout_s=PATIENCE_S)

    def listing(self) -> Mapping[str, Any]:
        return self.run("list").need()

    def show(self, channel: Mapping[str, Any]) -> Mapping[str, Any]:
        return self.run("show", channel["id"]).need()

    def deal(self, count: int) -> None:
        self.run("deal", "--bits", "9", "--count", str(count)).need()

    def pay(self, invoice: str, *options: str, wait_s: int = PATIENCE_S // 2) -> Done:
        """Run `assent pay INVOICE` on the client."""
        words = ("pay", invoice, "--yes", "--wait", f"{wait_s}s", *options)
        return self.cluster.run(CLIENT, *words, passphrase=True, timeout_s=PATIENCE_S)

    def invoice(self, sats: int) -> str:
        """Run `assent invoice create`, and return the invoice."""
        return self.cluster.run(CLIENT, "invoice", "create", f"{sats}sat", passphrase=True).need()["invoice"]

    def receipt(self, invoice: str) -> str:
        """Wait until the client knows that its invoice is paid, and return the preimage."""
        words = ("invoice", "status", invoice, "--wait", f"{PATIENCE_S // 2}s")
        return self.cluster.run(CLIENT, *words, passphrase=True).need()["preimage"]

    def budgets_sats(self) -> list[int]:
        """Return what each member has booked of the daily sum for small invoices."""
        reports = (self.cluster.node(name).budgets(WALLET)[0] for name in self.cluster.nodes)
        return [
            each.used for report in reports for each in report.budgets if each.whose == "through channels"
        ]

    def balance_sats(self) -> int:
        """Return what a payment could spend, as the client finds it on the chain."""
        return self.cluster.run(CLIENT, "balance", "--wallet", WALLET).need()["available_sats"]

    def coins_sats(self) -> int:
        """Return the sum of the confirmed coins, with those that are kept for forced closes."""
        return self.cluster.run(CLIENT, "balance", "--wallet", WALLET).need()["ready_sats"]

    def close(self, channel: Mapping[str, Any], *options: str) -> Mapping[str, Any]:
        return self.run("close", channel["id"], "--yes", "--wait", "0s", *options).need()

    # Opening.

    def open_to(self, lnd: Lnd, sats: int, address: str = "") -> Mapping[str, Any]:
        """Open a channel that we fund, and wait until both sides can use it."""
        lnd.catch_up()
        target = f"{lnd.key}@{address or f'127.0.0.1:{lnd.port}'}"
        channel = self.run("open", target, f"{sats}sat", "--fee", "2sat/vB", "--again", "--wait", "0s").need()
        return self._confirmed(lnd, channel["funding_txid"])

    def accept_from(self, lnd: Lnd, sats: int, push_sats: int) -> Mapping[str, Any]:
        """Have lnd connect and open a channel, and wait until both sides can use it."""
        lnd.catch_up()
        txid = lnd.begin_channel(self.called_by(lnd), sats, push_sat=push_sats, commitment_type="TAPROOT")
        return self._confirmed(lnd, txid)

    def called_by(self, lnd: Lnd) -> str:
        """Have lnd connect to the host, unless they are connected. Return the host's node id."""
        node_id = self.listing()["node_id"]
        address = {"pubkey": node_id, "host": self.listens}
        until(
            "lnd is connected",
            lambda: lnd.is_connected(node_id) or not [lnd("POST", "/v1/peers", addr=address)],
        )
        return node_id

    def _confirmed(self, lnd: Lnd, txid: str) -> Mapping[str, Any]:
        confirm(self.btcd, txid, DEPTH)
        theirs = self.until("lnd can use the channel", lambda: lnd.channel(txid))
        # For a second after that, lnd answers `shutdown` with an error.
        until("lnd's graph has the channel", lambda: lnd("GET", f"/v1/graph/edge/{theirs['chan_id']}"))
        [channel] = [channel for channel in self.listing()["channels"] if channel["funding_txid"] == txid]
        return self.reaches(channel, phase="open")

    # Using.

    def returns_to(self, lnd: Lnd, channel: Mapping[str, Any]) -> None:
        """Wait until lnd can use a channel again, after its connection has ended."""
        self.called_by(lnd)
        self.until("lnd can use the channel again", lambda: lnd.channel(channel["funding_txid"]))

    def budgets_reach(self, sats: int) -> None:
        """Wait until every member has booked this much for small invoices. A member may hear of an end late."""
        self.until(
            f"the budgets are at {sats}", lambda: self.budgets_sats() == [sats] * len(self.cluster.nodes)
        )

    def fail_htlc(self, lnd: Lnd, channel: Mapping[str, Any]) -> None:
        """Have lnd offer an HTLC, and wait until it has failed. That revokes two commitments of each side."""
        txid = channel["funding_txid"]
        assert lnd.send_htlc(txid, 20_000)["failure"]["code"] == "INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS"
        self.until("lnd has no HTLC", lambda: (lnd.channel(txid) or {}).get("pending_htlcs") == [])

    # Waiting.

    def until(self, what: str, look: Callable[[], Any], pause_s: float = 0.1) -> Any:
        """Return the first true result of `look`, or fail with the host's account and the end of each log."""

        def report() -> str:
            logs = [f"{log}:\n{log.read_text()[-1500:]}" for log in self.cluster.root.glob("*.log")]
            return "\n".join([f"waited until {what}", str(self.run("list")), *logs])

        return eventually(look, report, pause_s=pause_s)

    def reaches(self, channel: Mapping[str, Any], **fields: object) -> Mapping[str, Any]:
        """Wait until the channel has these fields, and return it."""

        def look() -> Mapping[str, Any] | None:
            shown = self.show(channel)
            return shown if fields.items() <= shown.items() else None

        return self.until(f"the channel has {fields}", look, 0.5)

    # The chain.

    def raise_fees(self) -> None:
        """Make the recent blocks' rate about 35 sat/vB, which is more than a commitment pays."""
        self.btcd.mine(DEPTH)
        confirm(self.btcd, self.btcd.give(FAUCET, 10_000, fee_sats=5_000))

    def spender(self, txid: str, vout: int) -> str:
        """Wait until a transaction in the mempool spends this output, and return its txid."""

        def spends(candidate: str) -> bool:
            try:
                coins = self.transaction(candidate)["vin"]
            except RuntimeError:  # it has just been replaced
                return False
            return any((coin["txid"], coin["vout"]) == (txid, vout) for coin in coins)

        return self.until(
            f"{txid}:{vout} is spent", lambda: next(filter(spends, self.btcd("getrawmempool")), None)
        )

    def transaction(self, txid: str) -> Any:
        return self.btcd("getrawtransaction", txid, 1)

    def amounts_sats(self, txid: str) -> list[int]:
        return [round(output["value"] * 1e8) for output in self.transaction(txid)["vout"]]

    def fees_sats(self, *txids: str) -> int:
        """Return the sum of these transactions' fees."""
        coins = [coin for txid in txids for coin in self.transaction(txid)["vin"]]
        spent_sats = sum(self.amounts_sats(coin["txid"])[coin["vout"]] for coin in coins)
        return spent_sats - sum(sum(self.amounts_sats(txid)) for txid in txids)


@contextmanager
def channel_cluster(
    root: Path,
    btcd: Btcd,
    threshold: int = 2,
    members: int = 3,
    socks: str = "",
    kind: type[AnchoredCluster] = AnchoredCluster,
    policy: str = "",
    people: Mapping[str, Sequence[str]] | None = None,
    listeners: Sequence[str] = (),
    host_listens: bool = True,
    coins: int | None = None,
) -> Iterator[ChannelCluster]:
    """Run a cluster with a funded channel wallet and no books. Its host and `listeners` listen on loopback."""
    profiles = dict.fromkeys(MEMBERS[:members], policy or (REPOSITORY / "configs" / "home.yaml").read_text())
    with kind(root, profiles, kdf_memory_mib=19, people=people or {}) as cluster:
        gateway = f"127.0.0.1:{free_port()}" if people else ""
        world = ChannelCluster(cluster, btcd, f"127.0.0.1:{free_port()}", gateway)
        cluster.create()
        cluster.accept_roster()
        _configure(cluster, CLIENT, chain=btcd.where)
        _configure(cluster, COORDINATOR, lightning_listen=host_listens and world.listens, socks=socks)
        _configure(cluster, COORDINATOR, door=gateway and f"{{listen: '{gateway}'}}")
        for name in cluster.nodes:
            _configure(cluster, name, chain=btcd.where)
        for name in listeners:
            cluster.run(name, "channel", "listen", f"127.0.0.1:{free_port()}").need()
        cluster.start(COORDINATOR, *cluster.nodes)
        world.setup_talk = set_up_wallet(cluster, WALLET, "--threshold", str(threshold))
        address = cluster.run(CLIENT, "receive", "--wallet", WALLET).need()["address"]
        if coins != 0:
            confirm(btcd, btcd.give(address, COIN_SATS, coins or COINS), DEPTH)
        yield world


def _configure(cluster: WarmCluster, name: str, **keys: object) -> None:
    with (cluster.datadir(name) / NETWORK / "config.yaml").open("a") as config:
        config.writelines(f"{key}: {value}\n" for key, value in keys.items() if value)


def set_up_wallet(cluster: WarmCluster, wallet: str, *options: str) -> str:
    """Run `assent channel setup`, while each owner approves the wallet and saves its backup. Return its stderr."""
    process = cluster.begin(CLIENT, "channel", "setup", *options)
    try:
        for node, proposal in cluster._each_pending(process, WalletProposed):
            cluster.approve(node, proposal.id)
        for node, _ in cluster._each_pending(process, CopyAwaited):
            cluster._confirm_copy(node, wallet)
        done = cluster.finish(process)
        done.need()
        return done.talk
    finally:
        process.kill()
