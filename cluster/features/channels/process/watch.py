"""Watches the channels of a node in a background thread, and broadcasts the transactions that the node holds for them.

The thread has its own connection to the node's chain backend. It takes the wallets' coins from the databases that
`chain_watch` keeps up to date.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace

from chain.source import ChainFault, Sender, Source, Tip
from cluster.errors import ClusterError
from cluster.features.channels.process.broadcast_attempts import Attempt, summarise
from cluster.features.channels.process.scan import ChannelScan
from cluster.features.channels.signer.chain.chain_work import Broadcasts, ChainWork
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.process.driver import system_clock
from cluster.process.settings.config import Config
from cluster.protocol.machine.step import Now
from cluster.protocol.wallets.wallet import Wallet
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claim_fees import fee_coins_of
from lightning.sightings import Sight, WalletCoin
from taproot import OutPoint, PublicWallet

__all__ = ["ChannelWatch", "Members"]

Members = Sequence[tuple[Wallet, Claiming]]

POLL_S, REGTEST_POLL_S = 5.0, 1.0
"""The pause between two looks at the chain. On regtest, blocks come on demand and somebody is waiting."""

QUIET_S = 20.0
"""The longest pause while a backend that announces blocks is silent. The view must stay fresh, and it may be gone."""

_MAX_FEERATE = 2**32 - 1


@dataclass(slots=True)
class _Followed:
    """What the thread keeps about one wallet."""

    scan: ChannelScan
    wallet_db: WalletDb
    offers: dict[bytes, Attempt] = field(default_factory=dict)
    refused: dict[Outpoint, int] = field(default_factory=dict)
    coins_version: tuple[object, object] = None, None
    coins: tuple[tuple[WalletCoin, ...], dict[bytes, int]] = field(default_factory=lambda: ((), {}))
    sight: Sight | None = None

    def is_quiet(self) -> bool:
        is_current = self.sight is not None and self.sight.refused == self.refused
        return is_current and not self.offers and self.wallet_db.version() == self.coins_version[0]


class ChannelWatch:
    """Runs a thread until `close` is called. The node's event loop calls `exchange` in each iteration."""

    def __init__(
        self,
        datadir: DataDir,
        config: Config,
        read_coins: Callable[[], None] = lambda: None,
        on_news: Callable[[], None] = lambda: None,
    ) -> None:
        """Start the thread. It calls `read_coins` for each new tip, and `on_news` when `exchange` has news."""
        self._read_coins, self._on_news, self._tip = read_coins, on_news, b""
        self._datadir, self._config = datadir, config
        self._poll_s = REGTEST_POLL_S if config.network == "regtest" else POLL_S
        # Each of these mappings is written by one thread only, and replaced as a whole.
        self._work: Mapping[bytes, tuple[PublicWallet, ChainWork]] = {}
        self._sights: Mapping[bytes, tuple[Sight, Now]] = {}
        self._broadcasts: Mapping[bytes, Broadcasts] = {}
        self._given: dict[bytes, Sight] = {}
        self._followed: dict[bytes, _Followed] = {}
        self._closes: dict[bytes, dict[bytes, Tx]] = {}
        """The scans' `closes` by wallet id. They outlast a connection."""
        self._source: Source | None = None
        self._rate: tuple[bytes, int] = (b"", 0)
        self._rate_failure = ""
        self.trouble = ""
        """Why the last look at the chain failed or a broadcast reached no backend, or ""."""
        self._wake, self._closing = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._run, name="channels", daemon=True)
        self._thread.start()

    def exchange(self, members: Members) -> bool:
        """Hand the members' work to the thread, and its views to them. Return True if the node should tick.

        Call it only when the records of all steps so far are committed.
        """
        if (work := _work_of(members)) != self._work:
            self._work = work
            self._wake.set()
        has_news = False
        for wallet, claiming in members:
            if (seen := self._sights.get(wallet.wallet_id)) is not None:
                claiming.see(*seen)
                has_news |= seen[0] is not self._given.get(wallet.wallet_id)
                self._given[wallet.wallet_id] = seen[0]
            broadcasts = self._broadcasts.get(wallet.wallet_id, claiming.broadcasts)
            has_news |= broadcasts != claiming.broadcasts
            claiming.broadcasts = broadcasts
        return has_news

    def has_work_of(self, members: Members) -> bool:
        """Return True if `exchange` would hand the thread nothing new."""
        return _work_of(members) == self._work

    def hurry(self) -> None:
        """Make the thread look at the chain now. Any thread may call this."""
        self._wake.set()

    def close(self) -> None:
        """Stop the thread. Safe to call twice."""
        self._closing.set()
        self._wake.set()
        self._thread.join(2)

    def _run(self) -> None:
        while not self._closing.is_set():
            self._wake.clear()
            has_more = False
            try:
                has_more = bool(self._work) and self._poll()
            except Exception as fault:  # if the thread died, nobody would watch the channels
                is_known = isinstance(fault, ChainFault | ClusterError)
                unexpected = f"unexpected error while watching channels ({type(fault).__name__})"
                self.trouble = str(fault) if is_known else unexpected
                self._disconnect()
            if not has_more:
                self._pause()
        self._disconnect()

    def _pause(self) -> None:
        end_s = _uptime_s() + QUIET_S
        with suppress(Exception):  # the look that follows meets the fault again, and reports it
            while not self._wake.wait(self._poll_s) and _uptime_s() < end_s and self._is_quiet():
                pass

    def _is_quiet(self) -> bool:
        """Return True if there is no sign of a new block or coin, and nothing is being broadcast."""
        is_silent = self._source is not None and self._source.is_quiet()
        return is_silent and all(followed.is_quiet() for followed in self._followed.values())

    def _connect(self) -> Source:
        config = self._config
        return connect_backends(self._datadir.headers_file, config.network, config.chain, config.socks)

    def _disconnect(self) -> None:
        for followed in self._followed.values():
            followed.wallet_db.close()
        self._followed = {}
        if self._source is not None:
            with closing(self._source):
                self._source = None

    def _poll(self) -> bool:
        """Look at the chain once for each wallet. Return True if there is more to do at once."""
        source = self._source = self._source or self._connect()
        began, has_more = system_clock(), False
        tip = source.follow()
        if tip.hash != self._tip:  # else a channel could open before the change of its funding counts
            self._tip = tip.hash
            self._read_coins()
        for wallet_id, (public, work) in self._work.items():
            followed = self._follow(wallet_id, public)
            try:
                has_more |= followed.scan.step(source, tip.height, work.watches, work.second_scripts)
                self._show(wallet_id, self._sight(source, tip, followed, work), began)
            finally:  # an exit must go out even if the backend cannot serve the scan
                has_more |= _broadcast(source, tip, followed, work)
                self._show_broadcasts(wallet_id, summarise(followed.offers))
        offers = (offer for followed in self._followed.values() for offer in followed.offers.values())
        self.trouble = next((offer.outage for offer in offers if offer.outage), self._rate_failure)
        return has_more

    def _show(self, wallet_id: bytes, sight: Sight, began: Now) -> None:
        self._sights = {**self._sights, wallet_id: (sight, began)}
        if sight is not self._given.get(wallet_id):
            self._on_news()

    def _show_broadcasts(self, wallet_id: bytes, broadcasts: Broadcasts) -> None:
        if broadcasts != self._broadcasts.get(wallet_id):
            self._broadcasts = {**self._broadcasts, wallet_id: broadcasts}
            self._on_news()

    def _follow(self, wallet_id: bytes, public: PublicWallet) -> _Followed:
        if wallet_id not in self._followed:
            coins_file = self._datadir.coins_file(wallet_id)
            scan_file = coins_file.with_name(f"channels-{wallet_id.hex()[:16]}.scan")
            scan = ChannelScan(scan_file, self._closes.setdefault(wallet_id, {}))
            # Copy the public wallet, so that this thread and the node's loop do not share an address cache.
            self._followed[wallet_id] = _Followed(scan, WalletDb(coins_file, replace(public)))
        return self._followed[wallet_id]

    def _sight(self, source: Source, tip: Tip, followed: _Followed, work: ChainWork) -> Sight:
        """Return the wallet's view, which is the same object as long as nothing has changed."""
        version = followed.wallet_db.version(), work.funding_inputs
        if version != followed.coins_version:
            followed.coins, followed.coins_version = _read_coins(followed.wallet_db, work), version
        traces, refused = followed.scan.traces(tip.height), dict(followed.refused)
        sight = Sight(
            tip.height, self._feerate(source, tip), traces, *followed.coins, refused, source.checks_witnesses
        )
        if followed.sight is None or followed.sight != sight:
            followed.sight = sight
        return followed.sight

    def _feerate(self, source: Source, tip: Tip) -> int:
        """Return the recent blocks' rate in sat per 1,000 weight. It is asked for once for each tip."""
        if self._rate[0] != tip.hash:
            try:
                self._rate, self._rate_failure = (tip.hash, int(min(source.rate() * 250, _MAX_FEERATE))), ""
            except ChainFault as fault:  # a claim at the last known rate is better than none
                self._rate, self._rate_failure = (
                    (tip.hash, self._rate[1]),
                    f"no fee rate for channels: {fault}",
                )
        return self._rate[1]


def _uptime_s() -> float:
    """Return a time that includes suspends, as the age of a view does."""
    now = system_clock()
    return (now.monotonic_ms + now.asleep_ms) / 1_000


def _work_of(members: Members) -> dict[bytes, tuple[PublicWallet, ChainWork]]:
    return {wallet.wallet_id: (wallet.public, claiming.chain_work()) for wallet, claiming in members}


def _read_coins(wallet_db: WalletDb, work: ChainWork) -> tuple[tuple[WalletCoin, ...], dict[bytes, int]]:
    """Return the confirmed, mature coins, and the height of each transaction that replaced our funding."""
    with wallet_db.reading():
        coins = tuple(
            WalletCoin(
                coin.outpoint.txid, coin.outpoint.vout, coin.amount_sats, coin.path.branch, coin.path.index
            )
            for coin in (utxo.coin for utxo in wallet_db.coins() if utxo.height and utxo.ripe)
        )
        conflicts = {
            watch.channel: min(heights)
            for watch in work.watches
            if (heights := _conflicts(wallet_db, watch.terms.txid, work.funding_inputs[watch.channel]))
        }
    return coins, conflicts


def _conflicts(wallet_db: WalletDb, funding_txid: bytes, inputs: Sequence[Outpoint]) -> list[int]:
    spenders = wallet_db.spenders(OutPoint(*outpoint) for outpoint in inputs)
    mined = [txid for txid, is_confirmed in spenders.items() if is_confirmed and txid != funding_txid]
    return [wallet_db.scalar("SELECT height FROM tx WHERE txid = ?", txid) for txid in mined]


def _broadcast(source: Source, tip: Tip, followed: _Followed, work: ChainWork) -> bool:
    """Offer the transactions of the channel that has waited longest. Return True if another channel is due too.

    An offer may take seconds, so the chain is looked at again between two channels.
    """
    traces, now_s = followed.scan.traces(tip.height), time.monotonic()
    closes = followed.scan.closes
    wanted = {
        key: txs
        for key in {**work.held, **closes}
        if (txs := work.to_broadcast(key, traces.get(key), closes.get(key)))
    }
    offers = followed.offers = {key: offer for key, offer in followed.offers.items() if key in wanted}
    due = [key for key, txs in wanted.items() if _is_due(offers.get(key), tip, txs, now_s)]
    if not wanted:
        followed.refused.clear()
    if due:
        key = min(due, key=lambda key: offers[key].at_s if key in offers else 0.0)
        last = offers.get(key)
        # Each HTLC may bring a claim of its own, and the earlier ones need no second offer in one block.
        taken = last.txids if last is not None and last.tip == tip.hash and not last.faults else ()
        offered = [tx for tx in wanted[key] if tx.txid() not in taken]
        failures = _offer_all(source.sender(is_urgent=True), offered)
        remote = {held.tx.txid() for held in work.held.get(key, ()) if held.is_remote_anchor}
        _note_refusals(followed.refused, offered, failures.keys(), remote, tip.height)
        txids = tuple(tx.txid() for tx in wanted[key])
        held = [item.tx for item in work.held.get(key, ()) if item.kind is None and item.tx.txid() in txids]
        number = last.number + 1 if last is not None and last.faults and last.txids == txids else 1
        faults = {txid: fault for txid, fault in failures.items() if txid not in remote}
        offers[key] = Attempt(tip.hash, txids, now_s, held, faults, number)
    return len(due) > 1


def _note_refusals(
    refused: dict[Outpoint, int],
    offered: Sequence[Tx],
    failed: Container[bytes],
    remote: Container[bytes],
    height: int,
) -> None:
    """Note the coins of refused claims, and the funding coin if no commitment of ours was taken.

    Bitcoin Core gives no reason over P2P, so any refusal may be a conflict with a commitment of the peer. `remote`
    are the children for those. A child whose parent has lost to a rival shows nothing about its coins.
    """
    taken = [tx for tx in offered if tx.txid() not in failed]
    is_ours_refused = any(map(is_marked, offered)) and not any(map(is_marked, taken))
    has_rival = any(tx.txid() in remote for tx in taken)
    for tx in (tx for tx in offered if tx.txid() in failed):
        if is_marked(tx):
            refused[tx.inputs[0].outpoint] = height
        elif not has_rival and (is_ours_refused or tx.txid() not in remote):
            refused.update(dict.fromkeys(fee_coins_of(tx), height))
    for tx in taken:
        for coin in [tx.inputs[0].outpoint] if is_marked(tx) else fee_coins_of(tx):
            refused.pop(coin, None)


def _offer_all(sender: Sender, txs: Sequence[Tx]) -> dict[bytes, ChainFault]:
    """Broadcast transactions, parents first, and return by txid why any were not taken.

    A commitment's fee is fixed, so a full mempool takes it only together with its anchor child.
    """
    by_txid = {tx.txid(): tx for tx in txs}
    failures = {txid: failure for txid, tx in by_txid.items() if (failure := _offer(sender, tx))}
    for txid, child in by_txid.items():
        if txid in failures and (parent_txid := child.inputs[0].txid) in failures:
            failures[txid] = failures[parent_txid]  # its own would only say that the parent is missing
            with suppress(ChainFault):
                sender.offer_package(by_txid[parent_txid].to_bytes(), child.to_bytes())
                del failures[parent_txid], failures[txid]
    return failures


def _is_due(offer: Attempt | None, tip: Tip, txs: Sequence[Tx], now_s: float) -> bool:
    if offer is None or (offer.tip, offer.txids) != (tip.hash, tuple(tx.txid() for tx in txs)):
        return True
    return offer.is_due_again(now_s)


def _offer(sender: Sender, tx: Tx) -> ChainFault | None:
    """Broadcast a transaction, and return why it was not taken, or None."""
    try:
        sender.offer(tx.to_bytes())
    except ChainFault as fault:
        return fault
    return None
