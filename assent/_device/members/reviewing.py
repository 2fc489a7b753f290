"""Prepares what an owner or approver must see and confirm before proposing or approving a change of members."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import product

from msgspec import Struct

from assent._client.keeping import uses_store
from assent._client.signing.phones import known_phones
from assent._device.checks.losses import recognise, wallet_views
from assent._device.members.sent_policies import own_policies, profile_in
from assent._device.members.voters import NodeVoter, Voter
from assent._device.policies.noted import notes_of_node
from assent._device.policies.ready import built_in_policy_texts
from assent._device.renewal.client_plan import read_plan
from assent.node import Node
from cluster.admin.control.member_replies import MemberShown, MembersShown
from cluster.admin.control.resharing_replies import NodeChange
from cluster.admin.control.status_replies import Heads
from cluster.admin.members.member_checks import member_named, parts_among
from cluster.admin.members.member_effects import KnownPolicies, WalletEffect, check_effects, effects
from cluster.admin.members.node_changes import node_change
from cluster.errors import ClusterError, Refused, StateError
from cluster.features.pairing.newcomer_policies import Knowledge, with_compared_policies
from cluster.process.device_connection import now
from cluster.process.party import own_identity_beside
from cluster.protocol.members.describing import fingerprint, lines
from cluster.protocol.members.device_members import beside
from cluster.protocol.members.holders import epoch_after, targets_of
from cluster.protocol.members.minor_changes import is_minor
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, NodeEdits
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import digest

__all__ = [
    "Review",
    "absent_nodes",
    "air_gapped_of",
    "await_starting_nodes",
    "check_fingerprint",
    "compared_with_notes",
    "dropped_client",
    "known_policies",
    "own_fingerprint",
    "phones_of",
    "restored_holders",
    "review",
]

_RECENT_MS = 11_000
"""A heartbeat is sent every five seconds and passed on with the next, so a running node's is younger than this."""

_POLL_S = 0.25


class Review(Struct, frozen=True):
    """A change in words, with its effect on each wallet. `same` has the ids of others' equal open changes.

    `nodes` is None unless it is a change of nodes. `dropped_client` and `restored` are the results of
    `dropped_client` and `restored_holders`.
    """

    lines: tuple[str, ...]
    wallets: tuple[WalletEffect, ...]
    same: tuple[str, ...]
    nodes: NodeChange | None = None
    dropped_client: str = ""
    restored: tuple[str, ...] = ()


def review(voter: Voter, edits: Edits) -> Review:
    """Describe a change. Raise Refused if it leaves a wallet no way to pay or to change its policies."""
    roster_store, now_ms = voter.roster_store(), now().wall_ms
    known = known_policies(voter.node) if isinstance(voter, NodeVoter) else {}
    known, named = with_newcomers(roster_store, edits, known)
    check_effects(roster_store, edits, known, now_ms=now_ms)
    same = (
        change.id.hex()
        for change in roster_store.open.values()
        if change.author != roster_store.me
        and not (isinstance(edits, NodeEdits) and roster_store.linked(change.id))
        and _essence(change.body.edits) == _essence(edits)
    )
    suspended = (
        [bytes.fromhex(m.identity) for m in voter.shown().members if m.suspended] if edits.wallets else []
    )
    return Review(
        tuple(lines(edits, roster_store)),
        effects(roster_store, edits, known, now_ms=now_ms),
        tuple(same),
        compared_with_notes(
            voter, roster_store, edits, node_change(roster_store, edits, known, named, suspended)
        ),
        dropped_client(voter, roster_store, edits),
        restored_holders(voter.node.status().heads, roster_store, edits)
        if isinstance(voter, NodeVoter)
        else (),
    )


def restored_holders(heads: Heads, roster_store: RosterStore, edits: Edits) -> tuple[str, ...]:
    """Return the nodes that must receive new shares, but may have lost records. Only a node knows of them."""
    restored = {peer.name for peer in heads.peers if peer.was_restored}
    if heads.lineage or heads.quarantine is not None:
        restored.add(roster_store.roster.name_of(roster_store.me))
    targets = targets_of(roster_store, edits) if edits.wallets else ()
    holders = {key for _, after in targets for key in after.holders}
    present = roster_store.history.current.nodes.present
    return tuple(node.name for key, node in present.items() if key in holders and node.name in restored)


def compared_with_notes(
    voter: Voter, roster_store: RosterStore, edits: Edits, change: NodeChange | None
) -> NodeChange | None:
    """Return a change of nodes with each newcomer's policy compared with the notes that the voter's node holds."""
    if not isinstance(voter, NodeVoter) or not edits.nodes:
        return change
    own = None
    with suppress(ClusterError):  # the notes are compared all the same, and nothing may hold up a replacement
        own = next(
            (profile_in(it) for it in own_policies(voter.node, roster_store) if it.wallet_id == NO_WALLET),
            None,
        )
    known = Knowledge(own, notes_of_node(voter.node, roster_store), built_in_policy_texts())
    return with_compared_policies(change, edits, roster_store, known)


def dropped_client(voter: Voter, roster_store: RosterStore, edits: Edits) -> str:
    """Return the name of this device's client if it has a state store, and a change would end its history."""
    if not (isinstance(voter, NodeVoter) and any(map(roster_store.roster.client, edits.removed))):
        return ""
    client = voter.node.datadir.beside("client")
    if not uses_store(client) or (identity := own_identity_beside(client.database)) not in edits.removed:
        return ""
    renewed = {member.identity for node in edits.renewed for member in beside(roster_store, node)}
    is_planned = False
    with suppress(StateError):  # a damaged plan must not hold up the answer to a theft
        plan = read_plan(client)
        is_planned = plan is not None and any(member.identity == plan.identity for member in edits.added)
    return "" if is_planned or identity in renewed else roster_store.roster.name_of(identity)


def with_newcomers(
    roster_store: RosterStore, edits: Edits, known: KnownPolicies
) -> tuple[KnownPolicies, dict[bytes, str]]:
    """Return the known policies with those of the new nodes that can be recognised, and these in words by digest."""
    me, found, named = roster_store.roster.name_of(roster_store.me), {}, {}
    own = {profile.digest: profile for profiles in known.values() if (profile := profiles.get(me))}
    for new in edits.nodes:
        rosters = (epoch_after(roster_store, edits).roster, roster_store.roster, roster_store.history.first)
        for roster, like in product(rosters, own.values()):
            if profile := recognise(new.policy.hex(), new.entry, roster, like):
                is_own = replace(profile, name=like.name).digest == like.digest
                found[f"{new.entry.name} (new)"] = profile
                named[new.policy] = "the same as this node's" if is_own else "one of the ready policies"
                break
    return {wallet: {**profiles, **found} for wallet, profiles in known.items()}, named


def known_policies(node: Node) -> KnownPolicies:
    """Return a running node's own policies, and those of its peers that it recognises."""
    return {
        view.name: {signer.name: signer.profile for signer in view.membership.nodes if signer.profile}
        # An outdated note must not prove that a change is harmful, since that refuses it.
        for view in wallet_views(node, node.status(), with_unheard=False)
    }


def absent_nodes(voter: Voter, edits: Edits) -> tuple[str, ...]:
    """Return the nodes that are not connected, if a change would wait for them. Only a node can tell."""
    if not isinstance(voter, NodeVoter):
        return ()
    status, roster_store = voter.node.status(), voter.roster_store()
    if is_minor(edits, roster_store, [view.profile for view in wallet_views(voter.node, status)]):
        return ()
    spares = set(map(roster_store.roster.name_of, (*edits.spares, *edits.removed)))
    absent = (peer.name for peer in status.heads.peers if peer.hidden or peer.heard_s is None)
    return tuple(name for name in absent if name not in spares)


def await_starting_nodes(voter: Voter, absent: Collection[str], on_wait: Callable[[list[str]], None]) -> None:
    """Wait some seconds for those `absent` nodes that send heartbeats but have echoed none yet, as after a start."""
    if not isinstance(voter, NodeVoter):
        return

    def starting() -> list[str]:
        unheard = (peer for peer in voter.node.status().heads.peers if peer.hidden or peer.heard_s is None)
        recent = (
            peer for peer in unheard if peer.clock_off_ms is not None and abs(peer.clock_off_ms) < _RECENT_MS
        )
        return [peer.name for peer in recent if peer.name in absent]

    deadline = time.monotonic() + _RECENT_MS / 1000
    if names := starting():
        on_wait(names)
        while starting() and time.monotonic() < deadline:
            time.sleep(_POLL_S)


def phones_of(voter: Voter) -> Collection[str]:
    """Return the members that are known to be phones, by their notes or by the gateway on this device."""
    if not isinstance(voter, NodeVoter):
        return ()
    datadir = voter.node.datadir
    return known_phones(datadir.beside("client"))


def air_gapped_of(voter: Voter) -> Collection[str]:
    """Return the nodes whose notes say that they are air-gapped signers. Only a node can tell."""
    if not isinstance(voter, NodeVoter):
        return ()
    notes = notes_of_node(voter.node, voter.roster_store()).values()
    return {note.name for note in notes if note.device is Device.AIR_GAPPED}


def check_fingerprint(roster_store: RosterStore, proposal_id: bytes, typed: Mapping[int, str]) -> None:
    """Raise Refused unless the words from a newcomer's screen, by position from 0, are those of the proposal."""
    words = fingerprint(proposal_id, digest(encode(roster_store.history.first)))
    if not typed or any(words[position] != word.strip().lower() for position, word in typed.items()):
        raise Refused(
            "these are not the words of this change, so it may add somebody else's key; nothing was approved; "
            "compare them again, and if they still differ, run `assent member refuse`",
            code="fingerprint-mismatch",
        )


def own_fingerprint(roster_store: RosterStore) -> tuple[str, ...]:
    """Return the words of the change that added this device if a wallet still waits for approvals of it, else ().

    A wallet that is made later can open that change again, long after `assent join` has shown them.
    """
    for change in roster_store.open.values():
        edits = change.body.edits
        keys = (*(member.identity for member in edits.added), *(new.entry.identity for new in edits.nodes))
        if roster_store.me in keys:
            return fingerprint(change.id, digest(encode(roster_store.history.first)))
    return ()


def companions(shown: MembersShown, names: Iterable[str]) -> tuple[str, ...]:
    """Return the clients and coordinators, not yet suspended, that a suspension of these members includes."""
    names = set(names)
    parts = parts_among(shown, suspendable(shown, names))
    return tuple(dict.fromkeys(part.name for part in parts if not part.suspended and part.name not in names))


def suspendable(shown: MembersShown, names: Iterable[str]) -> list[MemberShown]:
    """Return the parties that `assent member suspend` means by these names. Raise UsageError for an unknown one."""
    # A successor and the predecessor that a wallet still keeps can have one name. The one that has left goes first.
    kept = {member.name: member for member in shown.former if member.kept_in and not member.suspended}
    return [kept.get(name) or member_named(shown, name) for name in names]


def successors(shown: MembersShown, names: Iterable[str]) -> tuple[str, ...]:
    """Return those of the names that have passed to a successor, and no longer stand for the party that left."""
    gone = {former.name for former in shown.former}
    kept = {former.name for former in shown.former if former.kept_in and not former.suspended}
    return tuple(name for name in names if name in gone - kept and any(m.name == name for m in shown.members))


def _essence(edits: Edits) -> tuple[object, ...]:
    return edits.added, edits.nodes, set(edits.removed), set(edits.resumed), set(edits.wallets)
