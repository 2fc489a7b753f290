"""What the owner of a phone or an air-gapped signer reads before answering a change of members."""

from __future__ import annotations

from functools import lru_cache

from msgspec import Struct

from cluster.admin.control.member_edits import EditShown, edits_shown
from cluster.admin.control.resharing_replies import NodeChange
from cluster.admin.members.member_effects import KnownPolicies, WalletEffect, check_effects, effects
from cluster.admin.members.node_changes import node_change
from cluster.errors import Refused
from cluster.protocol.members.describing import fingerprint
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest
from cluster.signer.judge.judgement import Judge

__all__ = ["ChangeReview", "ReportedAge", "own_policies", "review_of"]

_fingerprint = lru_cache(maxsize=16)(fingerprint)


class ReportedAge(Struct, frozen=True):
    """How long a node says that it has known a change."""

    node: str
    age_ms: int


class ChangeReview(Struct, frozen=True):
    """The details of one change. `harm` says why it must not be approved, or is "".

    `words` is the fingerprint to compare with a newcomer's screen, and is empty if the change adds nobody.
    `nodes` is None unless it is a change of nodes.
    """

    words: tuple[str, ...]
    ages: tuple[ReportedAge, ...]
    wallets: tuple[WalletEffect, ...]
    harm: str
    nodes: NodeChange | None = None
    harm_code: str = ""
    edits: tuple[EditShown, ...] = ()


def own_policies(roster_store: RosterStore, judge: Judge) -> KnownPolicies:
    """Return a node's own policy for each of its wallets."""
    me = roster_store.roster.name_of(roster_store.me)
    profiles = ((c.name, judge.profiles.profile_for(c.wallet_id)) for c in roster_store.charters.values())
    return {wallet: {me: profile} for wallet, profile in profiles if profile is not None}


def review_of(
    change: Change, roster_store: RosterStore, known: KnownPolicies, ages_ms: dict[bytes, int], *, now_ms: int
) -> ChangeReview:
    """Review a change. `ages_ms` has the ages that this device believes, by the reporting node's identity key."""
    edits, harm, harm_code = change.body.edits, "", ""
    try:
        check_effects(roster_store, edits, known, now_ms=now_ms)
    except Refused as error:
        harm, harm_code = str(error), error.code
    ages = (ReportedAge(roster_store.roster.name_of(node), age_ms) for node, age_ms in ages_ms.items())
    return ChangeReview(
        _fingerprint(change.id, digest(encode(roster_store.history.first)))
        if edits.added or edits.nodes
        else (),
        tuple(sorted(ages, key=lambda age: (-age.age_ms, age.node))),
        effects(roster_store, edits, known, now_ms=now_ms),
        harm,
        node_change(roster_store, edits, known),
        harm_code,
        tuple(edits_shown(edits, roster_store)),
    )
