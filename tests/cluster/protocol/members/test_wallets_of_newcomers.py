# tier: all
"""A new node gets the real wallet, and no other that would use the same host key."""

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.liars import Liar
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started

from cluster.protocol.members.dealing_statements import Declined, WalletCopy
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Resharing, read_statement, statement_id
from cluster.protocol.records.table import read
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.node.members.dealing import DealingHandler, Hold
from cluster.signer.node.owner_commands import Freeze, MembersAnswered, NothingToAnswer, Thaw
from cluster.signer.node.wallets.wallet_copies import copy_of, has_conflict
from cluster.signer.node.wallets.wallet_proposals import Stage
from taproot import FURTHER


@pytest.fixture
def world():
    return started()


def linked(world, edits, proposer, *voters):
    world.vote(world.propose_members(proposer, edits), *voters)
    world.wait(15 * DAY_MS)
    return next(iter(world.roster_store(proposer).dealings.attempts.values()), None)


def invented(world, member, **fields):
    """Return a wallet of one node that nobody has made, with the index of the real one."""
    real = origin_of(world.wallet)
    own = replace(real, wallet_id=b"x" * 32, name="decoy", t=1, members=(world.key(member),))
    return Resharing(replace(own, pubshares=(real.thresh_pk,), **fields))


def add_absent_newcomer(world):
    """Give a share to `office`, which certifies it and is switched off before it sees the share link."""
    world.stop("node2")
    attempt = linked(world, world.node_edits("node0", world.new_node("office")), "node0", "node1")
    world.admit_node("office", OPEN)
    world.stop("office")
    world.restart("node2")
    world.settle(12_000)
    chain = world.shares("node2", world.wallet)
    assert chain.has_reached(attempt.target) and chain.awaited(chain.current) == {world.key("office")}


def approve(world, edits):
    """Have the owner of `node0` approve what `node1` proposes."""
    forger = Forger(world, ["node1"])
    proposal = forger.proposal("node1", edits)
    forger.deliver("node0", statements=[proposal])
    world.answer("node0", MembersAnswered(statement_id(proposal), True))


# Wallets that nobody has made.


@pytest.mark.parametrize("same", ["index", "id"])
def test_a_change_with_another_wallet_of_the_same_index_or_id_cannot_be_approved(world, same):
    fields = {"index": 1, "wallet_id": world.wallet.wallet_id} if same == "id" else {}
    edits = world.node_edits("node0", world.new_node("new", replaces="node2"), node2=Exit.LOST)
    with pytest.raises(NothingToAnswer, match="wallet decoy"):
        approve(world, replace(edits, wallets=(invented(world, "node2", **fields),)))


def test_the_same_index_is_refused_for_a_seat_that_has_passed_to_a_successor(world):
    linked(
        world,
        world.node_edits("node0", world.new_node("new", replaces="node2"), node2=Exit.LOST),
        "node0",
        "node1",
    )
    world.admit_node("new", OPEN)
    world.settle(12_000)
    with pytest.raises(NothingToAnswer, match="same host key"):
        approve(world, replace(world.node_edits("node0"), wallets=(invented(world, "node2"),)))


def test_wallets_of_different_nodes_may_have_one_index_unless_a_new_node_joins_both(world):
    linked(world, replace(world.node_edits("node0", world.new_node("office")), wallets=()), "node0", "node1")
    other = invented(world, "office")
    both = world.node_edits("node0", world.new_node("shop"))
    with pytest.raises(NothingToAnswer, match="same host key"):
        approve(world, replace(both, wallets=(other, *both.wallets)))
    refresh = world.node_edits("node0")
    for edits in (replace(both, wallets=(other,)), replace(refresh, wallets=(other, *refresh.wallets))):
        world.node("node0").dealing.check(edits)
    world.node("node0").dealing.check(
        replace(both, wallets=(invented(world, "node1", index=1), *both.wallets))
    )


# Copies.


def test_a_link_that_comes_after_its_copies_were_archived_still_brings_the_wallet(world):
    liar = Liar(world, "node2")
    attempt = linked(world, world.node_edits("node0", world.new_node("office")), "node0", "node1")
    world.admit_node("office", OPEN)
    late = liar.finished(attempt)

    # A second change, for which nobody deals, ends the first attempt.
    world.suspend("node2", "node0", "node1")
    world.vote(world.propose_members("node0", world.node_edits("node0")), "node1", "office")
    world.wait(15 * DAY_MS)
    assert world.epochs() == {3}
    for seat in ("node0", "node1", "office", "coord"):
        world.snapshot(seat)
        world.restart(seat)
    world.settle(6_000)
    assert not list(world.roster_store("node0").dealings.copies(attempt.target.key_id))

    liar.forger.deliver("node0", [late])
    world.settle(12_000)
    assert "office" in world.holders("office", world.wallet)[1]
    assert world.signers(world.wallet, "node1") == {"node0", "office"}


def test_copies_outlast_snapshots_until_the_newcomer_has_the_wallet(world):
    world.stop("node1")
    linked(
        world,
        world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.LOST),
        "node0",
        "node2",
    )
    for seat in ("node0", "node2", "coord"):
        world.snapshot(seat)
        world.restart(seat)
        assert len(list(world.roster_store(seat).dealings.copies(origin_of(world.wallet).key_id))) == 2
    world.admit_node("new", OPEN)
    world.settle(12_000)
    assert world.is_final("new", world.wallet)


def copies_by(world, seat):
    """Return how many copies of a wallet a node has published."""
    statements = (read(r).statement for r in world.seats[seat].disk if r.kind == "member-statement")
    return sum(s.author == world.key(seat) and isinstance(read_statement(s), WalletCopy) for s in statements)


def test_only_dealers_publish_the_wallet_once_and_only_for_newcomers(world):
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node1")
    assert [copies_by(world, seat) for seat in world.node_names] == [0, 0, 0]
    world.change_nodes(world.node_edits("node0", world.new_node("office")), OPEN, "node0", "node1")
    assert [copies_by(world, seat) for seat in world.node_names] == [1, 1, 0, 0]


def test_another_nodes_copy_does_not_keep_a_dealer_from_publishing_its_own(world):
    world.answer("node0", Freeze(world.wallet.wallet_id))
    attempt = linked(world, world.node_edits("node0", world.new_node("office")), "node0", "node1")
    Liar(world, "node2").says(WalletCopy(attempt.target.id, b"", b"", (), 0, 0, 0))
    assert not copies_by(world, "node0")
    world.answer("node0", Thaw(world.wallet.wallet_id))
    world.settle()
    assert copies_by(world, "node0") == 1


def test_a_holder_that_has_not_dealt_publishes_no_copy_while_a_newcomer_is_awaited(world):
    add_absent_newcomer(world)
    assert [copies_by(world, seat) for seat in ("node0", "node1", "node2")] == [1, 1, 0]


def test_a_copy_for_a_change_that_has_no_roster_link_is_not_stored(world):
    attempt = linked(world, world.node_edits("node0", world.new_node("office")), "node0")
    assert not attempt.is_linked
    plan = world.node("node0").keygen.plan_of(world.wallet.wallet_id)
    Liar(world, "node2").says(copy_of(world.wallet, plan, attempt.target.id))
    assert not list(world.roster_store("node0").dealings.live())


def test_a_copy_that_is_signed_with_a_stolen_nodes_key_is_not_stored(world):
    thief = Liar(world, "node2")
    edits = world.node_edits("node0", world.new_node("new", replaces="node2"), node2=Exit.STOLEN)
    attempt = linked(world, edits, "node0", "node1")
    assert attempt.is_linked
    [copy] = thief.says(WalletCopy(attempt.target.id, b"", b"", (), 0, 0, 0))
    assert copy not in [said.statement for said in world.roster_store("node0").dealings.live()]


def test_the_copies_of_one_wallet_are_not_taken_for_those_of_another(world):
    other = world.make_wallet(1, "other")
    linked(world, world.node_edits("node0", world.new_node("office")), "node0", "node1")
    for wallet in (world.wallet, other):
        copies = world.roster_store("coord").dealings.copies(origin_of(wallet).key_id)
        assert [copy.recovery_data for _, copy in copies] == [wallet.recovery_data] * 2


HIGH = 5 * FURTHER


@pytest.mark.parametrize(
    ("reports", "believed"),
    [
        ({"node0": [HIGH], "node1": [HIGH], "node2": [0]}, HIGH),
        ({"node0": [HIGH], "node2": [0, HIGH]}, HIGH),
        ({"node0": [7], "node1": [9], "node2": [HIGH]}, FURTHER + 9),
        ({"node0": [HIGH], "node2": [0]}, FURTHER),
        ({"node2": [HIGH, HIGH + 1]}, FURTHER),
    ],
)
def test_a_newcomer_believes_a_high_address_index_if_t_holders_report_it(
    world, monkeypatch, reports, believed
):
    monkeypatch.setattr(DealingHandler, "_pass_on", lambda *_: None)
    attempt = linked(world, world.node_edits("node0", world.new_node("office")), "node0", "node1")
    copy = copy_of(
        world.wallet, world.node("node0").keygen.plan_of(world.wallet.wallet_id), attempt.target.id
    )
    forger = Forger(world, reports)
    statements = [
        forger.signatures.statement(replace(copy, next_change=index), world.seats[seat].identity)
        for seat, indexes in reports.items()
        for index in indexes
    ]
    forger.deliver("node0", statements=statements)
    world.admit_node("office", OPEN, "node0")
    world.settle(12_000)
    assert world.node("office").keygen.wallets[world.wallet.wallet_id].next_indexes == (0, believed)


@pytest.mark.parametrize("fault", ["no copy", "unacknowledged", "another wallet"])
def test_a_newcomer_signs_nothing_without_a_copy_that_all_first_members_acknowledged(
    world, monkeypatch, fault
):
    other = world.make_wallet(1, "other")
    monkeypatch.setattr(DealingHandler, "_pass_on", lambda *_: None)
    edits = world.node_edits("node0", world.new_node("office"))
    attempt = linked(world, replace(edits, wallets=edits.wallets[:1]), "node0", "node1")
    wallet = other if fault == "another wallet" else world.wallet
    copy = copy_of(wallet, world.node("node0").keygen.plan_of(wallet.wallet_id), attempt.target.id)
    if fault != "no copy":
        copy = replace(copy, acks=copy.acks[:2]) if fault == "unacknowledged" else copy
        forger = Forger(world, ["node2"])
        forger.deliver("node0", statements=[forger.signatures.statement(copy, world.seats["node2"].identity)])
    world.admit_node("office", OPEN)
    assert [duty.hold for duty in world.node("office").dealing.duties()] == [Hold.NO_WALLET]


@pytest.mark.parametrize(("check", "result"), [("received", None), ("has_conflict", True)])
def test_a_newcomer_acknowledges_only_once_it_has_stored_the_wallet(world, monkeypatch, check, result):
    liar = Liar(world, "node2")
    attempt = linked(world, world.node_edits("node0", world.new_node("office")), "node0", "node1")
    world.admit_node("office", OPEN)
    monkeypatch.setattr(f"cluster.signer.node.members.dealing.{check}", lambda *_: result)
    liar.forger.deliver("node0", [liar.finished(attempt)])
    world.settle(12_000)
    chain = world.shares("office", world.wallet)
    assert chain.awaited(chain.current) == {world.key("node2"), world.key("office")}


def test_a_newcomer_that_retires_without_the_wallet_lets_the_change_become_final(world):
    add_absent_newcomer(world)
    linked(world, world.node_edits("node0", office=Exit.RETIRED), "node0", "node1", "node2")
    assert world.holders("node0", world.wallet) == (2, ("node0", "node1", "node2"))
    assert not world.is_final("node0", world.wallet)
    world.restart("office")
    world.settle(12_000)
    assert not world.node("office").keygen.wallets and world.is_final("node0", world.wallet)


# Conflicts that no honest owner has approved.


def forced(world, edits, *others):
    """Make a roster link with the keys of `node1`, `node2` and these others."""
    forger = Forger(world, ["node1", "node2", *others])
    link = forger.link(forger.proposal("node1", edits), world.roster_store("node0").history.current)
    forger.deliver("node0", [replace(link, acknowledgements=())])
    world.settle(6_000)
    assert world.epochs("node0") == {link.number}


def declined(world, seat):
    attempts = world.roster_store(seat).dealings.attempts.values()
    return [
        (attempt.target.origin.t, body.reason)
        for attempt in attempts
        for author, _, body in attempt.of_kind(Declined)
        if author == world.key(seat)
    ]


def alike(world, member, same):
    fields = {"index": 1, same: getattr(origin_of(world.wallet), same)} if same else {"index": 1}
    return invented(world, member, **fields)


@pytest.mark.parametrize("same", ["index", "name", "wallet_id"])
def test_a_node_declines_a_key_with_the_index_name_or_id_of_its_wallet_once(world, same):
    forced(world, replace(world.node_edits("node0"), wallets=(alike(world, "node0", same),)))
    records = len(world.seats["node0"].disk)
    world.settle(3_000)
    assert declined(world, "node0") == [(1, "conflict")]
    assert "member-statement" not in {record.kind for record in world.seats["node0"].disk[records:]}


@pytest.mark.parametrize("same", ["index", "name", "wallet_id", ""])
def test_of_two_keys_that_are_alike_a_newcomer_declines_the_second(world, same):
    forced(world, world.node_edits("node0", world.new_node("office")))
    forced(world, replace(world.node_edits("node0"), wallets=(alike(world, "office", same),)), "office")
    world.admit_node("office", OPEN)
    assert declined(world, "office") == ([(1, "conflict")] if same else [])


def test_a_key_of_other_nodes_is_no_conflict(world):
    forced(world, replace(world.node_edits("node0"), wallets=(invented(world, "node1"),)))
    forced(world, world.node_edits("node0", world.new_node("office")))
    world.admit_node("office", OPEN)
    assert not declined(world, "office")
    assert not any(duty.is_dealing for duty in world.node("office").dealing.duties())


def test_a_wallet_that_was_never_made_is_no_conflict(world):
    plan, origin = world.node("node0").keygen.plan_of(world.wallet.wallet_id), invented(world, "node0").origin
    assert has_conflict(origin, [plan]) and not has_conflict(
        origin, [dataclasses.replace(plan, stage=Stage.DECLINED)]
    )


def test_the_holders_that_earlier_changes_added_count_for_the_same_index(world):
    real = world.node_edits("node0").wallets
    forced(world, replace(world.node_edits("node0", world.new_node("office")), wallets=()))
    refresh = replace(world.node_edits("node0"), wallets=(invented(world, "office"),))
    forced(world, refresh, "office")
    world.node("node0").dealing.check(refresh)
    forced(
        world, replace(refresh, nodes=(world.new_node("shop"),), wallets=(*refresh.wallets, *real)), "office"
    )
    with pytest.raises(ValueError, match="same host key"):
        world.node("node0").dealing.check(refresh)


def test_an_old_and_a_new_holder_cannot_raise_the_address_index_of_a_3_of_5(world, monkeypatch):
    edits = world.node_edits("node0", world.new_node("office"), world.new_node("shop"), t=3)
    target = linked(world, edits, "node0", "node1").target
    copy = copy_of(world.wallet, world.node("node0").keygen.plan_of(world.wallet.wallet_id), target.id)
    forger = Forger(world, ["node2", "shop"])
    lies = [
        forger.signatures.statement(replace(copy, next_change=HIGH), world.seats[seat].identity)
        for seat in forger.evil
    ]
    with monkeypatch.context() as patch:  # as if the lies had come in one message with the share link
        patch.setattr(DealingHandler, "_take_wallet", lambda *_: None)
        world.admit_node("office", OPEN)
        world.admit_node("shop", OPEN)
        world.settle(12_000)
        forger.deliver("office", statements=lies)
    world.restart("office")
    world.settle()
    assert world.node("office").keygen.wallets[world.wallet.wallet_id].next_indexes == (0, FURTHER)
