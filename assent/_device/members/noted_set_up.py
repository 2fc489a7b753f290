"""Finds a wallet's set-up in the nodes' notes. Any one note may be a thief's, so the strictest choices count."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

from assent._device.policies.ready import built_in_policy_texts
from cluster.features.pairing.departures import Rules, departures, rules_in_notes, unconfirmed
from cluster.features.pairing.protocol.set_ups import COMPANY, SPARE, TILL
from cluster.features.pairing.protocol.tiers import TIERS, Tiers, tiers_in
from cluster.features.pairing.ready_policies import Ready, payee_names, rebuilt, recognised
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.device_notes import DeviceNote, NotedPayees
from cluster.protocol.roster.roster import NodeEntry
from cluster.signer.judge.noted_policy import noted_policy
from policy.comparing.diff import Direction, compare
from policy.profile.profile import Profile

__all__ = ["NotedSetUp", "Reported"]

_NOT_LOOSER = frozenset({Direction.SAME, Direction.TIGHTER})

_SPARE_SATS = 100_000_000
"""The amount in a spare's ready policy, unless the set-up `tiers` has put its larger amount there."""


@dataclass(frozen=True, slots=True)
class Reported:
    """A leaving node's policy. `looser` says how it is looser than the others', each as the end of a sentence.

    Only a ready policy `is_replaceable`, since an edited one may differ from the others on purpose.
    """

    is_replaceable: bool
    looser: tuple[str, ...]


class NotedSetUp:
    """The ready policies of a wallet's nodes, as the node with the policy `own` knows them."""

    def __init__(
        self,
        roster_store: RosterStore,
        own: Profile | None,
        notes: Mapping[bytes, DeviceNote],
        *,
        is_air_gapped: bool,
    ) -> None:
        self._default = own
        self._is_air_gapped = is_air_gapped
        self._roster, self._me = roster_store.roster, roster_store.me
        self._first_roles = {node.role for node in roster_store.history.first.nodes}
        self._notes = dict(notes)
        if own is not None:
            self._notes[roster_store.me] = DeviceNote.of(
                roster_store.roster.name_of(roster_store.me), noted_policy(own)
            )

    @cached_property
    def claimed(self) -> dict[bytes, Ready]:
        """The ready policy that each node's own note proves, by identity key, whatever the other nodes have."""
        texts, notes = built_in_policy_texts(), self._notes.items()
        policies = ((key, rebuilt(note, self._roster, texts, is_own=key == self._me)) for key, note in notes)
        return {key: ready for key, ready in policies if ready is not None}

    @cached_property
    def ready(self) -> dict[bytes, Ready]:
        """The policy of each node that has a ready one, by identity key.

        A peer's changed amounts count only if a second node has them, so that one thief cannot choose them.
        """
        counts = Counter((ready.kind, ready.choices.figures) for ready in self.claimed.values())
        return {
            key: ready
            for key, ready in self.claimed.items()
            if key == self._me or not ready.changed or counts[ready.kind, ready.choices.figures] > 1
        }

    def figures(self, kind: str) -> tuple[int, ...]:
        """Return the changed amounts that most nodes with the ready policy `kind` have, if any."""
        alike = (ready for ready in self.ready.values() if ready.kind == kind)
        votes = Counter(ready.choices.figures if ready.changed else () for ready in alike)
        return min(votes, key=lambda figures: (-votes[figures], figures), default=())

    @property
    def own_kind(self) -> str:
        """The name of this node's ready policy, or ""."""
        return self.ready[self._me].kind if self._me in self.ready else ""

    @cached_property
    def kind(self) -> str | None:
        """The ready policy for an everyday device that this spare invites, or None if the notes disagree on it."""
        if self._own_sats != _SPARE_SATS:
            return TIERS
        noted = (key for key, note in self._notes.items() if note.policy is not None)
        kinds = (self.ready[key].kind if key in self.ready else "" for key in noted)
        votes = Counter(kind for kind in kinds if kind not in {SPARE, TILL})
        (kind, count), *rest = votes.most_common() or [("solo", 0)]
        return kind if kind in {"solo", TIERS, COMPANY} and all(count > other for _, other in rest) else None

    @cached_property
    def tiers(self) -> Tiers | None:
        """The lowest amounts of any node, or None if this spare's wallet has no tiers."""
        me = self._roster.node(self._me)
        if me is None or self.kind != TIERS:
            return None
        noted = [
            tiers
            for ready in self.claimed.values()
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

    def judged(self, profile: Profile, leaving: NodeEntry, own: Profile | None) -> Reported:
        """Compare the policy that a leaving node has reported for a wallet with those of the nodes that stay.

        `own` is this node's policy for that wallet.
        """
        new, network = self._rules(leaving.name, profile), self._roster.network
        notes = (note for key, note in self._notes.items() if key not in {leaving.identity, self._me})
        staying = [] if own is None else [self._rules(self._roster.name_of(self._me), own)]
        is_spare = any(rules.kind == SPARE for rules in staying)
        staying += rules_in_notes(notes, self._roster, built_in_policy_texts())
        is_as_own = own is not None and not is_spare and compare(own, profile).direction in _NOT_LOOSER
        if is_as_own and own != self._default:  # the others' default policies say nothing about this one
            return Reported(bool(new.kind), ())
        found = departures(new, leaving.role, staying, network)
        found += [] if is_as_own else unconfirmed(new, staying)
        ignored = {"no-treasurer", "unconfirmed"} if self._is_air_gapped else set()
        looser = [it.text for it in found if it.is_looser and it.code not in ignored]
        if (
            new.kind
            and payee_names(new.choices.payees, network)
            and not any(it.choices.payees for it in staying)
        ):
            looser.append("lists payees that no other node confirms")
        if new.kind == TIERS and is_spare and all(rules.kind != TIERS for rules in staying):
            looser.append("has amounts that no other node confirms")
        if new.kind == "solo" and self._is_last_spare(leaving):
            looser.append("is that of an everyday device, though no other node is the spare")
        # A spare's policy is the usual one beside edited ones, so that alone is only worth a warning.
        is_usual = new.kind == SPARE and all(it.code == "unconfirmed" for it in found if it.is_looser)
        return Reported(bool(new.kind) and not is_usual, tuple(looser))

    def is_spare(self, leaving: NodeEntry) -> bool:
        """Return True if a leaving node's successor should get a spare's policy. No thief gains by that."""
        if self.own_kind.startswith("couple"):
            return leaving.role not in self.ready[self._me].choices.partners
        claimed = self.ready.get(leaving.identity)
        is_claimed = claimed is not None and claimed.kind == SPARE
        return self.own_kind == "solo" and (is_claimed or self._is_last_spare(leaving))

    def _is_last_spare(self, leaving: NodeEntry) -> bool:
        """Return True if all other first nodes are everyday devices. Of three or more, one is the spare."""
        kinds = [ready.kind for key, ready in self.ready.items() if key != leaving.identity]
        return leaving.role in self._first_roles and kinds == ["solo"] * max(2, len(self._first_roles) - 1)

    def _rules(self, name: str, profile: Profile) -> Rules:
        choices = noted_policy(profile)
        ready = recognised(choices.digest, name, [choices], self._roster, built_in_policy_texts())
        return Rules.of(name, choices, ready)
