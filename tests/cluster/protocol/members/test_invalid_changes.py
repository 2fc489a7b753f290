# tier: quick
"""Edits and links that break a rule of the roster are refused, whoever signed them."""

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.members import MemberWorld
from worlds.receivers import for_wallet

from cluster.errors import ConfigError
from cluster.protocol.members.copies import joint_history
from cluster.protocol.members.epoch import MAX_VIEWERS
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.proposing import answer, propose, withdraw
from cluster.protocol.members.roster_store import MAX_VERSIONS, PROPOSAL_WINDOW_MS, RosterStore
from cluster.protocol.members.statements import (
    MAX_SERIAL,
    NO_EDITS,
    Answer,
    Edits,
    read_statement,
    statement_id,
)
from cluster.protocol.roster.roster import RosterError

WORLD = MemberWorld("", people={"ann": ("treasurer",), "ben": ("treasurer",)})
QUORUM = Forger(WORLD, ["node0", "node1"])
TILL = WORLD.newcomer("till", "viewer")
PROPOSAL = QUORUM.proposal("node0", Edits((TILL,)), serial=2)
ME = WORLD.seats["node2"].identity


@pytest.fixture
def roster_store():
    """Return a board on which ben has been removed."""
    roster_store = RosterStore(WORLD.roster, WORLD.key("node2"))
    link = QUORUM.link(QUORUM.proposal("node0", WORLD.edits(removed=["ben"])), roster_store.history.current)
    assert accept(roster_store, Offer((link,)), 0, roster_store.apply) == ()
    return roster_store


@pytest.mark.parametrize(
    ("edits", "reason"),
    [
        (WORLD.edits(TILL, removed=["node1"]), "holds a share"),
        (Edits((TILL,), (bytes(32),)), "never in the cluster"),
        (WORLD.edits(removed=["ben"]), "as they are"),
        (WORLD.edits(removed=["coord"]), "no coordinator"),
        (WORLD.edits(removed=["client"]), "no client"),
        (WORLD.edits(TILL, resumed=["ann"]), "end of a suspension"),
        (WORLD.edits(resumed=["ben"]), "has left"),
        (WORLD.edits(TILL, spares=["ann"]), "only a node"),
        (Edits((replace(TILL, roles=("treasurer",)),)), "a viewer cannot have"),
        (Edits((for_wallet(replace(TILL, kind="client"), WORLD.charter()),)), "must be a viewer"),
        (Edits((for_wallet(TILL, WORLD.charter(), "No name"),)), "name a valid wallet"),
        (Edits((replace(TILL, receives_for=("shop", b"short")),)), "name a valid wallet"),
        (Edits((WORLD.newcomer("cara", "person", roles=("treasurer",), replaces="ben"),)), "does not remove"),
        (Edits(tuple(WORLD.newcomer(f"v{i}", "viewer") for i in range(MAX_VIEWERS + 1))), "viewers"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_edits_are_refused_with_their_reason(roster_store, edits, reason):
    with pytest.raises(RosterError, match=reason):
        roster_store.check(edits)


def test_a_link_needs_a_known_parent_the_next_number_and_a_proposal(roster_store):
    history, current = roster_store.history, roster_store.history.current
    for link, reason in (
        (QUORUM.link(PROPOSAL, current.after(bytes(32), Edits((TILL,)))), "unknown version"),
        (replace(QUORUM.link(PROPOSAL, current), number=900), "wrong number"),
        (QUORUM.link(QUORUM.vote("node0", PROPOSAL, Answer.YES), current), "no proposal"),
    ):
        with pytest.raises(RosterError, match=reason):
            history.verified(link)
    assert history.verified(QUORUM.link(PROPOSAL, current))


def test_the_limit_on_links_stops_both_links_and_proposals(roster_store, monkeypatch):
    for module in ("history", "proposing"):
        monkeypatch.setattr(f"cluster.protocol.members.{module}.MAX_LINKS", 1)
    with pytest.raises(RosterError, match="at most 1 "):
        roster_store.history.verified(QUORUM.link(PROPOSAL, roster_store.history.current))
    with pytest.raises(ValueError, match=" 1 "):
        propose(roster_store, Edits((TILL,)), (), ME, 0, roster_store.apply)


def test_the_successor_of_a_receiver_sees_no_further_wallet(roster_store):
    epoch = roster_store.history.current.after(b"1" * 32, Edits((for_wallet(TILL, WORLD.charter()),)))
    viewer = WORLD.newcomer("heir", "viewer", replaces="till")
    assert epoch.after(b"2" * 32, WORLD.edits(for_wallet(viewer, WORLD.charter()))).has(viewer.identity)
    with pytest.raises(RosterError, match="same wallets"):
        epoch.after(b"2" * 32, WORLD.edits(viewer))


def test_the_histories_of_two_clusters_are_not_joined(roster_store):
    other = RosterStore(replace(WORLD.roster, cluster_id=bytes(32)), ME.public)
    with pytest.raises(ConfigError) as refused:
        joint_history([roster_store.history, other.history])
    assert refused.value.code == "different-rosters"


def test_a_statement_has_only_one_encoding():
    longer = PROPOSAL.body.replace(b"\x93\x01\x02", b"\x93\x01\xcc\x02", 1)  # the serial 2 in two bytes
    with pytest.raises(ValueError, match="canonical"):
        read_statement(replace(PROPOSAL, body=longer))


def test_no_vote_is_signed_for_an_unknown_proposal(roster_store):
    stored = []
    with pytest.raises(ValueError, match="no open change"):
        answer(roster_store, statement_id(PROPOSAL), True, ME, 0, stored.append)
    assert stored == []


def test_a_device_signs_no_proposal_after_a_thief_has_used_its_last_serial(roster_store):
    accept(roster_store, Offer((), (QUORUM.proposal("node2", NO_EDITS, MAX_SERIAL),)), 0, roster_store.apply)
    stored = []
    with pytest.raises(ValueError, match="misused"):
        propose(roster_store, Edits((TILL,)), (), ME, 0, stored.append)
    assert stored == []


def test_a_device_signs_no_more_proposals_in_a_day_than_its_peers_store(roster_store):
    for _ in range(MAX_VERSIONS):
        withdraw(roster_store, ME, 0, roster_store.apply)
    stored = []
    with pytest.raises(ValueError, match="too often"):
        propose(roster_store, Edits((TILL,)), (), ME, PROPOSAL_WINDOW_MS - 1, stored.append)
    propose(roster_store, Edits((TILL,)), (), ME, PROPOSAL_WINDOW_MS, stored.append)
    assert len(stored) == 1
