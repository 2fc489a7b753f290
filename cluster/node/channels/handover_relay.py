"""Passes the certificate of `members`, and the retirements, between old and new members without a coordinator.

A host could show the certificate to some members only, so that neither the old shares nor the new ones have t holders.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated

from msgspec import Meta

from cluster.channels.orders import CatchUp
from cluster.machine.turn import Turn
from cluster.node.channels.fellows import Fellow, Fellows
from cluster.node.channels.member import Member
from lightning.log.state import State
from lightning.log.steps import Certificate, Retirement
from lightning.values import MAX_MEMBERS, U63, Refusal, Value

REPEAT_MS = 10_000


class Retired(Value, frozen=True, tag="retired"):
    """The height of a member's log, and the retirements that it holds if that has just been handed over."""

    height: U63
    retirements: Annotated[tuple[Retirement, ...], Meta(max_length=MAX_MEMBERS)] = ()
    is_answer: bool = False


class HandedOver(Value, frozen=True, tag="handed-over"):
    """The state after `members`, for a node that has answered with a lower height."""

    state: State
    certificate: Certificate


class HandoverRelay:
    """Serves the wallets of `members` from their `members` step until `resume`."""

    def __init__(self, members: Mapping[bytes, Member], fellows: Fellows) -> None:
        self._members, self._fellows = members, fellows
        self._repeat_at_ms = 0
        fellows.guests_of = self._guests_of
        fellows.on(Retired, self._take_retired, from_guests=True)
        fellows.on(HandedOver, self._take_state, per_s=1, from_guests=True)

    def _guests_of(self, wallet_id: bytes) -> set[bytes]:
        """Return the members of the wallet's other epochs that are still, or already, nodes of the roster."""
        if wallet_id not in self._members:
            return set()
        group = self._members[wallet_id].membership.group
        ever = {key for each in group.sharings for key in each.members}
        return set(filter(self._fellows.is_node, ever.difference(group.members)))

    def tick(self, turn: Turn) -> None:
        """Tell all old and new members that can be reached of a change that is under way."""
        now_ms, fellows = turn.now.monotonic_ms, self._fellows
        if now_ms < self._repeat_at_ms:
            return
        for wallet_id, member in self._members.items():
            if member.membership.state.retiring is not None:
                self._repeat_at_ms = now_ms + REPEAT_MS
                told = Retired(member.membership.state.height, member.retiring.retirements())
                guests = (
                    key for key in sorted(self._guests_of(wallet_id)) if fellows.heard_ms(key) is not None
                )
                for to in (
                    *fellows.connected(wallet_id, now_ms),
                    *(Fellow(wallet_id, key) for key in guests),
                ):
                    fellows.send(to, turn, told)

    def _take_retired(self, sender: Fellow, told: Retired, turn: Turn) -> None:
        member = self._members[sender.wallet_id]
        state, certificate = member.membership.state, member.membership.certificate
        if told.height > state.height and not told.is_answer:
            self._fellows.send(sender, turn, Retired(state.height, is_answer=True))
        elif state.retiring is not None and told.height == state.height:
            with suppress(Refusal):
                member.retiring.take_retirements(told.retirements)
        elif state.retiring is not None and told.height < state.height and certificate is not None:
            self._fellows.send(sender, turn, HandedOver(state, certificate))

    def _take_state(self, sender: Fellow, shown: HandedOver, turn: Turn) -> None:
        with suppress(Refusal):
            self._members[sender.wallet_id].follower.catch_up(CatchUp(shown.state, shown.certificate), turn)
