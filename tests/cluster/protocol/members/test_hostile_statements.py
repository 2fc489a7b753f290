"""Whatever members sign, no board raises an error, and what it stores can be replayed."""

from hypothesis import given
from hypothesis import strategies as st
from worlds.forging import Forger
from worlds.members import MemberWorld

from cluster.protocol.members.describing import summary
from cluster.protocol.members.exchange import Offer, accept, everything
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, Member
from cluster.protocol.records.table import note, read

WORLD = MemberWorld("", people={"ann": ("treasurer",)})
KEYS = st.sampled_from([*(WORLD.key(seat) for seat in WORLD.seats), *(bytes([i]) * 32 for i in range(5))])
NAMES = st.sampled_from(["ann", "client", "coord", "node0", "new", "other"])
SOME_KEYS = st.lists(KEYS, max_size=2).map(tuple)
MEMBERS = st.builds(
    Member,
    st.sampled_from(["person", "client", "viewer", "coordinator"]),
    NAMES,
    KEYS,
    KEYS,
    st.sampled_from([(), (), ("treasurer",), ("a", "a")]),
    st.sampled_from(["", "", "ann", "new"]),
    st.sampled_from(["", "", "tcp://127.0.0.1:1", "\x1b"]),
    st.none() | KEYS,
)
VALID = st.builds(
    lambda kind, name, i: Member(kind, name, bytes([i]) * 32, bytes([100 + i]) * 32),
    st.sampled_from(["person", "client", "viewer"]),
    NAMES,
    st.integers(0, 4),
)
EDITS = st.builds(Edits, st.lists(VALID | MEMBERS, max_size=2).map(tuple), SOME_KEYS) | st.builds(
    Edits, st.just(()), SOME_KEYS, SOME_KEYS, SOME_KEYS
)


@given(st.lists(st.tuples(EDITS, st.integers(0, 9)), min_size=4, max_size=12))
def test_any_links_that_a_quorum_signs_leave_a_usable_board(changes):
    forger, roster_store, records = (
        Forger(WORLD, ["node0", "node1"]),
        RosterStore(WORLD.roster, WORLD.key("node2")),
        [],
    )

    def store(entry):
        records.append(note(entry))
        roster_store.apply(entry)

    for serial, (edits, parent) in enumerate(changes, 1):
        epochs, proposal = list(roster_store.history.epochs.values()), forger.proposal("node0", edits, serial)
        accept(roster_store, Offer((), (proposal,)), 0, store)
        assert all(summary(change, roster_store).isprintable() for change in roster_store.open.values())
        accept(roster_store, Offer((forger.link(proposal, epochs[parent % len(epochs)]),)), 0, store)
        assert roster_store.roster.coordinators

    replayed, peer = (RosterStore(WORLD.roster, WORLD.key("node2")) for _ in range(2))
    for record in records:
        replayed.apply(read(record))
    accept(peer, everything(roster_store), 0, peer.apply)
    assert replayed.roster == peer.roster == roster_store.roster
