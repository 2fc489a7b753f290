"""A node's handler for wallet freezes: local ones, those from others, and those that it sends to all nodes.

The message is valid for an hour, so a coordinator cannot delay it longer, and each freeze id counts once, so a replay
does not extend it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain

from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.changes.freezes import (
    FREEZE_LIFE_MS,
    MAX_PASSED,
    FreezeReceipt,
    FreezeRequest,
    RunningFreezes,
)
from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, header_of
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.records.journal import FrozenRecord, ThawedRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.signer.freezes import FreezeIssued, FreezeReceived
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS, check_cluster, open_relayed
from cluster.protocol.requests.passed_freezes import PassedFreeze, verified_freezes
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.frozen import ONCE_IN_MS
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.freezes.received import ReceivedFreezes
from cluster.signer.node.owner_commands import Freeze, Thaw
from policy.budget.elapsed import Moment
from policy.profile.wording import remaining

REPEAT_MS = 15_000
"""How often a freeze is resent while a node's receipt is missing."""

_HOUR_MS = 3_600_000
_RELAYED_KINDS = frozenset({Kind.FREEZE, Kind.FREEZE_RECEIPT})


@dataclass(slots=True)
class Issued:
    """A freeze of one wallet or of all that this node asked all nodes to apply, and their receipts so far.

    `wallets_then` are the wallets that this node had. `counts` is False if it could freeze none of them again.
    """

    wallet_id: bytes
    freeze_id: bytes
    wanted_ms: int
    policy_ms: int
    wallets_then: frozenset[bytes]
    counts: bool
    receipts: dict[bytes, FreezeReceipt] = field(default_factory=dict)
    said_ms: int | None = None
    word: PassedFreeze | None = None

    def is_over(self, policy_ms: int) -> bool:
        """Return True if the time that was asked for has passed."""
        return policy_ms >= self.policy_ms + self.wanted_ms


class FreezeHandler:
    """Freezes and thaws wallets at this node, and exchanges freeze requests with the other nodes."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        is_caught_up: Callable[[], bool],
    ) -> None:
        self._roster = roster
        self._me = me
        self._judge = judge
        self._wallets = wallets
        self.issued: dict[bytes, Issued] = {}
        self.received = ReceivedFreezes(roster, me, judge, wallets)
        self._outlasted: set[bytes] = set()
        self._is_caught_up = is_caught_up

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Note, from a log record, that this node asked the other nodes to freeze a wallet, or was asked to."""
        if isinstance(entry, FreezeIssued):
            wallets = frozenset(self._wallets)
            waits = [self._wait_ms(key, entry.policy_ms) for key in wallets if wallet_id == NO_WALLET]
            counts = not waits or not all(waits)
            self.issued[wallet_id] = Issued(
                wallet_id,
                entry.freeze_id,
                entry.wanted_ms,
                entry.policy_ms,
                wallets,
                counts,
            )
        elif isinstance(entry, FreezeReceived):
            self.received.latest[wallet_id, entry.issuer] = entry

    def issued_for(self, wallet_id: bytes) -> Issued | None:
        """Return this node's latest freeze that counts for a wallet, whether it named that wallet or none."""
        candidates = filter(None, (self.issued.get(NO_WALLET), self.issued.get(wallet_id)))
        return max(
            (each for each in candidates if each.counts), key=lambda each: each.policy_ms, default=None
        )

    def _wait_ms(self, wallet_id: bytes, policy_ms: int) -> int:
        last = self.issued_for(wallet_id)
        return 0 if last is None else max(0, last.policy_ms + ONCE_IN_MS - policy_ms)

    # Owner commands.

    def send(self, command: Freeze | Thaw, turn: Turn) -> None:
        """Freeze or thaw here, and freeze at all nodes if requested. Raise ValueError if that changes no wallet."""
        if command.wallet_id != NO_WALLET:
            self._obey(command, turn)
            return
        errors = []
        everywhere_ms = command.everywhere_ms if isinstance(command, Freeze) else 0
        commands = [type(command)(wallet_id) for wallet_id in self._wallets]
        for each in commands:
            try:
                self._obey(each, turn)
            except ValueError as error:
                errors.append(error)
        is_unchanged = len(errors) == len(commands)
        # An error would discard the step, and the freeze here must hold even if the one everywhere is used up.
        if everywhere_ms and (
            is_unchanged or not self._wait_ms(NO_WALLET, self._judge.budget_time(turn.now))
        ):
            self._issue(NO_WALLET, everywhere_ms, turn)
        elif errors and is_unchanged:
            raise errors[0]

    def _obey(self, command: Freeze | Thaw, turn: Turn) -> None:
        wallet_id = command.wallet_id
        everywhere_ms = command.everywhere_ms if isinstance(command, Freeze) else 0
        if wallet_id not in self._wallets:
            raise ValueError("this node has no such wallet")
        own = self._judge.holds.own(wallet_id)
        if isinstance(command, Freeze) and self._judge.restored.on(HoldKind.FREEZE, wallet_id):
            own = ""  # a new record, so that a late release of the restored hold ends nothing
        if isinstance(command, Thaw) and not own:
            by_others = self._judge.frozen(wallet_id)
            text = f"{by_others}; that freeze cannot be ended early"
            raise ValueError(text if by_others else "the wallet is not frozen")
        if isinstance(command, Freeze) and own and not everywhere_ms:
            raise ValueError("the wallet is already frozen")
        if everywhere_ms:
            self._issue(wallet_id, everywhere_ms, turn)
        if isinstance(command, Freeze) is bool(own):
            return
        freezes, now_ms = isinstance(command, Freeze), turn.now.wall_ms
        turn.store(FrozenRecord(now_ms, "its owner froze it") if freezes else ThawedRecord(now_ms), wallet_id)

    def _issue(self, wallet_id: bytes, wanted_ms: int, turn: Turn) -> None:
        policy_ms = self._judge.budget_time(turn.now)
        if wait_ms := self._wait_ms(wallet_id, policy_ms):
            raise ValueError(
                f"this node has already frozen the wallet at all nodes; it can do so again in {remaining(wait_ms)}"
            )
        turn.store(FreezeIssued(turn.now.wall_ms, turn.random(), wanted_ms, policy_ms), wallet_id)

    # Relayed messages.

    def receive(self, message: Message, turn: Turn) -> bool:
        """Handle a request to freeze a wallet, or a peer's acknowledgement of one. Return True if a freeze began."""
        inner = open_relayed(message.body, _RELAYED_KINDS, "about a freeze")
        check_cluster(inner, self._roster)
        if isinstance(inner.body, FreezeReceipt):
            self._receipt(inner, inner.body)
            return False
        assert isinstance(inner.body, FreezeRequest)
        return self._receive(inner, inner.body, turn)

    def _receive(self, inner: Message, freeze: FreezeRequest, turn: Turn) -> bool:
        header, issuer = inner.header, inner.header.sender
        if self._roster.standing(issuer).is_gone:
            return False  # the coordinator may not know that yet
        if issuer == self._me or self._roster.role_of(issuer) not in {"node", "person"}:
            raise WrongParty(
                "freeze-stranger", "the freeze is not from another node or an approver in the roster", issuer
            )
        if header.expires_at_ms > turn.now.wall_ms + FREEZE_LIFE_MS + CLOCK_SKEW_MS:
            raise BadMessage("freeze-life", "the freeze message is valid for more than an hour")
        is_missing = header.wallet_id != NO_WALLET and header.wallet_id not in self._wallets
        if is_missing and self._roster.first.node(self._me) is None:
            return False  # a receipt would end the resending before this newcomer has got the wallet
        receipt, is_new = self.received.accept(PassedFreeze(inner.signed, header, freeze), turn)
        for coordinator in turn.coordinators:
            turn.send(Kind.FREEZE_RECEIPT, coordinator, receipt, wallet_id=header.wallet_id)
        return is_new

    def adopt(self, freeze: PassedFreeze, turn: Turn) -> None:
        """Store a freeze that was passed on, unless this node remembers issuing it."""
        if freeze.header.sender != self._me or freeze.header.wallet_id not in self.issued:
            self.received.adopt(freeze, turn)

    def running(self, turn: Turn) -> Iterator[SignedMessage]:
        """Yield the signed freezes that still run here, and this node's own."""
        yield from self.received.running(turn)
        for issued in self.issued.values():
            if self._left_ms(issued, issued.wallet_id, turn):
                yield self._signed(issued, turn).signed

    def cover_new_wallets(self, turn: Turn) -> None:
        """Apply the running freezes of all wallets to wallets that this node got after they began.

        Its own freeze holds those for a time, as at the other nodes, so that a successor needs no thaw.
        """
        self.received.cover_wallets(turn)
        issued = self.issued.get(NO_WALLET)
        if issued is None or not issued.counts:
            return
        for wallet_id in sorted(self._wallets.keys() - issued.wallets_then):
            left_ms = self._left_ms(issued, wallet_id, turn)
            if left_ms and self._judge.holds.find(wallet_id, self._me, issued.freeze_id) is None:
                until_ms = self._judge.budget_time(turn.now) + left_ms
                self.received.store(self._signed(issued, turn), wallet_id, issued.policy_ms, until_ms, turn)

    def _left_ms(self, issued: Issued, wallet_id: bytes, turn: Turn) -> int:
        """Return what is left of this node's own freeze under the wallet's policy here."""
        if issued.is_over(self._judge.budget_time(turn.now)):
            return 0
        beyond_ms = max(0, issued.wanted_ms - self.received.most_ms(wallet_id))
        return max(0, self._rest_ms(issued, turn) - beyond_ms)

    def _signed(self, issued: Issued, turn: Turn) -> PassedFreeze:
        if issued.word is None:
            body = FreezeRequest(issued.freeze_id, self._left_ms(issued, issued.wallet_id, turn))
            signed = turn.write(Topic(issued.wallet_id), Kind.FREEZE, self._me, body, life_ms=FREEZE_LIFE_MS)
            issued.word = PassedFreeze(signed, header_of(signed.letter), body)
        return issued.word

    def _receipt(self, inner: Message, receipt: FreezeReceipt) -> None:
        """Keep a peer's acknowledgement of this node's latest wallet freeze. Ignore one for any other freeze."""
        issued = self.issued.get(inner.header.wallet_id)
        if self._roster.node(inner.header.sender) is None:
            raise WrongParty(
                "freeze-stranger", "the receipt is not from a node in the roster", inner.header.sender
            )
        if issued is not None and (receipt.issuer, receipt.freeze_id) == (self._me, issued.freeze_id):
            issued.receipts[inner.header.sender] = receipt

    # Timers.

    def tick(self, turn: Turn) -> None:
        """Note where a removed node may deal again, and resend each own freeze that a peer has not acknowledged."""
        is_removed = any(entry.identity == self._me for entry in self._roster.former)
        # A node that was off may not have heard of a later freeze yet.
        is_informed = is_removed and self._is_caught_up()
        frozen = {wallet_id for wallet_id, _ in self.received.latest} if is_informed else ()
        self._outlasted = {wallet_id for wallet_id in frozen if self.received.has_outlasted(wallet_id, turn)}
        for issued in self.issued.values():
            if not self._needs_resend(issued, turn):
                continue
            if issued.said_ms is not None and turn.now.monotonic_ms - issued.said_ms < REPEAT_MS:
                continue
            issued.said_ms = turn.now.monotonic_ms
            freeze = FreezeRequest(issued.freeze_id, self._rest_ms(issued, turn))
            for coordinator in turn.coordinators:
                turn.send(
                    Kind.FREEZE, coordinator, freeze, wallet_id=issued.wallet_id, life_ms=FREEZE_LIFE_MS
                )

    def stops_dealing(self, wallet_id: bytes) -> bool:
        """Return True if a freeze keeps this node from dealing its share of the wallet."""
        return bool(self._judge.frozen(wallet_id)) and wallet_id not in self._outlasted

    def due(self, turn: Turn) -> int | None:
        """Return when an unacknowledged wallet freeze is next resent, on the monotonic clock, or None."""
        sent = (issued.said_ms for issued in self.issued.values() if self._needs_resend(issued, turn))
        return min((at_ms + REPEAT_MS for at_ms in sent if at_ms is not None), default=None)

    def _rest_ms(self, issued: Issued, turn: Turn) -> int:
        """Return the freeze's length less its age in whole hours, so that it ends everywhere at about one time."""
        # The clock may have been behind when the freeze was issued, and catching up must not shorten it.
        issued_at = Moment(issued.policy_ms, sure=False)
        age_ms = self._judge.corrections.elapsed_ms(issued_at, self._judge.budget_time(turn.now))
        return issued.wanted_ms - age_ms // _HOUR_MS * _HOUR_MS

    def _needs_resend(self, issued: Issued, turn: Turn) -> bool:
        return not issued.is_over(self._judge.budget_time(turn.now)) and bool(self.missing(issued))

    def missing(self, issued: Issued) -> tuple[bytes, ...]:
        """Return the identity keys of the other nodes, of the wallet if it names one, that have sent no receipt."""
        wallet = self._wallets.get(issued.wallet_id)
        nodes = wallet.charter.members if wallet else self._roster.nodes
        return tuple(n.identity for n in nodes if n.identity not in {self._me, *issued.receipts})


# Passes running freezes on, so that they reach a node that joined later or lost its records.
#
# No relayer is believed: a freeze ends at its issuer's signed expiry plus the wanted length, which this node's policy
# caps. One that has ended is ignored, and does not use up its issuer's 30 days.


class FreezePasser:
    """Exchanges the signed freezes that still run with the coordinators."""

    def __init__(self, roster: Roster, freezes: FreezeHandler) -> None:
        self._roster, self._freezes = roster, freezes
        self._heard: dict[bytes, list[PassedFreeze]] = {}
        self._sent: dict[bytes, tuple[int, tuple[SignedMessage, ...]]] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Keep a coordinator's list in memory. A newcomer applies it in the step in which it gets a wallet."""
        assert isinstance(message.body, RunningFreezes)
        self._heard[message.header.sender] = verified_freezes(message.body.freezes, self._roster)

    def restarted(self, coordinator: bytes) -> None:
        """Send the list again to a coordinator that has started, before that tells others that they have caught up."""
        self._sent.pop(coordinator, None)

    def tick(self, turn: Turn, coordinators: Iterable[bytes]) -> bool:
        """Apply what was heard, and send this node's own list if that is due. Return True if a freeze began."""
        head = turn.head
        # An issuer's earlier freeze of one wallet would be refused after its later one of all.
        for freeze in sorted(chain(*self._heard.values()), key=lambda freeze: freeze.header.expires_at_ms):
            self._freezes.adopt(freeze, turn)
        self._freezes.cover_new_wallets(turn)
        running = tuple(dict.fromkeys(self._freezes.running(turn)))[:MAX_PASSED]
        now_ms = turn.now.monotonic_ms
        for coordinator in coordinators:
            sent_ms, sent = self._sent.get(coordinator, (now_ms, ()))
            if running != sent or (running and now_ms - sent_ms >= REPEAT_MS):
                self._sent[coordinator] = now_ms, running
                turn.send(Kind.RUNNING_FREEZES, coordinator, RunningFreezes(running))
        return turn.head != head
