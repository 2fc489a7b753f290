"""Finds a wallet's set-up in the nodes' notes. Any one note may be a thief's, so the strictest choices count."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

from assent._device.policies.ready import built_in_policy_texts
from cluster.features.pairing.departures import Rules, departures, rules_in_notes
from cluster.features.pairing.protocol.set_ups import COMPANY, SPARE
from cluster.features.pairing.protocol.tiers import TIERS, Tiers, tiers_in
from cluster.features.pairing.ready_policies import Ready, payee_names, rebuilt, recognised
from cluster.protocol.members.board import Board
from cluster.protocol.messages.device_notes import DeviceNote, NotedPayees
from cluster.protocol.roster.roster import NodeEntry
from cluster.signer.judge.noted_policy import noted_policy
from policy.profile.profile import Profile

__all__ = ["NotedSetUp", "Reported"]

_SPARE_SATS = 100_000_000
"""The amount in a spare's ready policy, unless the set-up `tiers` has put its larger amount there."""


@dataclass(frozen=True, slots=True)
class Reported:
    """A leaving node's policy. `looser` says how it is looser than the others', each as the end of a sentence."""

    is_ready: bool
    looser: tuple[str, ...]
    is_of_spare: bool


class NotedSetUp:
    """The ready policies of a wallet's nodes, as the node with the policy `own` knows them."""

    def __init__(self, board: Board, own: Profile | None, notes: Mapping[bytes, DeviceNote]) -> None:
        self._roster, self._me = board.roster, board.me
        self._first_roles = {node.role for node in board.history.first.nodes}
        self._notes = dict(notes)
        if own is not None:
            self._notes[board.me] = DeviceNote.of(board.roster.name_of(board.me), noted_policy(own))

    @cached_property
    def ready(self) -> dict[bytes, Ready]:
        """The policy of each node that has a ready one, by identity key."""
        texts, notes = built_in_policy_texts(), self._notes.items()
        policies = ((key, rebuilt(note, self._roster, texts, is_own=key == self._me)) for key, note in notes)
        return {key: ready for key, ready in policies if ready is not None}

    @property
    def own_kind(self) -> str:
        """The name of this node's ready policy, or ""."""
        return self.ready[self._me].kind if self._me in self.ready else ""

    @cached_property
    def kind(self) -> str | None:
        """The ready policy for an everyday device that this spare invites, or None if the notes disagree on it."""
        if self._own_sats != _SPARE_SATS:
            return TIERS
        votes = Counter(ready.kind for ready in self.ready.values() if ready.kind in {"solo", TIERS, COMPANY})
        (kind, count), *rest = votes.most_common() or [("solo", 0)]
        return kind if all(count > other for _, other in rest) else None

    @cached_property
    def tiers(self) -> Tiers | None:
        """The lowest amounts of any node, or None if this spare's wallet has no tiers."""
        me = self._roster.node(self._me)
        if me is None or self.kind != TIERS:
            return None
        noted = [
            tiers
            for ready in self.ready.values()
            if ready.kind == TIERS and (tiers := tiers_in(ready.profile))
        ]
        if len(noted) < 2:  # no second note confirms higher amounts
            noted.append(Tiers(larger_sats=self._own_sats, signer=me.role))
        larger_sats = min(tiers.larger_sats for tiers in noted)
        signers = {tiers.signer for tiers in noted}
        signer = signers.pop() if len(signers) == 1 else me.role
        return Tiers(min(larger_sats - 1, *(tiers.small_sats for tiers in noted)), larger_sats, signer)

    @property
    def _own_sats(self) -> int:
        return next(iter(self.ready[self._me].choices.amounts), _SPARE_SATS)

    @cached_property
    def payees(self) -> NotedPayees | None:
        """The payees on which all nodes with a list agree, or None unless there are two such nodes."""
        lists = [payees for ready in self.ready.values() if (payees := ready.choices.payees) is not None]
        if len(lists) < 2:
            return None
        scripts = tuple(script for script in lists[0].scripts if all(script in it.scripts for it in lists))
        return NotedPayees(all(it.has_own for it in lists), scripts, ())

    def judged(self, profile: Profile, leaving: NodeEntry, *, is_air_gapped: bool) -> Reported:
        """Compare a policy that a leaving node has reported with those of the nodes that stay."""
        choices, network = noted_policy(profile), self._roster.network
        ready = recognised(choices.digest, leaving.name, [choices], self._roster, built_in_policy_texts())
        kind = "" if ready is None else ready.kind
        notes = (note for key, note in self._notes.items() if key != leaving.identity)
        staying = rules_in_notes(notes, self._roster, built_in_policy_texts(), self._roster.name_of(self._me))
        found = departures(Rules(leaving.name, kind, choices), leaving.role, staying, network)
        looser = [departure.text for departure in found if departure.is_looser]
        kinds = [rules.kind for rules in staying]
        if kind and payee_names(choices.payees, network) and not any(it.choices.payees for it in staying):
            looser.append("lists payees that no other node confirms")
        if kind == TIERS and self.own_kind == SPARE and TIERS not in kinds:
            looser.append("has amounts that no other node confirms")
        if kind == SPARE and COMPANY in kinds and not is_air_gapped:
            looser.append("asks no treasurer, and suits only an air-gapped signer")
        # Of three or more first nodes, one is the spare.
        is_last = leaving.role in self._first_roles and kinds == ["solo"] * max(2, len(self._first_roles) - 1)
        if kind == "solo" and is_last:
            looser.append("is that of an everyday device, though no other node is the spare")
        return Reported(bool(kind), tuple(looser), is_last or kind in {SPARE, "couple-spare"})
