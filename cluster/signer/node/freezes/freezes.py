"""A node's handler for wallet freezes: local ones, those from others, and those that it sends to all nodes.

A received freeze starts on receipt and lasts as long as requested, up to the profile's limit. Each node or
approver may freeze a wallet once in 30 days. The message is valid for an hour, so a coordinator cannot delay it
longer, and each freeze id counts once, so a replay does not extend it. No message or command ends a received
freeze early.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, stored_message
from cluster.protocol.messages.freezes import FREEZE_LIFE_MS, FreezeReceipt, FreezeRequest
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.records.freezes import FreezeIssued, FreezeMoved, FreezeReceived
from cluster.protocol.records.journal import FrozenRecord, ThawedRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS, check_cluster, open_relayed
from cluster.protocol.requests.passed_freezes import PassedFreeze
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.frozen import ONCE_IN_MS, Hold
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.owner_commands import Freeze, Thaw
from cluster.signer.peers.heartbeats import Peer
from policy.budget.clock import SPREAD_MS
from policy.budget.elapsed import Moment
from policy.profile.profile import DEFAULT_FREEZE_MS
from policy.profile.wording import duration, remaining

REPEAT_MS = 15_000
"""How often a freeze is resent while a node's receipt is missing."""

_HOUR_MS = 3_600_000
_RELAYED_KINDS = frozenset({Kind.FREEZE, Kind.FREEZE_RECEIPT})


@dataclass(slots=True)
class Issued:
    """A wallet freeze that this node asked all nodes to apply, and each node's acknowledgement so far."""

    wallet_id: bytes
    freeze_id: bytes
    wanted_ms: int
    policy_ms: int
    receipts: dict[bytes, FreezeReceipt] = field(default_factory=dict)
    said_ms: int | None = None
    word: SignedMessage | None = None

    def is_over(self, policy_ms: int) -> bool:
        """Return True if the time that was asked for has passed."""
        return policy_ms >= self.policy_ms + self.wanted_ms


class FreezeHandler:
    """Freezes and thaws wallets at this node, and exchanges freeze requests with the other nodes."""

    def __init__(self, roster: Roster, me: bytes, judge: Judge, wallets: Mapping[bytes, Wallet]) -> None:
        self._roster = roster
        self._me = me
        self._judge = judge
        self._wallets = wallets
        self.issued: dict[bytes, Issued] = {}
        self._words: dict[tuple[bytes, bytes], FreezeReceived] = {}
        self._outlasted: set[bytes] = set()
        self.peers: Mapping[bytes, Peer] = {}
        self.is_caught_up: Callable[[], bool] = lambda: False

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Note, from a log record, that this node asked the other nodes to freeze a wallet, or was asked to."""
        if isinstance(entry, FreezeIssued):
            issued = Issued(wallet_id, entry.freeze_id, entry.wanted_ms, entry.policy_ms)
            self.issued[wallet_id] = issued
        elif isinstance(entry, FreezeReceived):
            self._words[wallet_id, entry.issuer] = entry

    # Owner commands.

    def send(self, command: Freeze | Thaw, turn: Turn) -> None:
        """Freeze or thaw here, and freeze at all nodes if requested. Raise ValueError if that changes no wallet."""
        if command.wallet_id != NO_WALLET:
            self._obey(command, turn)
            return
        commands = [replace(command, wallet_id=wallet_id) for wallet_id in self._wallets]
        if isinstance(command, Freeze) and command.everywhere_ms:
            commands += map(Freeze, self._wallets)  # this holds even if the freeze everywhere is used up
            commands += (Freeze(wallet_id, command.everywhere_ms) for wallet_id in self._held_by_peers())
        errors = []
        for each in commands:
            try:
                self._obey(each, turn)
            except ValueError as error:
                errors.append(error)
        if errors and len(errors) == len(commands):
            raise errors[0]

    def _held_by_peers(self) -> list[bytes]:
        """Return the ids of the wallets in peers' heartbeats. A phone knows of a channel wallet only from those."""
        beats = (peer.beat for peer in self.peers.values() if peer.beat)
        named = [sorted({w.wallet_id for w in beat.wallets} - self._wallets.keys()) for beat in beats]
        peers = Counter(key for keys in named for key in keys)
        # A stolen peer can invent wallets, and a coordinator before release 14 keeps eight freezes of each issuer.
        alone = (key for keys in named for key in [key for key in keys if peers[key] == 1][:4])
        return [*(key for key, count in peers.items() if count > 1), *alone]

    def _obey(self, command: Freeze | Thaw, turn: Turn) -> None:
        wallet_id = command.wallet_id
        everywhere_ms = command.everywhere_ms if isinstance(command, Freeze) else 0
        if wallet_id not in self._wallets and not (everywhere_ms and wallet_id in self._held_by_peers()):
            raise ValueError("this node has no such wallet")
        own = self._judge.holds.own(wallet_id)
        if isinstance(command, Thaw) and not own:
            by_others = self._judge.frozen(wallet_id)
            text = f"{by_others}; that freeze cannot be ended early"
            raise ValueError(text if by_others else "the wallet is not frozen")
        if isinstance(command, Freeze) and own and not everywhere_ms:
            raise ValueError("the wallet is already frozen")
        if everywhere_ms:
            self._issue(wallet_id, everywhere_ms, turn)
        if isinstance(command, Freeze) is bool(own) or wallet_id not in self._wallets:
            return
        freezes, now_ms = isinstance(command, Freeze), turn.now.wall_ms
        turn.store(FrozenRecord(now_ms, "its owner froze it") if freezes else ThawedRecord(now_ms), wallet_id)

    def _issue(self, wallet_id: bytes, wanted_ms: int, turn: Turn) -> None:
        policy_ms, last = self._judge.budget_time(turn.now), self.issued.get(wallet_id)
        if last is not None and policy_ms < last.policy_ms + ONCE_IN_MS:
            left = remaining(last.policy_ms + ONCE_IN_MS - policy_ms)
            raise ValueError(
                f"this node has already frozen the wallet at all nodes; it can do so again in {left}"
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
        if self._roster.has_left(issuer):
            return False  # the coordinator may not know that yet
        if issuer == self._me or self._roster.role_of(issuer) not in {"node", "person"}:
            raise WrongParty(
                "freeze-stranger", "the freeze is not from another node or an approver in the roster", issuer
            )
        if header.expires_at_ms > turn.now.wall_ms + FREEZE_LIFE_MS + CLOCK_SKEW_MS:
            raise BadMessage("freeze-life", "the freeze message is valid for more than an hour")
        if header.wallet_id not in self._wallets and self._roster.first.node(self._me) is None:
            return False  # a receipt would end the resending before this newcomer has got the wallet
        code, hold, is_new = self._accept(inner, freeze, turn)
        left_ms = 0 if hold is None else hold.left_ms(self._judge.budget_time(turn.now))
        receipt = FreezeReceipt(freeze.freeze_id, issuer, code, left_ms)
        for coordinator in turn.coordinators:
            turn.send(Kind.FREEZE_RECEIPT, coordinator, receipt, wallet_id=header.wallet_id)
        return is_new

    def _accept(self, inner: Message, freeze: FreezeRequest, turn: Turn) -> tuple[str, Hold | None, bool]:
        """Freeze a wallet as another node or an approver requests, if allowed.

        Return the reply code, the sender's stored freeze (or None), and True if that freeze began just now.
        """
        header, policy_ms = inner.header, self._judge.budget_time(turn.now)
        if header.wallet_id not in self._wallets:
            return "freeze-wallet", None, False
        if not self._roster.counts_in(header.sender, header.wallet_id):
            return "freeze-not-member", None, False
        holds = self._judge.holds
        known = holds.find(header.wallet_id, header.sender, freeze.freeze_id)
        if known is not None:
            return "frozen", known, False
        last = holds.last_by(header.wallet_id, header.sender)
        if last is not None and policy_ms < last.heard_ms + ONCE_IN_MS:
            return "freeze-spent", last, False
        if header.expires_at_ms < turn.now.wall_ms:
            return "freeze-expired", last, False
        self._store_freeze(
            inner, freeze, policy_ms, min(freeze.wanted_ms, self.most_ms(header.wallet_id)), turn
        )
        return "frozen", holds.find(header.wallet_id, header.sender, freeze.freeze_id), True

    def most_ms(self, wallet_id: bytes) -> int:
        """Return the longest freeze by another party that this node's policy allows."""
        profile = self._judge.profiles.profile_for(wallet_id)
        return DEFAULT_FREEZE_MS if profile is None else profile.others_freeze_ms

    def _store_freeze(
        self, inner: Message | PassedFreeze, freeze: FreezeRequest, heard_ms: int, left_ms: int, turn: Turn
    ) -> None:
        wallet_id, issuer = inner.header.wallet_id, inner.header.sender
        until_ms, sure = self._judge.budget_time(turn.now) + left_ms, self._judge.clock_vouched
        entry = FreezeReceived(
            turn.now.wall_ms, inner.signed, freeze.freeze_id, issuer, heard_ms, until_ms, sure
        )
        turn.store(entry, wallet_id)
        length = duration(left_ms) if isinstance(inner, Message) else f"{remaining(left_ms)} more"
        text = f"{self._roster.name_of(issuer)} froze the wallet for {length}"
        turn.notify(Notice(freeze.freeze_id, self._wallets[wallet_id].charter.name, text))

    def adopt(self, freeze: PassedFreeze, turn: Turn) -> bool:
        """Store a freeze that was passed on, if it still runs and its issuer may freeze. Return True if it is new."""
        wallet_id, issuer, holds = freeze.header.wallet_id, freeze.header.sender, self._judge.holds
        if wallet_id not in self._wallets or not self._roster.counts_in(issuer, wallet_id):
            return False
        if holds.find(wallet_id, issuer, freeze.body.freeze_id) or (
            issuer == self._me and wallet_id in self.issued
        ):
            return False
        left_ms, last = (
            freeze.left_ms(turn.now.wall_ms, self.most_ms(wallet_id)),
            holds.last_by(wallet_id, issuer),
        )
        # The 30 days count between signatures, or a relayer could start a refused freeze later and use up the next.
        age_ms = max(0, turn.now.wall_ms - freeze.header.expires_at_ms + FREEZE_LIFE_MS)
        signed_ms = max(0, self._judge.budget_time(turn.now) - age_ms)
        is_early = last is not None and signed_ms < last.heard_ms + ONCE_IN_MS
        if not left_ms or (is_early and not self._is_due_by_signed_times(freeze)):
            return False
        self._store_freeze(freeze, freeze.body, signed_ms, left_ms, turn)
        return True

    def _is_due_by_signed_times(self, freeze: PassedFreeze) -> bool:
        """Count the 30 days as the issuer dated them if this node has left the wallet, since its policy clock lags."""
        header = freeze.header
        last = stored_message(self._words[header.wallet_id, header.sender].word).header
        has_left = not self._roster.counts_in(self._me, header.wallet_id)
        return has_left and header.expires_at_ms >= last.expires_at_ms + ONCE_IN_MS

    def running(self, turn: Turn) -> Iterator[SignedMessage]:
        """Yield the signed freezes that still run here, and this node's own."""
        policy_ms = self._judge.budget_time(turn.now) if self._words or self.issued else 0
        for (wallet_id, issuer), entry in self._words.items():
            hold = self._judge.holds.find(wallet_id, issuer, entry.freeze_id)
            if hold is not None and hold.left_ms(policy_ms):
                yield entry.word
        for issued in self.issued.values():
            beyond_ms = max(0, issued.wanted_ms - self.most_ms(issued.wallet_id))
            if (rest_ms := self._rest_ms(issued, turn) - beyond_ms) > 0 and not issued.is_over(policy_ms):
                body, topic = FreezeRequest(issued.freeze_id, rest_ms), Topic(issued.wallet_id)
                issued.word = issued.word or turn.write(
                    topic, Kind.FREEZE, self._me, body, life_ms=FREEZE_LIFE_MS
                )
                yield issued.word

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
        frozen = {wallet_id for wallet_id, _ in self._words} if is_removed and self.is_caught_up() else ()
        self._outlasted = {wallet_id for wallet_id in frozen if self._has_outlasted(wallet_id, turn)}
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

    def _has_outlasted(self, wallet_id: bytes, turn: Turn) -> bool:
        """Return True if this node has left the wallet, and its wall clock is past the signed end of each freeze.

        Peers no longer confirm its clock, so a device that seldom runs would hold up a resharing for ever.
        The wallet stays frozen for signing, so a thief who sets that clock gains only an approved dealing.
        """
        holds, policy_ms = self._judge.holds, self._judge.budget_time(turn.now)
        if holds.own(wallet_id) or self._roster.counts_in(self._me, wallet_id):
            return False
        for hold in (hold for hold in holds.of(wallet_id) if hold.left_ms(policy_ms)):
            word = stored_message(self._words[wallet_id, hold.issuer].word)
            assert isinstance(word.body, FreezeRequest)
            length_ms = min(word.body.wanted_ms, self.most_ms(wallet_id))
            if turn.now.wall_ms < word.header.expires_at_ms + length_ms:
                return False
        return True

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
        """Return the identity keys of the wallet's other nodes that have not acknowledged this freeze."""
        wallet = self._wallets.get(issued.wallet_id)
        nodes = wallet.charter.members if wallet else self._roster.nodes
        return tuple(n.identity for n in nodes if n.identity not in {self._me, *issued.receipts})

    # Clock changes, which must not shorten a freeze.

    def clock_set(self, gained_ms: int, turn: Turn) -> None:
        """Extend timed freezes after the owner moved the clock forward by `gained_ms`, so that none ends early."""
        for wallet_id, hold in self._lasting(gained_ms, turn):
            self._move(wallet_id, hold, gained_ms, turn, sure=hold.sure)

    def clock_vouched(self, gained_ms: int, turn: Turn) -> None:
        """Keep freezes from ending early after peers corrected this node's clock forward by `gained_ms`.

        Only freezes that arrived before peers had confirmed the clock are extended.
        """
        for wallet_id, hold in self._lasting(gained_ms, turn):
            if not hold.sure:
                self._move(wallet_id, hold, gained_ms, turn, sure=True)

    def _lasting(self, gained_ms: int, turn: Turn) -> Iterable[tuple[bytes, Hold]]:
        return self._judge.holds.lasting(self._judge.budget_time(turn.now) - gained_ms)

    def _move(self, wallet_id: bytes, hold: Hold, gained_ms: int, turn: Turn, *, sure: bool) -> None:
        # The end moves by SPREAD_MS more, the tolerance of peers' clocks, so that alternating confirmations by
        # the owner and by peers gain nothing. The start does not, or repeated confirmations would postpone the
        # issuer's next freeze.
        heard_ms, until_ms = hold.heard_ms + gained_ms, hold.until_ms + gained_ms + SPREAD_MS
        moved = FreezeMoved(turn.now.wall_ms, hold.freeze_id, hold.issuer, heard_ms, until_ms, sure)
        turn.store(moved, wallet_id)
