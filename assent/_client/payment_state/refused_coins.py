"""What the nodes' refusals have shown about single coins. A client does not know the policies."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from enum import IntEnum

from msgspec.structs import replace

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from cluster.errors import Refused
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import StopReason, StopRecord
from cluster.protocol.wallets.wallet import Wallet
from policy.judging import tags
from policy.judging.lightning.channel_tags import EXIT_COIN, FUNDING_KEPT, INVOICE_TWICE
from taproot import OutPoint

__all__ = ["COIN_FROZEN", "Objection", "RefusedCoins", "may_be_about_coins", "refusal_codes", "with_refusal"]

COIN_FROZEN = "policy-coin-frozen"

_ABOUT_COINS = frozenset(
    {
        COIN_FROZEN,
        EXIT_COIN,
        FUNDING_KEPT,
        "policy-coins",
        "policy-coins-any",
        "foreign-input",
    }
    | {tags.DENY, tags.UNLESS, tags.TIER, tags.FREEZE}  # these do not say which condition applied
)

_MAX_CODE_BYTES = 240
"""What a stop keeps of codes, with 4 bytes for the framing and the count of each."""

_TABLES = """
CREATE TABLE IF NOT EXISTS refused_coin (txid BLOB, vout INTEGER, objection INTEGER, PRIMARY KEY (txid, vout))
    STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS examined_refusal (attempt INTEGER PRIMARY KEY) STRICT;
"""


class Objection(IntEnum):
    """How sure it is that the nodes refuse every transaction with a coin."""

    NONE = 0
    POSSIBLE = 1
    CERTAIN = 2

    @classmethod
    def of(cls, wallet: Wallet, refusing: int) -> Objection:
        """Return the objection of one or more nodes. It is certain only if the others are too few to sign."""
        route = wallet.routes[""]
        return cls.CERTAIN if len(route.nodes) - refusing < route.approvals else cls.POSSIBLE


def with_refusal(stop: StopRecord, refusal: Refused) -> StopRecord:
    """Return a stop with as many of the refusal's codes as fit, first those about coins and repeats."""
    counts = refusal.facts.get("codes")
    codes = Counter[str](counts if isinstance(counts, dict) else ()).most_common()
    codes.sort(key=lambda item: item[0] not in {*_ABOUT_COINS, INVOICE_TWICE})
    while sum(len(code) + 4 for code, _ in codes) > _MAX_CODE_BYTES:
        codes.pop()
    return replace(stop, codes=(refusal.code == "refused-by-nodes", tuple(codes)))


def _recorded_codes(stop: StopRecord) -> tuple[bool, Counter[str]]:
    if stop.codes is None:
        from assent_migrations.sentences import codes_in_stop

        return codes_in_stop(stop.detail)
    is_by_nodes, counts = stop.codes
    return is_by_nodes, Counter(dict(counts))


def refusal_codes(attempt: Attempt) -> Counter[str]:
    """Return how many nodes refused an attempt with each code."""
    if attempt.stop is None or attempt.stop.reason is not StopReason.REFUSED:
        return Counter()
    is_by_nodes, recorded = _recorded_codes(attempt.stop)  # a log may lack the verdicts
    if not is_by_nodes:
        return Counter()  # a coordinator's rejection has codes too, but no node has signed them
    refusals = (verdict.codes for verdict in attempt.verdicts if verdict.decision == "refuse")
    return Counter(code for codes in refusals for code in set(codes)) | recorded


def may_be_about_coins(attempt: Attempt) -> bool:
    """Return True if an attempt was refused, and one of its coins may have been the reason."""
    stop = attempt.stop
    if stop is None or stop.reason is not StopReason.REFUSED:
        return False
    # A coordinator rejects a coin beyond its gap limit before any node sees it.
    return not _ABOUT_COINS.isdisjoint((*refusal_codes(attempt), *_recorded_codes(stop)[1]))


class RefusedCoins:
    """The objections to a wallet's coins, cached in its database."""

    def __init__(self, book: WalletDb) -> None:
        self._book = book
        book.lay_out(_TABLES)

    def objections(self, state: PaymentState) -> dict[OutPoint, Objection]:
        """Return the coins to which the nodes may object. They may be spent already."""
        known = {point: Objection.POSSIBLE for attempt in self.unexamined(state) for point in attempt.inputs}
        for txid, vout, objection in self._book.rows("SELECT txid, vout, objection FROM refused_coin"):
            known[OutPoint(txid, vout)] = Objection(objection)
        for payment in state.driven:
            if (
                payment.is_funding and payment.stop is not None
            ):  # members keep the coins of one that they signed
                kept = (a for a in payment.attempts if a.raw and not state.graph.rivals(a.txid))
                known |= {point: Objection.CERTAIN for attempt in kept for point in attempt.inputs}
        return known

    def certain(self) -> set[OutPoint]:
        """Return the unspent coins that the policies are known to freeze."""
        query = (
            "SELECT txid, vout FROM refused_coin CROSS JOIN coin USING (txid, vout)"
            " WHERE objection = ? AND NOT spent"
        )
        return {OutPoint(txid, vout) for txid, vout in self._book.rows(query, int(Objection.CERTAIN))}

    def unexamined(self, state: PaymentState) -> list[Attempt]:
        """Return the attempts that were refused for a frozen coin, which nobody has tried to identify yet."""
        stopped = (attempt for payment in state.driven for attempt in payment.attempts if attempt.stop)
        query = "SELECT 1 FROM examined_refusal WHERE attempt = ?"
        return [
            a for a in stopped if COIN_FROZEN in refusal_codes(a) and not self._book.rows(query, a.number)
        ]

    def bar_retry(self, state: PaymentState, payment: Payment) -> bool:
        """Return True if a payment was never signed, and only a frozen coin would conflict with it."""
        guards = state.guards(payment)
        refused = [attempt.inputs for attempt in guards if COIN_FROZEN in refusal_codes(attempt)]
        if not refused or any(attempt.raw for attempt in guards):
            return False
        query = "SELECT 1 FROM refused_coin WHERE txid = ? AND vout = ?"
        return any(
            len(inputs) == 1 or all(self._book.rows(query, point.txid, point.vout) for point in inputs)
            for inputs in refused
        )

    def store(self, objections: Mapping[OutPoint, Objection], examined: Iterable[Attempt] = ()) -> None:
        """Store objections in place of earlier ones, and that the refusals of these attempts are `examined`."""
        rows = [(point.txid, point.vout, int(objection)) for point, objection in objections.items()]
        with self._book.writing() as db:
            db.executemany("REPLACE INTO refused_coin VALUES (?, ?, ?)", rows)
            db.execute("DELETE FROM refused_coin WHERE NOT objection")
            db.executemany("REPLACE INTO examined_refusal VALUES (?)", [(a.number,) for a in examined])
