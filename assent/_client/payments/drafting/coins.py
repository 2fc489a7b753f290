"""Which of a wallet's coins a new transaction may spend, and why it may not spend the others."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum

from assent._client.payment_state.channel_accounts import has_accounts
from assent._client.payment_state.database.intents import promised_coins
from assent._client.payment_state.loop_outs import kept_coins
from assent._client.payment_state.nearest_labels import coin_labels
from assent._client.payment_state.refused_coins import Objection
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.repeats.other_clients import taken_coins
from assent._client.payments.wording import shown_txid, summarise
from assent._client.syncing.state import SyncedWallet
from cluster.io.walletdb.database import Utxo
from policy.profile.wording import sats
from taproot import CHANGE, Coin, OutPoint

__all__ = ["MAX_ANCESTORS", "CoinSet", "Use", "classify", "has_room", "unfrozen_sats"]

MAX_ANCESTORS = 24
"""The most unconfirmed ancestors of a new transaction. Before version 31, Core relays chains of up to 25."""

MAX_CHAIN_VSIZE = 101_000
"""The most vbytes of a new transaction and its unconfirmed ancestors together."""

_SMALLEST_VSIZE = 111
"""A key path spend of one coin to one Taproot output."""

_MAX_NAMED = 3

_MAX_LINKING_SATS = 10_000
"""Up to this amount, a coin at an address that was spent from may have been sent only to trace the wallet."""


class Use(Enum):
    """Whether a coin can be spent now. UNCONFIRMED also covers immature coinbases, and change that must wait."""

    AVAILABLE = "available"
    RESERVED = "reserved"
    FROZEN = "frozen"
    UNCONFIRMED = "unconfirmed"


@dataclass(frozen=True, slots=True)
class CoinSet:
    """A wallet's UTXOs, each under exactly one `Use`, with the state that decided it.

    `taken` maps the reserved coins that other clients are spending to those clients' names. `objections` has
    the coins that the nodes may refuse. These keep their use, because a policy can have changed, but are tried last.
    So are the coins that are `promised` to an unused intent. `unproven` has the reserved coins of loop outs.
    `linking` has the small coins at addresses that were spent from, which would link a payment to earlier ones.
    `exit_reserve` has the reserved coins that must stay for the forced close of the wallet's channels.
    `locked` describes the available coins that the payment's recovery leaf cannot spend yet.
    """

    wallet: SyncedWallet
    state: PaymentState
    by_use: dict[Use, list[Utxo]]
    taken: dict[OutPoint, str]
    objections: dict[OutPoint, Objection]
    promised: set[OutPoint]
    unproven: list[Utxo]
    linking: set[OutPoint]
    exit_reserve: list[Utxo]
    locked: str = ""
    _labels: dict[OutPoint, str] = field(default_factory=dict)

    @property
    def available(self) -> dict[OutPoint, Utxo]:
        """The coins that can be spent now."""
        return {held.coin.outpoint: held for held in self.by_use[Use.AVAILABLE]}

    def labels_of(self, coins: Sequence[Coin]) -> list[str]:
        """Return the label that keeps each coin apart. Each is read once, for all the drafts from this set."""
        unread = [coin for coin in coins if coin.outpoint not in self._labels]
        labels = coin_labels(self.wallet.ledger, unread, with_notes=False)
        self._labels.update(zip((coin.outpoint for coin in unread), labels, strict=True))
        return [self._labels[coin.outpoint] for coin in coins]

    def objection(self, outpoint: OutPoint) -> Objection:
        """Return how sure it is that the nodes refuse to spend a coin."""
        return self.objections.get(outpoint, Objection.NONE)

    def reluctance(self, outpoint: OutPoint) -> Objection:
        """Return how much a coin is to be avoided: for its objection, or because an unused intent names it."""
        return self.objection(outpoint) or (
            Objection.POSSIBLE if outpoint in self.promised else Objection.NONE
        )

    @property
    def avoided(self) -> set[OutPoint]:
        """The coins that are tried last."""
        return self.promised | self.objections.keys()

    def is_refused(self, outpoint: OutPoint) -> bool:
        """Return True if the nodes are known to refuse every transaction with this coin."""
        return self.objection(outpoint) is Objection.CERTAIN

    @property
    def refused_sats(self) -> int:
        """The sum of the available coins that the nodes are known to refuse."""
        coins = (held.coin for held in self.by_use[Use.AVAILABLE]) if self.objections else ()
        return sum(coin.amount_sats for coin in coins if self.is_refused(coin.outpoint))

    @property
    def exit_reserve_sats(self) -> int:
        """The sum of the coins that stay for forced closes."""
        return sum(held.coin.amount_sats for held in self.exit_reserve)

    def total_sats(self, use: Use) -> int:
        """Return the sum of the coins with this use."""
        return sum(held.coin.amount_sats for held in self.by_use[use])

    def holders(self) -> list[Payment]:
        """Return the payments that reserve coins, oldest first."""
        reserving = (self.state.reserved.get(held.coin.outpoint, ()) for held in self.by_use[Use.RESERVED])
        return sorted({payment for payments in reserving for payment in payments}, key=lambda p: p.number)

    def explain_unavailable(self) -> str:
        """Return the sums that cannot be spent now, with what to do about each, or "" if there are none."""
        parts = [self.locked] if self.locked else []
        taken = [held.coin for held in self.by_use[Use.RESERVED] if held.coin.outpoint in self.taken]
        taken_sats = sum(coin.amount_sats for coin in taken)
        unproven_sats = sum(held.coin.amount_sats for held in self.unproven)
        if holders := self.holders():
            network = self.wallet.book.wallet.network
            named = ", ".join(summarise(payment, network) for payment in holders[:_MAX_NAMED])
            more = f" and {len(holders) - _MAX_NAMED:,} more" if len(holders) > _MAX_NAMED else ""
            verb = "channel close" if all(payment.is_funding for payment in holders) else "cancel"
            command = f"assent {verb} {holders[0].short_id if len(holders) == 1 else 'ID'}"
            held_sats = self.total_sats(Use.RESERVED) - taken_sats - unproven_sats - self.exit_reserve_sats
            parts.append(f"{sats(held_sats)} is reserved by {named}{more}, until `{command}`")
        if taken:
            clients = ", ".join(sorted(set(self.taken.values())))
            points = ",".join(str(coin.outpoint) for coin in taken[:_MAX_NAMED]) + ",..." * (
                len(taken) > _MAX_NAMED
            )
            parts.append(
                f"{sats(taken_sats)} is being spent by client {clients}; "
                f"`--coins {points}` takes it anyway, and then only one of the payments can be mined"
            )
        if self.unproven:
            parts.append(
                f"{sats(unproven_sats)} is kept until the members have seen a loop out return; `--coins "
                f"{self.unproven[0].coin.outpoint}` takes it anyway, and they may then lend less"
            )
        if self.exit_reserve:
            parts.append(
                f"{sats(self.exit_reserve_sats)} is kept, in whole coins, to close the channels by force; "
                "that ends once `assent channel list` shows them closed, or a smaller coin can take its place"
            )
        if frozen_sats := self.total_sats(Use.FROZEN):
            parts.append(f"{sats(frozen_sats)} is frozen, until `assent label COIN --thaw`")
        if self.refused_sats:
            parts.append(
                f"{sats(self.refused_sats)} is in coins that the nodes have refused; `--coins` tries them again"
            )
        if waiting_sats := self.total_sats(Use.UNCONFIRMED):
            parts.append(f"{sats(waiting_sats)} is waiting for confirmations{self._blocking_parent()}")
        return "; ".join(parts)

    def _blocking_parent(self) -> str:
        for held in self.by_use[Use.UNCONFIRMED]:
            txid = held.coin.outpoint.txid
            if not held.height and self.state.owner(txid) is not None:
                chain = self.state.graph.pending(txid)
                if not has_room(self.state, chain):
                    return f" (the change of {shown_txid(txid)}, the last of a full chain of {len(chain)} transactions)"
                return f" (the change of {shown_txid(txid)}, which may not stay on the network)"
        return ""


def classify(
    wallet: SyncedWallet,
    state: PaymentState,
    released: Collection[Payment] = (),
    chosen: Collection[OutPoint] = (),
    among: Collection[OutPoint] | None = None,
    *,
    is_funding: bool = False,
    needed: Collection[OutPoint] = (),
) -> CoinSet:
    """Sort the wallet's UTXOs by whether they can be spent now. Whatever selects or counts spendable coins asks this.

    The payments `released` are about to be replaced or withdrawn. Their inputs count as unspent, and their change, with
    all that descends from it, does not count at all. No other client can reserve those inputs, or the coins that
    the user has `chosen`. With `among`, all other UTXOs are left out, so the sums are not the wallet's.
    With `is_funding`, no coin is set aside for forced closes, because a channel's funding works out its own reserve.
    Otherwise, coins that are `needed` by a retry or an intent are set aside only if no others will do.
    """
    gone = state.graph.with_descendants(
        attempt.txid
        for payment in released
        for attempt in payment.attempts
        if not state.graph.confirmations(attempt.txid)
    )
    stored = wallet.book.coins() if among is None else wallet.book.coins_among(among)
    utxos = {held.coin.outpoint: held for held in (*_inputs(wallet, state, released), *stored)}
    frozen, by_use = wallet.labels.frozen(), {use: list[Utxo]() for use in Use}
    kept = {
        *chosen,
        *(point for payment in released for attempt in payment.attempts for point in attempt.inputs),
    }
    elsewhere, taken = taken_coins(wallet), dict[OutPoint, str]()
    proofs, unproven = kept_coins(wallet.book, state.now_ms) - kept, list[Utxo]()
    for outpoint, held in utxos.items():
        if outpoint.txid in gone:
            continue
        if any(payment not in released for payment in state.reserved.get(outpoint, ())):
            by_use[Use.RESERVED].append(held)
        elif frozen and str(outpoint) in frozen:
            by_use[Use.FROZEN].append(held)
        elif elsewhere and outpoint in elsewhere and outpoint not in kept:
            by_use[Use.RESERVED].append(held)
            taken[outpoint] = elsewhere[outpoint]
        elif proofs and held.height and outpoint in proofs:
            by_use[Use.RESERVED].append(held)
            unproven.append(held)
        else:
            by_use[Use.AVAILABLE if _is_ready(state, held) else Use.UNCONFIRMED].append(held)
    reserve = []
    if not is_funding and has_accounts(wallet.ledger):
        # The nodes count no coin of a signed transaction, even if its payment was stopped.
        signed = (attempt for payment in state.driven for attempt in payment.attempts if attempt.raw)
        used = kept.union(*(attempt.inputs for attempt in signed if not state.graph.rivals(attempt.txid)))
        unused = (*by_use[Use.AVAILABLE], *by_use[Use.UNCONFIRMED])
        spendable = [held for held in unused if held.coin.outpoint not in used]
        points = _exit_reserve(wallet, spendable, [*by_use[Use.FROZEN], *unproven], needed)
        reserve = [held for held in by_use[Use.AVAILABLE] if held.coin.outpoint in points]
        by_use[Use.AVAILABLE] = [held for held in by_use[Use.AVAILABLE] if held.coin.outpoint not in points]
        by_use[Use.RESERVED] += reserve
    promised = promised_coins(wallet.book, state.now_ms) & utxos.keys()
    linking = _linking(wallet, by_use[Use.AVAILABLE]) - kept
    objections = _objections(wallet, state, utxos)
    return CoinSet(wallet, state, by_use, taken, objections, promised, unproven, linking, reserve)


def has_room(state: PaymentState, ancestors: Collection[bytes], vsize: int = _SMALLEST_VSIZE) -> bool:
    """Return True if a mempool with these unconfirmed transactions takes a descendant of `vsize` vbytes.

    A payee's transactions count too, but the wallet does not see them. A broadcast that they block is repeated later.
    """
    if not ancestors:
        return True
    ancestors_vsize = sum(attempt.record.vsize for attempt in filter(None, map(state.attempt, ancestors)))
    return len(ancestors) <= MAX_ANCESTORS and ancestors_vsize + vsize <= MAX_CHAIN_VSIZE


def unfrozen_sats(wallet: SyncedWallet) -> int:
    """Return the balance without frozen coins, and without those kept for forced closes. This loads no payment."""
    book, labelled, refused = wallet.book, wallet.labels.frozen(), wallet.ledger.refused.certain()
    has_channels = has_accounts(wallet.ledger)
    if not labelled and not refused and not has_channels:
        return book.held_sats()
    spendable, frozen = list[Utxo](), list[Utxo]()
    for held in book.coins():
        is_frozen = held.coin.outpoint in refused or str(held.coin.outpoint) in labelled
        (frozen if is_frozen else spendable).append(held)
    reserve = _exit_reserve(wallet, spendable, frozen) if has_channels else set()
    return sum(held.coin.amount_sats for held in spendable if held.coin.outpoint not in reserve)


def _exit_reserve(
    wallet: SyncedWallet, spendable: list[Utxo], idle: list[Utxo], needed: Collection[OutPoint] = ()
) -> set[OutPoint]:
    # Imported late, since few wallets have channels.
    from assent._client.payments.drafting.exit_reserve import exit_reserve

    return exit_reserve(wallet, spendable, idle, needed)


def _linking(wallet: SyncedWallet, utxos: Iterable[Utxo]) -> set[OutPoint]:
    small = [held.coin for held in utxos if held.coin.amount_sats <= _MAX_LINKING_SATS]
    reused = set(filter(wallet.book.was_spent_from, {coin.path for coin in small}))
    linking = (coin for coin in small if coin.path in reused)
    # Our own change is no stranger's dust, also on an address that we have used again.
    return {
        coin.outpoint
        for coin in linking
        if coin.path.branch != CHANGE or not wallet.book.spends_only_own(coin.outpoint.txid)
    }


def _objections(
    wallet: SyncedWallet, state: PaymentState, utxos: dict[OutPoint, Utxo]
) -> dict[OutPoint, Objection]:
    known = {point: said for point, said in wallet.ledger.refused.objections(state).items() if point in utxos}
    # A policy can freeze a whole address.
    paths = {utxos[point].coin.path for point, said in known.items() if said is Objection.CERTAIN}
    beside = [point for point, held in utxos.items() if held.coin.path in paths] if paths else []
    return dict.fromkeys(beside, Objection.POSSIBLE) | known


def _inputs(wallet: SyncedWallet, state: PaymentState, payments: Iterable[Payment]) -> Iterable[Utxo]:
    """Yield the coins that the standing transactions of `payments` spend, which the database counts as spent."""
    graph = state.graph
    for attempt in filter(None, map(state.standing, payments)):
        for outpoint in attempt.inputs:
            coin, parent = wallet.book.coin(outpoint), graph.txs.get(outpoint.txid)
            if coin is not None and parent is not None:
                own = state.owner(outpoint.txid) is not None
                yield Utxo(
                    coin, parent.height or 0, graph.confirmations(outpoint.txid), minted=False, own=own
                )


def _is_ready(state: PaymentState, held: Utxo) -> bool:
    """Return True for a mature confirmed coin, and for our own change whose transaction the network has accepted."""
    if held.height or not held.ripe:
        return held.ripe
    txid = held.coin.outpoint.txid
    ancestors = state.graph.pending(txid)
    if not state.will_exist(txid) or not has_room(state, ancestors):
        return False
    return all(attempt.has_evidence for attempt in filter(None, map(state.attempt, ancestors)))
