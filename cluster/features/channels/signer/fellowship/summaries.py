"""What a member tells its fellows, and when: a duty only once the host has left it undone for a while."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.features.channels.protocol.fair_shares import in_turn
from cluster.features.channels.protocol.members.claims import output_of
from cluster.features.channels.protocol.members.exchange import (
    MAX_OPENINGS,
    MAX_PREIMAGES,
    MAX_TXIDS,
    Summary,
)
from cluster.features.channels.protocol.members.orders import Publish, ShowRevocation
from cluster.features.channels.protocol.reports import Report
from cluster.features.channels.signer.fellowship.leading import Patience
from cluster.features.channels.signer.member import Member
from cluster.features.channels.signer.revocations import outdating
from cluster.features.channels.signer.storing.shown_entries import Shown, acked_by, with_own
from cluster.protocol.machine.turn import Turn
from lightning.bolt3.tx import Tx
from lightning.publishing import unconfirmed
from lightning.values import MAX_CHANNELS, Value

HEAD_START_MS = 15_000
"""How long a member leaves an exit, a claim, a preimage or an uncertified entry to the coordinators."""

STEP_MS = 5_000
"""For how long at least the host alone passes on a certified state. Whoever skips its entry makes no nonce for it."""

TURN_MS = 10_000
"""How long one part of a list that is too long is told, before the next part."""

_MAX_PUBLISHED = 200
"""The most transactions at once. A fellow takes so many in one turn, and would drop the same others each time."""


class Summaries:
    """One member's own summary, and the answers to those of its fellows."""

    def __init__(self, member: Member) -> None:
        self._member, self._membership = member, member.membership
        self._waits = Patience[object](HEAD_START_MS)
        self._heights: tuple[int, int] | None = None
        """The certified heights at the last two steps."""
        self._step_at_ms = 0
        self._has_late_entry = False
        self._was_ready = True
        self._needs = Summary(0)

    def follow(self, now_ms: int) -> None:
        """Note the certified height. Call it every few seconds, also while no fellow is connected."""
        if now_ms >= self._step_at_ms:
            height, self._step_at_ms = self._membership.state.height, now_ms + STEP_MS
            self._heights = (self._heights[1] if self._heights else height), height

    def look(self, report: Report, turn: Turn) -> bool:
        """Follow the member's duties, and open late preimages. Return True if its fellows should hear of it now."""
        member, now_ms, height = self._member, turn.now.monotonic_ms, self._membership.state.height
        exits, invoices = list(self._exits()), member.preimages.lacking()
        pending = [height] if self._membership.pending else []
        self._waits.look(
            (*exits, *report.exiting, *map(output_of, report.claims), *invoices, *pending), now_ms
        )
        late, before = self._waits.late, (self._needs, self._has_late_entry, self._was_ready)
        openings = member.preimages.pass_on(invoices, late, turn)
        exiting = tuple(key for key in report.exiting if key in late)
        outlook = member.claiming.look()
        self._has_late_entry = height in late
        self._was_ready = self._membership.is_ready
        self._needs = Summary(
            0,
            exits=tuple(key for key in exits if key in late),
            exiting=exiting,
            requests=tuple(pair for pair in member.exit_requests.items() if pair[0] in exiting),
            claims=tuple(claim for claim in report.claims if output_of(claim) in late),
            secrets=tuple(outlook.uncertified_secrets if outlook else ())[:MAX_CHANNELS],
            preimages=in_turn(
                list(member.claiming.preimages.lacking_in_log()), MAX_PREIMAGES, now_ms // TURN_MS
            ),
            openings=in_turn(openings, MAX_OPENINGS, now_ms // TURN_MS),
            is_low_on_disk=report.is_low_on_disk,
        )
        return (self._needs, self._has_late_entry, self._was_ready) != before

    def caught_up(self) -> None:
        """Note that a fellow has brought the certified state, so that the others get it without delay."""
        self._heights = (self._membership.state.height,) * 2

    def due_ms(self) -> int | None:
        """Return when the host's head start next ends, or None."""
        return self._waits.due_ms()

    @property
    def needs(self) -> Summary:
        """The part of the summary that `look` has found."""
        return self._needs

    def own(self, *, is_reply: bool) -> Summary:
        """Return the member's summary."""
        membership = self._membership
        return replace(
            self._needs,
            height=membership.state.height,
            is_reply=is_reply,
            has_fault=not membership.is_ready,
            acked=tuple(sorted(acked_by(with_own(membership.shown, membership.pending)))),
            txids=tuple(tx.txid() for _, tx in self._transactions())[:MAX_TXIDS],
        )

    def missed_by(self, theirs: Summary) -> int:
        """Return how many entries a fellow has missed, without those that the host may still bring it."""
        return max(0, self._heights[0] - theirs.height) if self._heights else 0

    def lacking_in(self, theirs: Summary, now_ms: int) -> list[Value]:
        """Return what the fellow with this summary lacks beside the state, each after what it rests on."""
        items, membership, is_behind = list[Value](), self._membership, self.missed_by(theirs) > 0
        if is_behind or theirs.height == membership.state.height:
            known = set() if is_behind else set(theirs.acked)
            items += [each.item(membership.group) for each in self._entries() if acked_by((each,)) - known]
        items += map(ShowRevocation, outdating(membership))
        txids = set(theirs.txids)
        lacking = [Publish(key, tx.to_bytes()) for key, tx in self._transactions() if tx.txid() not in txids]
        return [*items, *in_turn(lacking, _MAX_PUBLISHED, now_ms // TURN_MS)]

    def _entries(self) -> tuple[Shown, ...]:
        return with_own(self._membership.shown, self._membership.pending if self._has_late_entry else None)

    def _exits(self) -> Iterator[bytes]:
        member = self._member
        for channel in self._membership.state.channels:
            if member.exits.is_wanted(channel.id) and self._membership.is_ready:
                view = member.claiming.view(channel.id)
                if view is None or not view.closing_height:
                    yield channel.id

    def _transactions(self) -> Iterator[tuple[bytes, Tx]]:
        outlook = self._member.claiming.look()
        for key, held in self._member.claiming.chain_work().held.items():
            trace = outlook.sight.traces.get(key) if outlook else None
            yield from ((key, tx) for tx in unconfirmed(held, trace))
