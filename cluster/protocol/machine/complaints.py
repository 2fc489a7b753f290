"""Tracking of invalid messages: a count per sender and error code, and a stored record of the first few."""

from __future__ import annotations

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, WrongParty, open_message
from cluster.protocol.messages.kinds import NO_ID, Kind, SignedMessage
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.roster.roster import Roster

MAX_STORED = 16
"""The most invalid-message records stored per sender in one run, so that a malicious sender cannot fill the disk."""

MAX_KINDS = 4096
"""The most (sender, code) pairs that are counted."""

HARMLESS = frozenset({
    "letter-repeated", "letter-expired",
    "request-unknown", "keygen-unknown", "drill-unknown", "held-unasked",
})  # fmt: skip
"""Error codes that an honest sender can cause: its message was delayed, or the receiver does not know the id in it."""

INCONCLUSIVE = HARMLESS | {"approval-life", "letter-wallet"}
"""Errors that do not prove misbehaviour, because they depend on the time or on the receiver's state."""


class Complaints:
    """Counts of invalid messages, bounded in memory and on disk. Senders outside the roster share one entry.

    Errors that an honest sender can cause are counted separately, in `dropped`, and accuse nobody.
    """

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self.counts: dict[tuple[bytes, str], int] = {}
        self.dropped: dict[tuple[bytes, str], int] = {}

    def add(self, about: bytes, code: str, turn: Turn, proof: tuple[SignedMessage, ...] = ()) -> None:
        """Count an invalid message from the sender `about`.

        A roster member's first offence with each error code is also logged, with the signed messages in
        `proof`.
        """
        if code in HARMLESS:
            self._count(self.dropped, about, code)
            return
        is_first = self._count(self.counts, about, code) == 1
        written = sum(1 for who, _ in self.counts if who == about)
        if is_first and self._roster.standing(about).may_act and written <= MAX_STORED:
            turn.store(ComplaintRecord(turn.now.wall_ms, about, code, proof))

    def reject(
        self, about: bytes, bad: BadMessage, turn: Turn, proof: tuple[SignedMessage, ...] = ()
    ) -> None:
        """Count a rejected message like `add`, but accuse nobody if it concerns a party that is not in the roster.

        That party may have joined or left in an epoch that only one of the two machines knows.
        """
        if isinstance(bad, WrongParty) and not self._roster.standing(bad.party).may_act:
            self._count(self.dropped, about, bad.code)
        else:
            self.add(about, bad.code, turn, proof)

    def _count(self, counts: dict[tuple[bytes, str], int], about: bytes, code: str) -> int:
        key = (about if self._roster.standing(about).may_act else NO_ID, code)
        if key in counts or len(counts) < MAX_KINDS:
            counts[key] = counts.get(key, 0) + 1
        return counts.get(key, 0)


def proof_in(sender: bytes, message: bytes, signature: bytes, code: str) -> tuple[SignedMessage, ...]:
    """Return the rejected message as signed evidence of its sender's misbehaviour, or () if it proves nothing.

    Only an order to sign or a report of a final transaction counts as evidence.
    """
    if code in INCONCLUSIVE:
        return ()
    try:
        opened = open_message(message, signature, sender)
    except BadMessage:
        return ()
    return (opened.signed,) if opened.header.kind in {Kind.ORDER, Kind.FINAL} else ()
