"""Recognises a new node's policy by its digest, and compares it with the note of every node that stays."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from dataclasses import replace as with_fields

from msgspec.structs import replace

from cluster.admin.control.resharing_replies import NodeChange, Risk
from cluster.admin.members.member_reviews import ChangeReview
from cluster.features.pairing.departures import Rules, choices_text, departures, rules_in_notes, unconfirmed
from cluster.features.pairing.protocol.admission.policies import combined_digest
from cluster.features.pairing.protocol.tiers import Tiers
from cluster.features.pairing.ready_policies import has_ranges, recognised
from cluster.protocol.members.holders import epoch_after
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, NewNode
from cluster.protocol.messages.changes.device_notes import Device, DeviceNote, NotedPolicy
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.node.node import Node
from policy.profile.profile import Profile

__all__ = ["Knowledge", "compared_at", "noted_digests", "with_compared_policies"]

_UNLIKE_LOST = (
    "does not match what the old {name} last reported. That is to be expected if a thief changed that one, or if it "
    "was edited only on that phone; read the limits on the new device"
)


@dataclass(frozen=True, slots=True)
class Knowledge:
    """What a node knows of the policies: its default one, the notes by identity key, and the ready ones by name."""

    own: Profile | None
    notes: Mapping[bytes, DeviceNote]
    ready_texts: Mapping[str, str]


def compared_at(
    node: Node, review: ChangeReview, edits: Edits, ready_texts: Mapping[str, str]
) -> ChangeReview:
    """Return the review of a change on a phone or an air-gapped signer, with the newcomers' policies compared."""
    notes = {key: noted.note for key, noted in node.notes.by_node.items()}
    known = Knowledge(node.judge.profiles.profile_for(NO_WALLET), notes, ready_texts)
    return replace(
        review, nodes=with_compared_policies(review.nodes, edits, node.members.roster_store, known)
    )


def with_compared_policies(
    change: NodeChange | None, edits: Edits, roster_store: RosterStore, known: Knowledge
) -> NodeChange | None:
    """Return a change of nodes that names each newcomer's policy, and warns of how it departs from the others."""
    if change is None or not edits.nodes:
        return change
    rules = _rules_by_node(roster_store, known)
    staying = [it for key, it in rules.items() if key not in edits.removed]
    newcomers, warnings, risks = [], list(change.warnings), list(change.risks)
    for shown, new in zip(change.newcomers, edits.nodes, strict=True):
        policy = _policy_of(new, roster_store, edits, list(rules.values()), known)
        for key in _predecessors(new, edits):
            for code, text in _unlike_old_phone(new, key, policy, roster_store, edits, known):
                warnings.append(f"the policy of the new node {shown.name} {text}")
                risks.append(Risk(code, "", name=shown.name))
        if policy is None:
            newcomers.append(shown)
            continue
        # A leaving node's note may be a thief's, so it can only add the warning that its signer is dropped.
        old = [
            it
            for key, it in rules.items()
            if key == new.replaces and not any(s.choices.signer for s in staying)
        ]
        found = departures(policy, new.entry.role, staying, roster_store.roster.network) + unconfirmed(
            policy, staying
        )
        found += [
            it
            for it in departures(policy, new.entry.role, old, roster_store.roster.network)
            if it.code == "drops-signer"
        ]
        warnings += [f"the policy of the new node {shown.name} {it.text}" for it in found]
        risks += [Risk(it.code, "", name=shown.name) for it in found]
        newcomers.append(replace(shown, known_as=_described(policy, () if found else staying, roster_store)))
    return replace(change, newcomers=tuple(newcomers), warnings=tuple(warnings), risks=tuple(risks))


def noted_digests(note: DeviceNote, node: bytes, roster_store: RosterStore) -> list[tuple[bytes, bytes]]:
    """Return the wallet id and digest of a node's default policy, and then those of its wallets' own policies.

    An inviter lists an exact successor's policies in this order, so that approvers can compute their digest.
    """
    if note.policy is None:
        return []
    held = {charter.wallet_id for charter in roster_store.current_charters() if charter.participants([node])}
    return [(NO_WALLET, note.policy.digest), *sorted(pair for pair in note.own_policies if pair[0] in held)]


def _predecessors(new: NewNode, edits: Edits) -> list[bytes]:
    """Return the nodes whose place a newcomer may take. The inviter chooses which of them to name."""
    replaced = {other.replaces for other in edits.nodes}
    named = [new.replaces] if new.replaces else []
    return [*named, *(key for key in edits.removed if key not in replaced)]


def _unlike_old_phone(
    new: NewNode, key: bytes, policy: Rules | None, roster_store: RosterStore, edits: Edits, known: Knowledge
) -> Iterator[tuple[str, str]]:
    """Yield a risk's code and text unless the successor of a phone gets exactly that phone's policies.

    The inviter chooses the policies, and could otherwise drop limits that the owner has set only on the phone. It
    also chooses whether to call the phone lost, so that changes nothing on the phone itself.
    """
    old = known.notes.get(key)
    if old is None or old.device is not Device.PHONE:
        return
    if key == roster_store.me and known.own:
        old = replace(old, policy=noted_policy(known.own))
    digests = noted_digests(old, key, roster_store)
    if not digests or combined_digest(digests) == new.policy:
        return
    if key != roster_store.me and key in {*edits.lost, *edits.stolen}:
        yield "unlike-lost-phone", _UNLIKE_LOST.format(name=old.name)
        return
    texts = [f"is NOT the one that the old {old.name} has, and may be looser"]
    if policy is not None and len(digests) == 1:
        [rules] = rules_in_notes([old], roster_store.roster, known.ready_texts)
        named = with_fields(rules, node=f"the old {old.name}")
        texts += (it.text for it in departures(policy, new.entry.role, [named], roster_store.roster.network))
    yield "not-its-policy", "; it ".join(texts)


def _rules_by_node(roster_store: RosterStore, known: Knowledge) -> dict[bytes, Rules]:
    """Return each node's policy. This node's is its active one, which its note may not show yet."""
    notes = dict(known.notes)
    if known.own is not None and roster_store.roster.node(roster_store.me) is not None:
        notes[roster_store.me] = DeviceNote.of(
            roster_store.roster.name_of(roster_store.me), noted_policy(known.own)
        )
    return {
        key: rules
        for key, note in notes.items()
        for rules in rules_in_notes(
            [note], roster_store.roster, known.ready_texts, roster_store.roster.name_of(roster_store.me)
        )
    }


def _policy_of(
    new: NewNode, roster_store: RosterStore, edits: Edits, rules: Sequence[Rules], known: Knowledge
) -> Rules | None:
    name, roster = new.entry.name, epoch_after(roster_store, edits).roster
    if ready := recognised(
        new.policy,
        name,
        _likely_choices(rules, roster_store.roster.name_of(roster_store.me)),
        roster,
        known.ready_texts,
    ):
        return Rules.of(name, ready.choices, ready)
    if known.own and new.policy in {known.own.digest, with_fields(known.own, name=name).digest}:
        return Rules(name, "", noted_policy(known.own))
    return None


def _likely_choices(rules: Sequence[Rules], me: str) -> Iterator[NotedPolicy]:
    """Yield the nodes' choices, and then what `assent policy new` writes if the amounts or the rescue are left out."""
    chosen = [
        replace(it.choices, digest=bytes(32)) for it in rules if it.node == me or not has_ranges(it.choices)
    ]
    yield from chosen
    usual = Tiers()
    for choices in (replace(it, name="", payees=None) for it in chosen):
        with_usual = replace(
            choices, amounts=(usual.small_sats, usual.larger_sats), signer=usual.signer, figures=()
        )
        yield from (choices, with_usual, replace(choices, rescue=()), replace(with_usual, rescue=()))


def _described(policy: Rules, agreeing: Sequence[Rules], roster_store: RosterStore) -> str:
    what = f"the ready policy `{policy.kind}`" if policy.kind else "the same as this node's"
    text = f"{what} ({choices_text(policy.choices, roster_store.roster.network)})"
    text += f", with changed amounts ({'; '.join(policy.changed)})" if policy.changed else ""
    same = "the same tiers as" if policy.choices.signer else "which agrees with"
    names = [it.node for it in agreeing if it.kind and (it.choices.signer or not policy.choices.signer)]
    return f"{text}, {same} {' and '.join(names)}, as last reported" if names else text
