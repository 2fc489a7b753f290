"""Joins the old and the new members of a channel wallet without a coordinator, and passes on their retirements.

A host could show the certificate of `members` to some only, so that neither the old shares nor the new ones have t
holders. So the members of all epochs that are in the roster are guests, with whom states are exchanged.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated

from msgspec import Meta

from cluster.features.channels.signer.fellows import Fellow, Fellows
from cluster.features.channels.signer.member import Member
from cluster.protocol.machine.turn import Turn
from lightning.log.steps import Retirement
from lightning.values import MAX_MEMBERS, Refusal, Value

REPEAT_MS = 10_000


class Retired(Value, frozen=True, tag="retired"):
    """The retirements that a member holds, for an old member that does not reach the host."""

    retirements: Annotated[tuple[Retirement, ...], Meta(max_length=MAX_MEMBERS)]


class RetirementRelay:
    """Serves the wallets of `members`. It sends only between their `members` step and `resume`."""

    def __init__(self, members: Mapping[bytes, Member], fellows: Fellows) -> None:
        self._members, self._fellows = members, fellows
        self._repeat_at_ms = 0
        fellows.guests_of = self._guests_of
        fellows.on(Retired, self._take, per_s=1, from_guests=True)

    def _guests_of(self, wallet_id: bytes) -> set[bytes]:
        if wallet_id not in self._members:
            return set()
        group = self._members[wallet_id].membership.group
        ever = {key for each in group.sharings for key in each.members}
        return set(filter(self._fellows.is_node, ever.difference(group.members)))

    def tick(self, turn: Turn) -> None:
        """Send the retirements of each change that is under way to the fellows."""
        now_ms = turn.now.monotonic_ms
        for wallet_id, member in self._members.items() if now_ms >= self._repeat_at_ms else ():
            if member.membership.state.retiring is not None and (held := member.retiring.retirements()):
                for fellow in self._fellows.connected(wallet_id, now_ms):
                    self._fellows.send(fellow, turn, Retired(held))
                    self._repeat_at_ms = now_ms + REPEAT_MS

    def _take(self, sender: Fellow, told: Retired, turn: Turn) -> None:
        with suppress(Refusal):  # either may be at another stage of the change
            self._members[sender.wallet_id].retiring.take_retirements(told.retirements)
