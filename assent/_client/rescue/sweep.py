"""Build a rescue's transactions, which sweep a wallet's coins to an address that its policies list under `rescue`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from msgspec import structs

from assent._client.backups.backups import export_backup
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.keeping import uses_store
from assent._client.payment_state.loop_outs import awaited_sats
from assent._client.payment_state.rules.model import Attempt
from assent._client.rescue.beside import wallets_beside
from assent._client.rescue.coins import Group, RescueCoins, SentPayment
from assent._client.rescue.events import ChainScanned, CoinsDeferred, CoinsLeftOut
from assent._client.syncing.state import KnownWallet, SyncedWallet, synced_wallet
from assent.events import Progress
from assent.node import Node
from cluster.devices.sweep import (
    MATURITY,
    Listed,
    Scan,
    cost_sats,
    own_coins,
    read_coin,
    read_scan,
    scan_command,
    sweep,
    sweep_vsize,
)
from cluster.errors import StateError, UsageError
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.backup import Backup
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.wording import sats
from taproot import Coin, OutPoint, address_to_script

__all__ = [
    "Part",
    "RescueOrder",
    "RescuedWallet",
    "Sweep",
    "list_coins",
    "plan_sweep",
    "sweep_of_wallet",
    "wallet_to_rescue",
]

_MAX_SCAN_BYTES = 16 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class RescuedWallet:
    """A wallet whose funds are to be swept to safety in an emergency. `name` is the wallet's name on this
    device.

    `rescue_addresses` lists the destinations that the policy of this device's running node allows, if it has one.
    """

    name: str
    backup: Backup
    wallet: Wallet
    rescue_addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class RescueOrder:
    """What the owner asks of a rescue.

    Attributes:
        to: the address. It may be empty if the node's policy names exactly one.
        max_coins: the most coins of one transaction.
        listed: the coins to sweep. If there are none, the chain backend finds them.
        replaces_payments: also take the coins of unconfirmed payments that were not stopped.
    """

    rescued: RescuedWallet
    to: str
    rate_kvb: int
    max_coins: int = 50
    listed: Sequence[Listed] = ()
    replaces_payments: bool = False


@dataclass(frozen=True, slots=True)
class Part:
    """One transaction of a rescue. `is_signed` means that an earlier run has had it signed.

    `replaces` has the txids of the sent payments with which it conflicts.
    """

    psbt: bytes
    coins: frozenset[OutPoint]
    rate_kvb: int
    group: Group = Group.FREE
    is_signed: bool = False
    replaces: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Sweep:
    """The transactions that move a wallet's coins to a safe address in an emergency, the most urgent first.

    Attributes:
        deferred: the number of coins that did not fit, and need another rescue.
        staying: why each other coin of the wallet was skipped.
        foreign: the listed coins that are not this wallet's.
        sent: the unconfirmed payments that may be on the network.
        in_swaps_sats: what may yet come back to the wallet as a refund, or from a loop out.
    """

    parts: tuple[Part, ...] = ()
    deferred: int = 0
    staying: Mapping[OutPoint, str] = field(default_factory=dict)
    foreign: tuple[OutPoint, ...] = ()
    sent: tuple[SentPayment, ...] = ()
    in_swaps_sats: int = 0

    @property
    def swept(self) -> int:
        """The number of coins that the transactions spend."""
        return sum(len(part.coins) for part in self.parts)

    @property
    def left_out(self) -> dict[str, str]:
        """Why each coin was skipped, by outpoint."""
        reasons = {**dict.fromkeys(self.foreign, "does not belong to this wallet"), **self.staying}
        return {str(outpoint): reason for outpoint, reason in reasons.items()}

    def only_first(self) -> Sweep:
        """Return the sweep with the coins of all but its first transaction deferred."""
        later = sum(len(part.coins) for part in self.parts[1:])
        return replace(self._keeping(self.parts[:1]), deferred=self.deferred + later)

    def without(self, part: Part, reason: str) -> Sweep:
        """Return the sweep with the coins of `part` staying behind."""
        parts = tuple(other for other in self.parts if other is not part)
        return replace(
            self._keeping(parts), staying={**self.staying, **dict.fromkeys(sorted(part.coins), reason)}
        )

    def _keeping(self, parts: tuple[Part, ...]) -> Sweep:
        spared = {txid for part in self.parts for txid in part.replaces}
        spared -= {txid for part in parts for txid in part.replaces}
        sent = (structs.replace(p, replaced=False) if p.txid in spared else p for p in self.sent)
        return replace(self, parts=parts, sent=tuple(sent))

    def report(self, progress: Progress) -> None:
        """Report the coins that are not swept."""
        if self.left_out:
            progress(CoinsLeftOut(self.left_out))
        if self.deferred:
            progress(CoinsDeferred(self.swept + self.deferred, self.swept))

    def check_not_empty(self) -> None:
        """Raise UsageError if there is no transaction."""
        if self.parts:
            return
        if self.staying:
            raise UsageError(
                "none of these coins can be sent now, for the reasons above", code="coins-unspendable"
            )
        if self.foreign:
            raise UsageError("none of these coins belongs to this wallet", code="coins-foreign")
        raise UsageError("this wallet has no coins to rescue", code="wallet-empty")


def wallet_to_rescue(datadir: DataDir, name: str, *, needs_address: bool = True) -> RescuedWallet:
    """Load a wallet from a client or a running node. Raise StateError if it cannot hold funds yet."""
    is_client = read_config(datadir).role == "client"
    exported = export_backup(datadir, _default_wallet(datadir) if is_client and not name else name)
    name = exported.name
    backup, wallet = open_backup(exported.content)
    if exported.stage not in {Stage.COPIED, Stage.COMPLETE}:
        raise StateError(
            f"wallet {name} is still being created, so it holds no funds", code="wallet-incomplete"
        )
    wallet, may_be_old = wallet.with_acks(), uses_store(datadir)
    if is_client:
        with opened(datadir, "client") as party:
            wallet = wallet.with_used(*KnownWallet.of(wallet_of(wallets_of_client(party), name)).used)
        at_node = wallets_beside(datadir).get(name) if needs_address or may_be_old else None
    else:
        at_node = next(summary for summary in Node(datadir).wallets() if summary.name == name)
    if at_node is not None and (may_be_old or not is_client):
        wallet = wallet.with_used(at_node.next_receive, at_node.next_change)
    return RescuedWallet(name, backup, wallet, () if at_node is None else tuple(at_node.rescue))


def _default_wallet(datadir: DataDir) -> str:
    with opened(datadir, "client") as party:
        book = wallets_of_client(party)
    return next((name for name, entry in book.wallets.items() if entry is book.default), "")


def list_coins(wallet: Wallet, scan_file: Path | None, typed: Sequence[str]) -> Sequence[Listed]:
    """Return the coins that the user gave in `scan_file` (output of Bitcoin Core's `scantxoutset`) and in `typed`."""
    scan = (
        Scan((), None)
        if scan_file is None
        else read_scan(read_user_file(scan_file, max_bytes=_MAX_SCAN_BYTES))
    )
    listed = [*scan.coins, *(read_coin(text, wallet.public.network) for text in typed)]
    if scan_file is not None and not listed:
        height = "" if scan.height is None else f" up to block {scan.height}"
        raise UsageError(
            f"{scan_file}: Bitcoin Core found no coin of this wallet{height}", code="wallet-empty"
        )
    return listed


def plan_sweep(datadir: DataDir, order: RescueOrder, progress: Progress) -> Sweep:
    """Build the sweep of the listed coins, or else of all. Raise UsageError if those cannot be found."""
    if order.listed:
        return _sweep_of_list(order)
    wallet = order.rescued.wallet
    with synced_wallet(progress, datadir, KnownWallet(wallet, wallet.next_indexes)) as synced:
        if synced.tip is None:
            raise UsageError(
                "no chain backend is available to find the coins; give each with --coin, or give --coins FILE with "
                f"the output of {scan_command(wallet)}",
                code="coins-needed",
            )
        progress(ChainScanned(synced.tip.height))
        return sweep_of_wallet(synced, order)


def _sweep_of_list(order: RescueOrder) -> Sweep:
    own, foreign = own_coins(order.rescued.wallet, order.listed)
    staying = _unspendable(order, own, {coin.outpoint: coin.ripe_at for coin in order.listed})
    coins = [coin for coin in own if coin.outpoint not in staying]
    parts = (_part(order, coins[: order.max_coins], order.rate_kvb, lambda _: 0),) if coins else ()
    return Sweep(parts, len(coins[order.max_coins :]), staying, tuple(coin.outpoint for coin in foreign))


def sweep_of_wallet(wallet: SyncedWallet, order: RescueOrder) -> Sweep:
    """Build a transaction for each `Group` of a synced wallet's coins, and resume or bump the open rescues.

    Raise UsageError if the only transaction would cost more than its coins are worth.
    """
    coins = RescueCoins(wallet, replaces_payments=order.replaces_payments)
    builder = _Builder(order, coins, dict(coins.waiting))
    kept = [a for a in coins.earlier if a.was_broadcast or _is_repeat(builder.order_for(a), a)]
    due = [a for a in kept if not a.has_evidence or a.record.rate_kvb < order.rate_kvb]
    for attempt in due:
        builder.resume(attempt, max(builder.order_for(attempt).rate_kvb, attempt.record.rate_kvb))
    builder.add_all_but({outpoint for attempt in kept for outpoint in attempt.inputs})
    if all(part.group is Group.REFUSED for part in builder.parts):  # the command only repeats an earlier one
        for attempt in reversed(kept):
            if attempt not in due:
                is_raised = not attempt.inputs.isdisjoint(coins.rivals.inputs)
                builder.resume(attempt, attempt.record.rate_kvb if is_raised else order.rate_kvb)
    if builder.too_dear is not None and not builder.parts:
        raise builder.too_dear
    parts = sorted(builder.parts, key=lambda part: (part.group is Group.REFUSED, part.is_signed, part.group))
    parts = [replace(part, replaces=coins.replaced_by(part.coins)) for part in parts]
    sent = coins.sent_payments({outpoint for part in parts for outpoint in part.coins})
    return Sweep(
        tuple(parts),
        builder.deferred,
        builder.staying,
        sent=sent,
        in_swaps_sats=wallet.swaps.locked_sats() + awaited_sats(wallet.book),
    )


def _is_repeat(order: RescueOrder, attempt: Attempt) -> bool:
    """Return True if an earlier transaction fits the order. Keeping it keeps the approvals that it has."""
    record = attempt.record
    fits = attempt.was_broadcast or len(record.inputs) <= order.max_coins
    return fits and (record.rate_kvb, record.outputs[0][0]) == (order.rate_kvb, _destination(order))


@dataclass(slots=True)
class _Builder:
    order: RescueOrder
    coins: RescueCoins
    staying: dict[OutPoint, str]
    parts: list[Part] = field(default_factory=list)
    deferred: int = 0
    too_dear: UsageError | None = None

    def order_for(self, attempt: Attempt) -> RescueOrder:
        """Return the order, with the fee rate that an earlier transaction needs to enter a mempool."""
        if attempt.has_evidence or attempt.inputs.isdisjoint(self.coins.rivals.inputs):
            return self.order
        return replace(self.order, rate_kvb=self._rate_kvb(self.coins.inputs_of(attempt)))

    def _rate_kvb(self, inputs: Sequence[Coin]) -> int:
        order, outpoints = self.order, {coin.outpoint for coin in inputs}
        if outpoints.isdisjoint(self.coins.rivals.inputs):
            return order.rate_kvb
        vsize = sweep_vsize(order.rescued.wallet, inputs, _destination(order))
        return max(order.rate_kvb, self.coins.outbidding_rate_kvb(inputs, vsize))

    def resume(self, attempt: Attempt, rate_kvb: int) -> None:
        group = max(self.coins.groups.get(outpoint, Group.FREE) for outpoint in attempt.inputs)
        if _is_repeat(replace(self.order, rate_kvb=rate_kvb), attempt):
            self.parts.append(Part(attempt.record.psbt, attempt.inputs, rate_kvb, group, bool(attempt.raw)))
        else:
            self._add(self.coins.inputs_of(attempt), group, rate_kvb)

    def add_all_but(self, taken: set[OutPoint]) -> None:
        order, coins = self.order, self.coins
        rest = [held for outpoint, held in coins.utxos.items() if outpoint not in taken]
        mature_at = {
            held.coin.outpoint: held.height + MATURITY for held in rest if held.minted and not held.ripe
        }
        self.staying |= _unspendable(order, [held.coin for held in rest], mature_at)
        for group in Group:
            grouped = (held.coin for held in rest if coins.groups[held.coin.outpoint] is group)
            spendable = [coin for coin in grouped if coin.outpoint not in self.staying]
            room = order.max_coins - sum(
                len(p.coins) for p in self.parts if p.group is group and not p.is_signed
            )
            inputs = coins.largest(spendable, room)
            self.deferred += len(spendable) - len(inputs)
            if inputs:
                self._add(inputs, group, max(self._rate_kvb(inputs), coins.broadcast_rate_kvb(inputs)))

    def _add(self, inputs: Sequence[Coin], group: Group, rate_kvb: int) -> None:
        try:
            part = _part(
                self.order, inputs, rate_kvb, lambda vsize: self.coins.least_fee_sats(inputs, rate_kvb, vsize)
            )
        except UsageError as error:
            if error.code != "fee-exceeds-value":
                raise
            self.too_dear = error
            self.staying |= {coin.outpoint: f"cannot be sent now: {error}" for coin in inputs}
        else:
            self.parts.append(replace(part, group=group))


def _part(order: RescueOrder, coins: Sequence[Coin], rate_kvb: int, least_sats: Callable[[int], int]) -> Part:
    psbt = sweep(order.rescued.wallet, coins, _destination(order), rate_kvb, least_sats)
    return Part(psbt, frozenset(coin.outpoint for coin in coins), rate_kvb)


def _unspendable(
    order: RescueOrder, own: Sequence[Coin], mature_at: Mapping[OutPoint, int]
) -> dict[OutPoint, str]:
    """Return the reason for each coin that is immature or worth less than its fee."""
    input_fee_sats, reasons = cost_sats(order.rescued.wallet, order.rate_kvb), {}
    for coin in own:
        if height := mature_at.get(coin.outpoint):
            reasons[coin.outpoint] = f"is an immature coinbase output, spendable from block {height}"
        elif coin.amount_sats <= input_fee_sats:
            reasons[coin.outpoint] = (
                f"holds {sats(coin.amount_sats)}, but spending it costs {sats(input_fee_sats)}"
            )
    return reasons


def _destination(order: RescueOrder) -> bytes:
    """Return the output script of `to`, or of the policy's only rescue address if `to` is empty."""
    to, addresses, network = order.to, order.rescued.rescue_addresses, order.rescued.wallet.public.network
    if not to and len(addresses) > 1:
        raise UsageError(
            f"the policy has several rescue addresses; choose one with --to ({', '.join(addresses)})",
            code="rescue-address-needed",
        )
    to = to or next(iter(addresses), "")
    if not to:
        raise UsageError(
            "--to is required: give the address that the nodes' policies list under `rescue`",
            code="rescue-address-needed",
        )
    try:
        return (
            bytes.fromhex(to.removeprefix("script:"))
            if to.startswith("script:")
            else address_to_script(to, network)
        )
    except ValueError:
        raise UsageError(
            f"--to {to[:100]}: not a valid {network.value} address", code="invalid-address"
        ) from None
