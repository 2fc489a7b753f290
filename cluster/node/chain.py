"""How a node hears its own source of the chain: what it believes, what it raises an alarm for, what it writes down.

Without a source there is nothing here, and rules that need the chain refuse.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.judge.chain_news import ChainNews, Spent
from cluster.judge.judgement import Judge
from cluster.machine.step import Notice, Now
from cluster.machine.turn import Turn
from cluster.messages.codec import Message
from cluster.messages.kinds import NO_ID, Busy, Kind
from cluster.node.ticket import Ticket
from cluster.node.tickets import Tickets
from cluster.records.log import Body
from cluster.records.sources import ChainFactsRecord, ChainSeen, SpentUnheard
from cluster.requests.subject import spend_id_of
from cluster.wallets.wallet import Wallet
from policy.profile.wording import sats
from taproot import SIGHASH_ALL, SIGHASH_DEFAULT

SPLIT, WENT_BACK, STANDS_STILL, UNHEARD = (
    "chain-split",
    "chain-went-back",
    "chain-stands-still",
    "spent-unheard",
)
"""Alarms: sources disagree; fewer or older blocks than before; no new block; coins that somebody else spent."""

_WRITTEN_EVERY_MS = 3_600_000
_STILL_MS = 4 * 3_600_000
"""So long without a block happens once in many thousand years."""

_BACK_BLOCKS, _BACK_MS = 6, 2 * 3_600_000
"""So far a reorganisation or a miner's clock may take the newest block back."""

_SHOWN_MS = 7 * 86_400_000
"""So long an alarm of coins that others spent is shown."""

_PATIENCE_MS = 10_000
"""How long new requests wait after a start for the first word of the source."""

_TEXTS = {
    SPLIT: "its sources of the chain do not agree",
    WENT_BACK: "its source of the chain knows fewer or older blocks than it did before",
    STANDS_STILL: "its source of the chain has told of no new block for hours",
}


class ChainHandler:
    """The node's own view of the chain of blocks.

    `counted_to` is up to which height all is counted that others spent; None: it never believed a source.
    """

    def __init__(self, judge: Judge, wallets: Mapping[bytes, Wallet], tickets: Tickets, network: str) -> None:
        self._judge, self._wallets, self._tickets = judge, wallets, tickets
        self._has_blocks = network != "regtest"  # there they come when somebody wants them
        self._unheard: dict[bytes, int] = {}
        self._is_counted = True
        self._waits_until_ms: int | None = None
        self.newest: ChainSeen | None = None
        self.counted_to: int | None = None
        self.news: ChainNews | None = None
        self.fault = ""

    def apply(self, entry: Body) -> None:
        """Change the state by one record: as it is noted, and again when a restart reads it."""
        if isinstance(entry, ChainSeen):
            self.newest, self.counted_to = entry, entry.height
        elif isinstance(entry, SpentUnheard):
            self._unheard[entry.txid] = entry.at_ms

    def needs(self, entry: ChainSeen | SpentUnheard) -> bool:
        """Whether a start must read it."""
        return isinstance(entry, SpentUnheard) or entry == self.newest

    def expect(self, now: Now) -> None:
        """There is a source, and it will speak soon."""
        self._waits_until_ms = now.monotonic_ms + _PATIENCE_MS

    def puts_off(self, message: Message, turn: Turn) -> bool:
        """Whether a request is to come again in a moment: its judgement may rest on what is not known yet."""
        if self._waits_until_ms is None or turn.now.monotonic_ms >= self._waits_until_ms:
            return False
        turn.reply(message, Kind.BUSY, Busy(1_000))
        return True

    @property
    def tip(self) -> tuple[int, bytes]:
        """What heartbeats say: the newest block that is believed."""
        return (0, bytes(32)) if self.news is None or self.fault else (self.news.height, self.news.tip_hash)

    def alarms(self, now_ms: int) -> tuple[str, ...]:
        """What its owner is to look after."""
        lately = any(now_ms - at_ms < _SHOWN_MS for at_ms in self._unheard.values())
        return (*([self.fault] if self.fault else []), *([UNHEARD] if lately else []))

    def receive(self, news: ChainNews, turn: Turn) -> None:
        """The source speaks: judge by it, if it can be believed, and count what others spent."""
        self._waits_until_ms = None
        self.news, self._is_counted = news, False
        self._weigh(turn)

    def tick(self, turn: Turn) -> bool:
        """Time has passed: whether what is believed of the chain has changed by that."""
        before = self.fault
        if self.news is not None:
            self._weigh(turn)
        return before != self.fault

    def _weigh(self, turn: Turn) -> None:
        """Whether the newest word counts; what changes about that is written down, and told."""
        news, newest, now_ms, told = self.news, self.newest, turn.now.wall_ms, self.fault
        assert news is not None  # asked for only when there is one
        self.fault = fault = self._fault_of(news, now_ms)
        self._judge.see_chain(None if fault else news)
        if not fault and not self._is_counted:  # what came while nothing was believed is counted now
            self._count_all(news, turn)
        where = news.where[:500]
        if fault and fault != told:
            turn.notify(Notice(NO_ID, "", f"{_TEXTS[fault]}: {news.fault or where}"[:500], fault))
            if newest is not None:  # what was believed before is what later words are held against
                turn.store(ChainSeen(now_ms, where, newest.height, newest.tip_ms, fault))
        elif not fault and (
            newest is None
            or newest.fault
            or (news.height != newest.height and now_ms - newest.at_ms >= _WRITTEN_EVERY_MS)
        ):
            turn.store(ChainSeen(now_ms, where, news.height, news.tip_ms, ""))

    def _fault_of(self, news: ChainNews, now_ms: int) -> str:
        if news.fault:
            return SPLIT
        newest = self.newest
        if newest is not None and (
            news.height < newest.height - _BACK_BLOCKS or news.tip_ms < newest.tip_ms - _BACK_MS
        ):
            return WENT_BACK
        return STANDS_STILL if self._has_blocks and now_ms - news.tip_ms > _STILL_MS else ""

    def _count_all(self, news: ChainNews, turn: Turn) -> None:
        """Count what others spent; from then on the source need not tell of it again."""
        for wallet_id, known in news.wallets.items():
            for spent in known.spends:
                if spent.txid not in self._unheard and not self._heard_of(wallet_id, spent):
                    self._count(wallet_id, spent, news.height, turn)
        self._is_counted, self.counted_to = True, news.height

    def _heard_of(self, wallet_id: bytes, spent: Spent) -> bool:
        """Whether somebody asked this node for it, whatever it answered."""
        names = {
            spend_id_of(
                wallet_id,
                spent.unsigned_tx,
                ((point, amount_sats, script, sighash) for point, amount_sats, script in spent.coins),
                leaf,
            )
            for leaf in self._wallets[wallet_id].routes
            for sighash in (SIGHASH_DEFAULT, SIGHASH_ALL)
        }
        return self._tickets.knows_spend(names, wallet_id, [point for point, *_ in spent.coins])

    def _count(self, wallet_id: bytes, spent: Spent, height: int, turn: Turn) -> None:
        entry = SpentUnheard(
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
        text = f"{sats(spent.leaving_sats)} left by a payment that this node never heard of: {spent.txid[::-1].hex()}"
        turn.notify(Notice(NO_ID, self._wallets[wallet_id].charter.name, text, UNHEARD))


def keep_facts(ticket: Ticket, turn: Turn) -> None:
    """Write down by which facts of the chain a request was judged, if there were any and they are new."""
    known = ticket.judgement.chain
    if known is None or known == ticket.facts_kept:
        return
    ticket.facts_kept = known
    found = [known.coins.get(coin.outpoint) for coin in ticket.subject.spend.inputs]
    entry = ChainFactsRecord(
        turn.now.wall_ms,
        ticket.request_id,
        known.where[:500],
        known.tip_height,
        known.tip_at_ms,
        known.balance_sats,
        tuple(None if one is None else (one.height or 0, one.at_ms or 0) for one in found),
    )
    turn.store(entry, ticket.wallet.wallet_id)
