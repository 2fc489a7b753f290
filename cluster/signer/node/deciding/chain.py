"""A node's use of its own chain backend. The node checks each report for plausibility and raises alarms. It
also charges its budgets for spends that other nodes signed without asking it.

Without a chain backend this module does nothing, and policy rules that need blockchain data refuse.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping

from cluster.protocol.machine.step import Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message, header_of
from cluster.protocol.messages.kinds import NO_ID, Busy, Decision, Kind
from cluster.protocol.records.journal import JudgedRecord, RequestRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import request_mark, spend_mark, transfer_mark
from cluster.protocol.records.signer.oracles import FollowedFrom, OracleConflict
from cluster.protocol.records.signer.sources import (
    ChainFactsRecord,
    ChainSeen,
    RefusedSpend,
    UnrequestedSpend,
)
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import spend_id_of
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.chain_report import ChainReport, Spent
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.ticket import Ticket, TicketTrace, trace_of
from cluster.signer.node.requests.tickets import Tickets
from policy.profile.wording import sats
from taproot import SIGHASH_ALL, SIGHASH_DEFAULT, PsbtRefused
from taproot.framing import transfer_id

SPLIT, WENT_BACK, STANDS_STILL, UNREQUESTED_SPEND = (
    "chain-split",
    "chain-went-back",
    "chain-stands-still",
    "spent-unheard",
)
"""Alarm codes: backends disagree, the tip moved back, no new block arrived, or coins were spent without a request."""

REFUSED_SPEND = "spent-refused"
"""The code of the notice that a transaction which this node refused was mined."""

_WRITTEN_EVERY_MS = 3_600_000
_MAX_BLOCK_GAP_MS = 4 * 3_600_000
"""The gap between blocks after which the backend counts as stalled. By chance it occurs once in millennia."""

_BACK_BLOCKS, _BACK_MS = 6, 2 * 3_600_000
"""How far a reorg or a miner's timestamp may plausibly move the tip back."""

_ALARM_LIFE_MS = 7 * 86_400_000
"""How long the alarm about a spend without a request is shown."""

_STARTUP_WAIT_MS = 10_000
"""How long after start-up new requests are deferred while the backend has not reported."""

CATCH_UP_MS = 120_000
"""How long a spend may stay unexplained if it can be the claim of a commitment that this node slept through."""

_TEXTS = {
    SPLIT: "the chain backends disagree",
    WENT_BACK: "the chain backend reports an older tip than before",
    STANDS_STILL: "the chain backend has reported no new block for hours",
}


class ChainHandler:
    """Checks the reports of the node's chain backend, and charges unrequested spends to the budgets.

    `counted_to` is the block height up to which such spends are charged, or None if no backend was ever
    trusted.
    """

    def __init__(
        self,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        tickets: Tickets,
        network: str,
        lacks_code: Callable[[bytes], bool],
    ) -> None:
        self._judge, self._wallets, self._tickets = judge, wallets, tickets
        self._has_blocks = network != "regtest"  # regtest blocks are mined on demand
        self._unrequested: dict[bytes, int] = {}
        self._refused: set[bytes] = set()
        self._is_counted = True
        self._waits_until_ms: int | None = None
        self.newest: ChainSeen | None = None
        self.counted_to: int | None = None
        self.news: ChainReport | None = None
        self.fault = ""
        self.has_backend = False
        self.is_claim: Callable[[bytes, Spent, Turn], bool] = lambda wallet_id, spent, turn: False
        """Returns True for a spend that pays the fee of a channel's forced close, which no client requests."""
        self.may_be_claim: Callable[[bytes, Spent], bool] = lambda wallet_id, spent: False
        """Returns True for a spend that has the form of such a claim."""
        self._lacks_code = lacks_code
        """Returns True for a wallet whose spends only a missing feature could explain. They wait for a restart."""
        self._unexplained: dict[bytes, tuple[int, bytes, Spent, int]] = {}
        """By txid, the monotonic time at which such a spend is judged again, its wallet, itself and the tip."""
        self.conflicts: dict[bytes, OracleConflict] = {}
        """The stored proof against each oracle that has lied, by its key."""
        self.oracle_backends: dict[bytes, tuple[bytes, ...]] = {}
        """The unsigned tags of the backends that oracles have last reported, by their keys."""
        self.followed_from: dict[bytes, int] = {}

    def apply(self, entry: Body) -> None:
        """Note a record of the chain tip, of a spend made without this node, or of an oracle's lie."""
        if isinstance(entry, ChainSeen):
            self.newest, self.counted_to = entry, entry.height
        elif isinstance(entry, UnrequestedSpend):
            self._unrequested[entry.txid] = entry.at_ms
        elif isinstance(entry, RefusedSpend):
            self._refused.add(entry.txid)
        elif isinstance(entry, OracleConflict):
            self.conflicts[entry.key] = entry
        elif isinstance(entry, FollowedFrom):
            self.followed_from[entry.wallet_id] = entry.height

    def needs(self, entry: ChainSeen | UnrequestedSpend) -> bool:
        """Return True if this record must not be archived: it is the latest tip or a spend made without this node."""
        return isinstance(entry, UnrequestedSpend) or entry == self.newest

    def expect(self, now: Now) -> None:
        """Note that a backend is configured and its first report is due."""
        self.has_backend = True
        self._waits_until_ms = now.monotonic_ms + _STARTUP_WAIT_MS

    def defers(self, message: Message, turn: Turn) -> bool:
        """Postpone a request while the chain backend's first report is awaited: reply Busy and return True."""
        if self._waits_until_ms is None or turn.now.monotonic_ms >= self._waits_until_ms:
            return False
        turn.reply(message, Kind.BUSY, Busy(1_000))
        return True

    @property
    def tip(self) -> tuple[int, bytes]:
        """The height and hash of the trusted tip, for heartbeats. Both are zero if there is none."""
        return (0, bytes(32)) if self.news is None or self.fault else (self.news.height, self.news.tip_hash)

    def alarms(self, now_ms: int) -> tuple[str, ...]:
        """Return alarm codes for an implausible chain backend and for recent spends made without asking this node."""
        lately = any(now_ms - at_ms < _ALARM_LIFE_MS for at_ms in self._unrequested.values())
        return (*([self.fault] if self.fault else []), *([UNREQUESTED_SPEND] if lately else []))

    def receive(self, news: ChainReport, turn: Turn) -> None:
        """Accept a chain backend's report if plausible. Spends made without asking this node then count in budgets."""
        self._waits_until_ms = None
        self.news, self._is_counted, self.has_backend = news, False, True
        self._evaluate(turn)

    def tick(self, turn: Turn) -> bool:
        """Recheck that the chain backend's last report is plausible. Return True if the result (`fault`) changed."""
        before = self.fault
        self._count_unexplained(turn)
        if self.news is not None:
            self._evaluate(turn)
        return before != self.fault

    def _evaluate(self, turn: Turn) -> None:
        """Decide whether to trust the latest report, and store and announce any change."""
        news, newest, now_ms, previous_fault = self.news, self.newest, turn.now.wall_ms, self.fault
        assert news is not None  # callers have checked this
        self.fault = fault = self._fault_of(news, now_ms)
        self._judge.see_chain(None if fault else news)
        if not fault and not self._is_counted:  # includes spends reported while the backend was distrusted
            self.count_spends(news, turn)
            self._is_counted = True
        if not fault and not self._unexplained:  # otherwise a restart must bring those spends again
            self.counted_to = news.height
        where = news.where[:500]
        if fault and fault != previous_fault:
            turn.notify(Notice(NO_ID, "", f"{_TEXTS[fault]}: {news.fault or where}"[:500], fault))
            if newest is not None:  # keep the last trusted tip as the baseline for later reports
                turn.store(ChainSeen(now_ms, where, newest.height, newest.tip_ms, fault))
        elif (
            not fault
            and not self._unexplained
            and (
                newest is None
                or newest.fault
                or (news.height != newest.height and now_ms - newest.at_ms >= _WRITTEN_EVERY_MS)
            )
        ):
            turn.store(ChainSeen(now_ms, where, news.height, news.tip_ms, ""))

    def _fault_of(self, news: ChainReport, now_ms: int) -> str:
        if news.fault:
            return SPLIT
        newest = self.newest
        if newest is not None and (
            news.height < newest.height - _BACK_BLOCKS or news.tip_ms < newest.tip_ms - _BACK_MS
        ):
            return WENT_BACK
        return STANDS_STILL if self._has_blocks and now_ms - news.tip_ms > _MAX_BLOCK_GAP_MS else ""

    def count_spends(self, news: ChainReport, turn: Turn) -> None:
        """Charge to the budgets each reported spend that this node was never asked to sign."""
        for wallet_id, known in news.wallets.items():
            for spent in known.spends:
                is_known = spent.txid in self._unrequested or self._was_requested(wallet_id, spent)
                if is_known and spent.txid not in self._refused:
                    self._note_if_refused(wallet_id, spent, turn)
                if is_known or spent.txid in self._unexplained or self.is_claim(wallet_id, spent, turn):
                    continue
                if self._lacks_code(wallet_id) or self.may_be_claim(wallet_id, spent):
                    due_ms = turn.now.monotonic_ms + CATCH_UP_MS
                    self._unexplained[spent.txid] = due_ms, wallet_id, spent, news.height
                else:
                    self._count(wallet_id, spent, news.height, turn)

    def _count_unexplained(self, turn: Turn) -> None:
        for due_ms, wallet_id, spent, height in list(self._unexplained.values()):
            if due_ms <= turn.now.monotonic_ms and not self._lacks_code(wallet_id):
                del self._unexplained[spent.txid]
                if not self.is_claim(wallet_id, spent, turn):
                    self._count(wallet_id, spent, height, turn)

    def _was_requested(self, wallet_id: bytes, spent: Spent) -> bool:
        """Return True if this node received a request for the spend, whatever its verdict."""
        if spent.has_unproven_coins:
            try:
                return self._tickets.knows_transfer(transfer_id(spent.unsigned_tx), wallet_id)
            except PsbtRefused:  # an input has a scriptSig
                return False
        return self._tickets.knows_spend(self._spend_ids(wallet_id, spent))

    def _spend_ids(self, wallet_id: bytes, spent: Spent) -> set[bytes]:
        return {
            spend_id_of(
                wallet_id,
                spent.unsigned_tx,
                ((point, amount_sats, script, sighash) for point, amount_sats, script in spent.coins),
                leaf,
            )
            for leaf in self._wallets[wallet_id].routes
            for sighash in (SIGHASH_DEFAULT, SIGHASH_ALL)
        }

    def _note_if_refused(self, wallet_id: bytes, spent: Spent, turn: Turn) -> None:
        """Tell the owner of a spend that this node refused. Showing it the request must not silence a theft."""
        if not spent.has_unproven_coins:
            request_id = refused_request(self._tickets, self._spend_ids(wallet_id, spent))
        elif spent.txid in self._unrequested:  # it has been reported, and may have no transfer id
            return
        else:
            request_id = refused_transfer(self._tickets, wallet_id, transfer_id(spent.unsigned_tx))
        if request_id is not None:
            turn.store(RefusedSpend(turn.now.wall_ms, spent.txid, request_id), wallet_id)
            text = f"{sats(spent.leaving_sats)} was spent by a transaction that this node refused: "
            name = self._wallets[wallet_id].charter.name
            turn.notify(Notice(request_id, name, text + spent.txid[::-1].hex(), REFUSED_SPEND))

    def _count(self, wallet_id: bytes, spent: Spent, height: int, turn: Turn) -> None:
        entry = UnrequestedSpend(
            turn.now.wall_ms,
            spent.txid,
            self._judge.budget_time(turn.now),
            spent.leaving_sats,
            spent.fee_sats,
            tuple((point.txid, point.vout) for point, *_ in spent.coins),
            spent.payments,
            height,
        )
        turn.store(entry, wallet_id)
        text = (
            f"{sats(spent.leaving_sats)} was spent by a transaction that this node was never asked to sign: "
            f"{spent.txid[::-1].hex()}"
        )
        turn.notify(Notice(NO_ID, self._wallets[wallet_id].charter.name, text, UNREQUESTED_SPEND))


def store_chain_facts(ticket: Ticket, turn: Turn) -> None:
    """Store the blockchain data with which a request was judged, if it is a transaction and they changed."""
    facts = ticket.judgement.chain
    if facts is None or facts == ticket.facts_kept or ticket.subject.is_channel_payment:
        return
    ticket.facts_kept = facts
    coins = [facts.coins.get(coin.outpoint) for coin in ticket.subject.spend.inputs]
    entry = ChainFactsRecord(
        turn.now.wall_ms,
        ticket.request_id,
        facts.where[:500],
        facts.tip_height,
        facts.tip_at_ms,
        facts.balance_sats,
        tuple(None if block is None else (block.height or 0, block.at_ms or 0) for block in coins),
    )
    turn.store(entry, ticket.wallet.wallet_id)


# Notices that a transaction which this node refused was mined, although no coordinator may report its signatures.


def refused_request(tickets: Tickets, spend_ids: Collection[bytes]) -> bytes | None:
    """Return the id of a request for one of these spends that this node refused, or None.

    It is None too if the node has signed or approved any request for them.
    """
    judged = (item for item in tickets.whole.values() if item.judged and item.judged.spend_id in spend_ids)
    traces = [
        *map(trace_of, judged),
        *(item for item in tickets.ended.values() if item.spend_id in spend_ids),
    ]
    return _refused_among(tickets, traces, map(spend_mark, spend_ids))


def refused_transfer(tickets: Tickets, wallet_id: bytes, transfer_id: bytes) -> bytes | None:
    """Like `refused_request`, for a transaction whose spend id is unknown because some of its coins are."""
    known = (*(trace_of(item) for item in tickets.whole.values() if item.judged), *tickets.ended.values())
    traces = [item for item in known if (item.wallet_id, item.transfer_id) == (wallet_id, transfer_id)]
    marks = [
        request_mark(header_of(entry.request.letter).request_id)
        for entry in map(read, tickets.chain.find(transfer_mark(wallet_id, transfer_id)))
        if isinstance(entry, RequestRecord)
    ]
    return _refused_among(tickets, traces, marks)


def _refused_among(tickets: Tickets, traces: Collection[TicketTrace], marks: Iterable[bytes]) -> bytes | None:
    """`traces` are the requests in memory, and `marks` find the verdicts on the archived ones."""
    if any(trace.signed for trace in traces):
        return None
    verdicts = {trace.request_id: trace.decision for trace in traces}
    for mark in marks:
        for entry in map(read, tickets.chain.find(mark)):  # the newest comes first
            if isinstance(entry, JudgedRecord):
                verdicts.setdefault(entry.request_id, Decision(entry.decision))
    archived = (record for request_id in verdicts for record in tickets.chain.find(request_mark(request_id)))
    if Decision.APPROVE in verdicts.values() or any(record.kind == "signed" for record in archived):
        return None
    return next(
        (request_id for request_id, decision in verdicts.items() if decision is Decision.REFUSE), None
    )
