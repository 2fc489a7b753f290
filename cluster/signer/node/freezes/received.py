"""The timed freezes that other nodes and approvers ask of this node.

A freeze lasts as long as requested, up to the limit in the wallet's policy. Each node or approver may freeze a wallet
once in 30 days. A freeze of all wallets is stored once under `NO_WALLET`, and once for each wallet that it reaches.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from msgspec.structs import replace

from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.freezes import (
    FREEZE_LIFE_MS,
    MAX_EXCEPTIONS,
    FreezeReceipt,
    FreezeRequest,
)
from cluster.protocol.messages.codec import header_of, stored_message
from cluster.protocol.messages.kinds import Header, SignedMessage
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.freezes import FreezeMoved, FreezeReceived
from cluster.protocol.requests.passed_freezes import PassedFreeze
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.frozen import ONCE_IN_MS, Hold
from cluster.signer.judge.judgement import Judge
from policy.budget.clock import SPREAD_MS
from policy.profile.profile import DEFAULT_FREEZE_MS
from policy.profile.wording import duration, remaining
from policy.reading.alarms import MAX_FREEZE_MS


class ReceivedFreezes:
    """Decides which signed freezes count at this node, and stores them. Nothing ends one early."""

    def __init__(self, roster: Roster, me: bytes, judge: Judge, wallets: Mapping[bytes, Wallet]) -> None:
        self._roster = roster
        self._me = me
        self._judge = judge
        self._wallets = wallets
        self.latest: dict[tuple[bytes, bytes], FreezeReceived] = {}
        """The latest record for each wallet id and issuer."""

    def most_ms(self, wallet_id: bytes) -> int:
        """Return the longest freeze by another party that the wallet's policy allows, or with `NO_WALLET` any."""
        wallet_ids = [wallet_id, *(self._wallets if wallet_id == NO_WALLET else ())]
        profiles = map(self._judge.profiles.profile_for, wallet_ids)
        return max(DEFAULT_FREEZE_MS if profile is None else profile.others_freeze_ms for profile in profiles)

    def accept(self, freeze: PassedFreeze, turn: Turn) -> tuple[FreezeReceipt, bool]:
        """Start a freeze now if it is allowed. Return the receipt, and True if the freeze began just now."""
        header, policy_ms = freeze.header, self._judge.budget_time(turn.now)
        code = self._refusal(freeze, policy_ms)
        if not code and header.expires_at_ms < turn.now.wall_ms:
            code = "freeze-expired"
        if not code:
            self._begin(freeze, policy_ms, min(freeze.body.wanted_ms, self._stored_most_ms(header)), turn)
        return self._receipt(freeze, code or "frozen", policy_ms), not code

    def adopt(self, freeze: PassedFreeze, turn: Turn) -> None:
        """Store a freeze that was passed on, if it still runs and its issuer may freeze."""
        header, wall_ms = freeze.header, turn.now.wall_ms
        # The 30 days count between signatures, or a relayer could start a refused freeze later and use up the next.
        age_ms = max(0, wall_ms - header.expires_at_ms + FREEZE_LIFE_MS)
        signed_ms = max(0, self._judge.budget_time(turn.now) - age_ms)
        if not self._refusal(freeze, signed_ms) and freeze.left_ms(wall_ms, self.most_ms(header.wallet_id)):
            self._begin(freeze, signed_ms, freeze.left_ms(wall_ms, self._stored_most_ms(header)), turn)

    def _stored_most_ms(self, header: Header) -> int:
        """Return the cap on the stored length. A freeze of all wallets is capped for each wallet that it reaches."""
        return MAX_FREEZE_MS if header.wallet_id == NO_WALLET else self.most_ms(header.wallet_id)

    def _refusal(self, freeze: PassedFreeze, heard_ms: int) -> str:
        """Return the code that says why the freeze cannot begin, which is `frozen` if it already has, or else ""."""
        header, wallet_id = freeze.header, freeze.header.wallet_id
        if wallet_id != NO_WALLET and wallet_id not in self._wallets:
            return "freeze-wallet"
        if wallet_id != NO_WALLET and not self._roster.standing(header.sender, wallet_id).may_act:
            return "freeze-not-member"
        if self._judge.holds.find(wallet_id, header.sender, freeze.body.freeze_id):
            return "frozen"
        if self._is_early(header, wallet_id, heard_ms) or self._is_early(header, NO_WALLET, heard_ms):
            return "freeze-spent"
        # A freeze of all wallets that can freeze none must not postpone the issuer's next one.
        if wallet_id == NO_WALLET and self._wallets:
            return (
                "freeze-spent" if all(self._is_early(header, key, heard_ms) for key in self._wallets) else ""
            )
        return ""

    def _is_early(self, header: Header, wallet_id: bytes, heard_ms: int) -> bool:
        """Return True if the issuer's last freeze under this wallet id began less than 30 days before `heard_ms`."""
        last = self._judge.holds.last_by(wallet_id, header.sender)
        if last is None or heard_ms >= last.heard_ms + ONCE_IN_MS:
            return False
        if self._roster.standing(self._me, wallet_id).may_act:
            return True
        # The policy clock of a node that has left the wallet lags, so it counts the days as the issuer dated them.
        last_header = header_of(self.latest[wallet_id, header.sender].word.letter)
        return header.expires_at_ms < last_header.expires_at_ms + ONCE_IN_MS

    def _begin(self, freeze: PassedFreeze, heard_ms: int, left_ms: int, turn: Turn) -> None:
        until_ms = self._judge.budget_time(turn.now) + left_ms
        self.store(freeze, freeze.header.wallet_id, heard_ms, until_ms, turn)
        self.cover_wallets(turn)

    def store(self, freeze: PassedFreeze, wallet_id: bytes, heard_ms: int, until_ms: int, turn: Turn) -> None:
        """Store a freeze for one wallet, or for `NO_WALLET`. The times are on the policy clock."""
        freeze_id, issuer, sure = freeze.body.freeze_id, freeze.header.sender, self._judge.clock_vouched
        entry = FreezeReceived(turn.now.wall_ms, freeze.signed, freeze_id, issuer, heard_ms, until_ms, sure)
        self._store(entry, wallet_id, turn)

    def _store(self, entry: FreezeReceived, wallet_id: bytes, turn: Turn) -> None:
        turn.store(entry, wallet_id)
        if wallet_id == NO_WALLET:
            return
        policy_ms = self._judge.budget_time(turn.now)
        left_ms = entry.until_ms - policy_ms
        length = duration(left_ms) if entry.heard_ms == policy_ms else f"{remaining(left_ms)} more"
        text = f"{self._roster.name_of(entry.issuer)} froze the wallet for {length}"
        turn.notify(Notice(entry.freeze_id, self._wallets[wallet_id].charter.name, text))

    def cover_wallets(self, turn: Turn) -> None:
        """Apply each running freeze of all wallets to the wallets that it has not reached, such as a new one."""
        for hold in self._judge.holds.of(NO_WALLET):
            policy_ms = self._judge.budget_time(turn.now)
            for wallet_id in self._wallets if hold.left_ms(policy_ms) else ():
                if self._judge.holds.find(wallet_id, hold.issuer, hold.freeze_id) is None:
                    self._cover(wallet_id, hold, turn)

    def _cover(self, wallet_id: bytes, hold: Hold, turn: Turn) -> None:
        entry, until_ms = self.latest[NO_WALLET, hold.issuer], self._end_ms(hold, wallet_id)
        if entry.freeze_id != hold.freeze_id or until_ms <= self._judge.budget_time(turn.now):
            return
        is_early = self._is_early(header_of(entry.word.letter), wallet_id, hold.heard_ms)
        if not is_early and self._roster.standing(hold.issuer, wallet_id).may_act:
            times = {"at_ms": turn.now.wall_ms, "heard_ms": hold.heard_ms, "until_ms": until_ms}
            self._store(replace(entry, sure=hold.sure, **times), wallet_id, turn)

    def _end_ms(self, hold: Hold, wallet_id: bytes) -> int:
        """Return when a freeze of all wallets ends under this wallet's policy."""
        wanted_ms = _wanted_ms(self.latest[NO_WALLET, hold.issuer].word)
        return hold.until_ms - max(0, wanted_ms - self.most_ms(wallet_id))

    def _receipt(self, freeze: PassedFreeze, code: str, policy_ms: int) -> FreezeReceipt:
        header, freeze_id = freeze.header, freeze.body.freeze_id
        wallet_ids = list(self._wallets) if header.wallet_id == NO_WALLET else [header.wallet_id]
        results = {key: self._result(freeze, key, code, policy_ms) for key in wallet_ids or [NO_WALLET]}
        usual = max(results.values(), key=lambda result: result[1])
        exceptions = tuple((key, *result) for key, result in results.items() if result != usual)
        if len(exceptions) > MAX_EXCEPTIONS:  # a receipt may promise less than this node does, but never more
            usual, exceptions = min(results.values(), key=lambda result: result[1]), ()
        return FreezeReceipt(freeze_id, header.sender, *usual, exceptions)

    def _result(self, freeze: PassedFreeze, wallet_id: bytes, code: str, policy_ms: int) -> tuple[str, int]:
        """Return the code for one wallet, and how long the issuer's freezes still hold it."""
        issuer, holds = freeze.header.sender, self._judge.holds
        if (
            code != "freeze-wallet"
            and wallet_id != NO_WALLET
            and not self._roster.standing(issuer, wallet_id).may_act
        ):
            return "freeze-not-member", 0
        hold = holds.find(wallet_id, issuer, freeze.body.freeze_id)
        if hold is None:
            hold = holds.last_by(wallet_id, issuer)
            code = "freeze-spent" if code == "frozen" and hold is not None else code
        if hold is None:
            return code, 0
        until_ms = self._end_ms(hold, wallet_id) if wallet_id == NO_WALLET else hold.until_ms
        return code, max(0, until_ms - policy_ms)

    def running(self, turn: Turn) -> Iterator[SignedMessage]:
        """Yield the signed freeze of each wallet that it still holds here. One of all wallets may repeat."""
        for (wallet_id, issuer), entry in self.latest.items():
            hold = self._judge.holds.find(wallet_id, issuer, entry.freeze_id)
            if hold is not None and hold.left_ms(self._judge.budget_time(turn.now)):
                yield entry.word

    def has_outlasted(self, wallet_id: bytes, turn: Turn) -> bool:
        """Return True if this node has left the wallet, and its wall clock is past the signed end of each freeze.

        Peers no longer confirm its clock, so a device that seldom runs would hold up a resharing for ever.
        The wallet stays frozen for signing, so a thief who sets that clock gains only an approved dealing.
        """
        holds, policy_ms = self._judge.holds, self._judge.budget_time(turn.now)
        if holds.own(wallet_id) or self._roster.standing(self._me, wallet_id).may_act:
            return False
        for hold in (hold for hold in holds.of(wallet_id) if hold.left_ms(policy_ms)):
            word = self.latest[wallet_id, hold.issuer].word
            length_ms = min(_wanted_ms(word), self.most_ms(wallet_id))
            if turn.now.wall_ms < header_of(word.letter).expires_at_ms + length_ms:
                return False
        return True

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


def _wanted_ms(word: SignedMessage) -> int:
    """Return the length that a stored freeze asks for, at most 30 days."""
    body = stored_message(word).body
    assert isinstance(body, FreezeRequest)
    return min(body.wanted_ms, MAX_FREEZE_MS)
