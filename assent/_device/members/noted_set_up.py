"""Finds a wallet's set-up in the nodes' notes. Any one note may be a thief's, so the strictest choices count."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from assent._device.policies.ready import built_in_policy_texts
from cluster.features.pairing.departures import Rules, departures
from cluster.features.pairing.protocol.set_ups import COMPANY, SPARE
from cluster.features.pairing.protocol.tiers import TIERS, Tiers, tiers_in
from cluster.features.pairing.ready_policies import Ready, payee_names, rebuilt, recognised
from cluster.protocol.members.board import Board
from cluster.protocol.messages.device_notes import DeviceNote, NotedPayees
from cluster.protocol.roster.roster import NodeEntry
from cluster.signer.judge.noted_policy import noted_policy
from policy.profile.profile import Profile

__all__ = ["NotedSetUp"]

_SPARE_SATS = 100_000_000
"""The amount in a spare's ready policy, unless the set-up `tiers` has put its larger amount there."""


class NotedSetUp:
    """The ready policies of a wallet's nodes, as the node with the policy `own` knows them."""

    def __init__(self, board: Board, own: Profile | None, notes: Mapping[bytes, DeviceNote]) -> None:
        self._roster, self._me = board.roster, board.me
        self._notes = dict(notes)
        if own is not None:
            self._notes[board.me] = DeviceNote.of(board.roster.name_of(board.me), noted_policy(own))

    @cached_property
    def ready(self) -> dict[bytes, Ready]:
        """The policy of each node that has a ready one, by identity key."""
        texts = built_in_policy_texts()
        policies = ((key, rebuilt(note, self._roster, texts)) for key, note in self._notes.items())
        return {key: ready for key, ready in policies if ready is not None}

    @property
    def own_kind(self) -> str:
        """The name of this node's ready policy, or ""."""
        return self.ready[self._me].kind if self._me in self.ready else ""

    @property
    def kind(self) -> str:
        """The ready policy for an everyday device that a spare invites."""
        if self.tiers is not None:
            return TIERS
        return COMPANY if any(ready.kind == COMPANY for ready in self.ready.values()) else "solo"

    @cached_property
    def tiers(self) -> Tiers | None:
        """The lowest amounts of any node, or None if this spare's wallet has no tiers."""
        noted = [tiers for ready in self.ready.values() if (tiers := tiers_in(ready.profile))]
        me = self._roster.node(self._me)
        own_sats = self.ready[self._me].choices.amounts if self.own_kind == SPARE else ()
        is_signer = own_sats not in {(), (_SPARE_SATS,)}
        if me is None or not (noted or is_signer):
            return None
        if is_signer and len(noted) < 2:  # no second note confirms that the amounts were raised
            noted.append(Tiers(larger_sats=own_sats[0], signer=me.role))
        larger_sats = min(tiers.larger_sats for tiers in noted)
        signer = me.role if any(tiers.signer == me.role for tiers in noted) else noted[0].signer
        return Tiers(min(larger_sats - 1, *(tiers.small_sats for tiers in noted)), larger_sats, signer)

    @cached_property
    def payees(self) -> NotedPayees | None:
        """The payees on which all nodes with a list agree, or None unless there are two such nodes."""
        lists = [payees for ready in self.ready.values() if (payees := ready.choices.payees) is not None]
        if len(lists) < 2:
            return None
        scripts = tuple(script for script in lists[0].scripts if all(script in it.scripts for it in lists))
        ranges = tuple(each for each in lists[0].ranges if all(each in it.ranges for it in lists))
        return NotedPayees(all(it.has_own for it in lists), scripts, ranges)

    def looser(self, profile: Profile, leaving: NodeEntry) -> list[str]:
        """Say how a leaving node's ready policy is looser than those of the others, each as the end of a sentence."""
        choices, network = noted_policy(profile), self._roster.network
        ready = recognised(choices.digest, leaving.name, [choices], self._roster, built_in_policy_texts())
        if ready is None or not self.own_kind:
            return []
        staying = [
            Rules(self._roster.name_of(key), it.kind, it.choices)
            for key, it in self.ready.items()
            if key != leaving.identity
        ]
        found = departures(Rules(leaving.name, ready.kind, choices), leaving.role, staying, network)
        texts = [departure.text for departure in found if departure.is_looser]
        if payee_names(choices.payees, network) and not any(it.choices.payees for it in staying):
            texts.append("lists payees that no other node confirms")
        return texts
