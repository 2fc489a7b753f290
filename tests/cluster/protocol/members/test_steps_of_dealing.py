"""What holds up each step of dealing, and which statements and links about it a device takes."""

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.liars import Liar, finished_by
from worlds.members import DAY_MS
from worlds.nodes import started

from cluster.protocol.members.attempt import Said
from cluster.protocol.members.dealing_statements import (
    Accused,
    Certified,
    Contributed,
    DealersChosen,
    Declined,
    WalletCopy,
)
from cluster.protocol.members.lies import false_copies
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import statement_id
from cluster.protocol.messages.changes.members import NodeSignature, WalletProof
from cluster.protocol.roster.roster import RosterError
from cluster.signer.node.members.dealing import Hold
from cluster.signer.node.owner_commands import Freeze
from cluster.signer.node.vault import Vault
from cluster.signer.peers.heads import HeadHandler


def linked(world, edits, proposer, *voters):
    world.vote(world.propose_members(proposer, edits), *voters)
    world.wait(15 * DAY_MS)
    return next(iter(world.roster_store(proposer).dealings.attempts.values()), None)


def holds(world, seat):
    return {(duty.is_dealing, duty.hold) for duty in world.node(seat).dealing.duties()}


def stored(world, seat, kind):
    return sum(record.kind == kind for record in world.seats[seat].disk)


def said_by(world, seat, body):
    statement = Forger(world, [seat]).signatures.statement(body, world.seats[seat].identity)
    return Said(statement_id(statement), statement, body)


def with_said(attempt, *said):
    return dataclasses.replace(attempt, said={one.id: one for one in said}, _read={})


# A node's steps.


def test_a_node_takes_no_step_before_its_rollback_check_has_passed(monkeypatch):
    world = started()
    liar = Liar(world, "node2")
    monkeypatch.setattr(HeadHandler, "settled", False)
    attempt = linked(world, world.node_edits("node0"), "node0", "node1")
    assert (True, Hold.UNCONFIRMED) in holds(world, "node0") and not attempt.dealt()
    monkeypatch.undo()
    world.settle(12_000)
    [attempt] = world.roster_store("node0").dealings.attempts.values()
    monkeypatch.setattr(HeadHandler, "settled", False)
    liar.forger.deliver("node0", [liar.finished(attempt)])
    world.settle(6_000)
    chain = world.shares("node0", world.wallet)
    assert chain.links and not chain.acknowledgers(chain.current)


def test_an_earlier_theft_does_not_let_a_later_change_pass_a_freeze():
    world = started(2, 4)
    world.stop("node3")
    linked(world, world.node_edits("node0", node3=Exit.STOLEN), "node0", "node1")
    assert world.is_final("node0", world.wallet)
    world.answer("node0", Freeze(world.wallet.wallet_id))
    linked(world, world.node_edits("node0"), "node0", "node1")
    assert (True, Hold.FROZEN) in holds(world, "node0")


def test_a_node_that_could_choose_not_to_deal_does_nothing_before_the_link():
    world = started(2, 4)
    attempt = linked(world, world.node_edits("node0", node3=Exit.RETIRED), "node0")
    assert not attempt.is_linked and not holds(world, "node0") and not attempt.said


def test_an_early_dealer_deals_once_and_shows_the_wallet_only_after_the_link():
    world = started()
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.LOST)
    attempt = linked(world, edits, "node0")
    assert stored(world, "node0", "share-dealt") == 1 and not holds(world, "node0")
    assert b"".join(r.body for r in world.seats["node0"].disk).count(world.wallet.recovery_data) == 0
    world.vote(next(iter(attempt.changes)), "node2")
    world.settle(12_000)
    assert len(list(world.roster_store("node0").dealings.copies(attempt.target.key_id))) == 2


def test_a_holder_that_finds_no_usable_share_says_so_once(monkeypatch):
    def cancelled(*_):
        raise ValueError("the dealers have cancelled a coefficient")

    world = started()
    monkeypatch.setattr(Vault, "certify", cancelled)
    linked(world, world.node_edits("node0"), "node0", "node1")
    assert sum("no usable share" in notice.text for notice in world.seats["node0"].told) == 1
    assert not holds(world, "node0")


def test_a_node_without_the_wallet_does_not_deal_it():
    world = started()
    edits = world.node_edits("node0")
    [wallet] = edits.wallets
    unknown = replace(wallet.origin, wallet_id=b"x" * 32, name="unknown", index=1)
    attempt = linked(world, replace(edits, wallets=(replace(wallet, origin=unknown),)), "node0", "node1")
    assert holds(world, "node0") == {(True, Hold.NO_WALLET), (False, Hold.NO_WALLET)} and not attempt.said


# Statements and links.


@pytest.fixture(scope="module")
def waiting():
    """A change that retires `node3`, for which `node0` and `node1` have dealt. `node2` lies, and has not certified."""
    world = started(2, 4)
    world.liar = Liar(world, "node2")
    world.attempt = linked(world, world.node_edits("node0", node3=Exit.RETIRED), "node0", "node1")
    world.dealt = [said for _, said, _ in world.attempt.of_kind(Contributed)]
    world.ids = tuple(said.id for said in world.dealt)
    assert len(world.ids) == len(world.attempt.certificates()) == 2
    return world


def test_a_node_that_leaves_receives_nothing(waiting):
    assert not holds(waiting, "node3") and not stored(waiting, "node3", "share-certified")
    assert not any("no usable share" in notice.text for notice in waiting.seats["node3"].told)


def test_before_the_roster_link_only_valid_contributions_are_stored(waiting, monkeypatch):
    world, topic, dealings = waiting, waiting.attempt.proposal.id, waiting.roster_store("node0").dealings
    later = [
        said_by(world, "node2", Contributed(topic, b"x")),
        said_by(world, "node2", Certified(topic, world.ids, bytes(32), bytes(64))),
        said_by(world, "coord", DealersChosen(topic, world.ids[:1])),
    ]
    assert all(map(dealings.admits, later))
    monkeypatch.setattr(world.attempt, "is_linked", False)
    assert not any(map(dealings.admits, later))
    assert dealings.admits(said_by(world, "node2", world.liar.contribution(world.attempt)))


def test_a_statement_is_stored_once_and_only_under_its_own_kind_of_topic(waiting):
    world, attempt = waiting, waiting.attempt
    for said in (
        world.dealt[0],
        said_by(world, "node2", WalletCopy(attempt.proposal.id, b"", b"", (), 0, 0, 0)),
        said_by(world, "node2", Declined(attempt.target.id, "forgot")),
        said_by(world, "coord", DealersChosen(attempt.target.id, world.ids)),
    ):
        assert not world.roster_store("node0").dealings.admits(said)


def test_only_a_copy_can_prove_that_a_node_passed_on_a_false_wallet(waiting):
    target = waiting.attempt.target
    declined = said_by(waiting, "node1", Declined(target.id, "forgot"))
    false = said_by(waiting, "node2", WalletCopy(target.id, b"", b"", (), 0, 0, 0))
    assert [lie.liar for lie in false_copies((declined, false), target.origin)] == [waiting.key("node2")]


def test_a_holder_follows_no_choice_but_t_different_valid_contributions(waiting):
    world, topic, (one, two) = waiting, waiting.attempt.proposal.id, waiting.ids
    invalid = said_by(world, "node2", Contributed(topic, b"x"))
    for ids in ((one, two), (one,), (one, one), (one, invalid.id), (one, bytes(32))):
        choice = said_by(world, "coord", DealersChosen(topic, ids))
        chosen = with_said(world.attempt, *world.dealt, invalid, choice).chosen([world.key("coord")])
        assert chosen == (ids if ids == (one, two) else ())


def test_an_invalid_certificate_is_neither_followed_nor_counted(waiting):
    false = said_by(
        waiting, "node2", Certified(waiting.attempt.proposal.id, waiting.ids, bytes(32), bytes(64))
    )
    attempt = with_said(waiting.attempt, *waiting.dealt, false)
    assert not attempt.certificates() and not attempt.chosen([])


def test_a_true_accusation_by_a_holder_ends_the_attempt_even_if_other_dealers_are_chosen(
    waiting, monkeypatch
):
    world, attempt = waiting, waiting.attempt
    wrong = said_by(world, "node2", world.liar.wrong_share(attempt, "node1"))
    attempt = with_said(attempt, *attempt.said.values(), wrong)
    proof = world.seats["node1"].vault.accuse(0, attempt.proposal, attempt.contribution(wrong.id))
    body = Accused(attempt.proposal.id, wrong.id, proof)
    assert attempt.chosen([]) and attempt.admits(said_by(world, "node1", body))
    assert not attempt.admits(said_by(world, "node3", body))
    failed = with_said(attempt, *attempt.said.values(), said_by(world, "node1", body))
    assert not failed.chosen([])
    monkeypatch.setattr(world.roster_store("node0").dealings, "attempts", {attempt.proposal.id: failed})
    monkeypatch.setattr(world.node("node0").dealing.book, "_certified", set())
    assert not holds(world, "node0")


ALTERED_LINKS = {
    "parent": lambda link: replace(link, parent=bytes(32)),
    "number": lambda link: replace(link, number=link.number + 1),
    "key": lambda link: replace(link, proposal=replace(link.proposal, author=bytes(32))),
    "signatures": lambda link: replace(link, signatures=(NodeSignature(bytes(32), bytes(64)),)),
    "wallet": lambda link: replace(link, wallet=WalletProof(b"", b"", ())),
}


@pytest.mark.parametrize("field", ALTERED_LINKS)
def test_a_share_link_with_an_altered_unsigned_field_is_refused(waiting, field):
    chain, targets = waiting.shares("coord", waiting.wallet), waiting.roster_store("coord").history.targets
    link = waiting.liar.finished(waiting.attempt)
    assert chain.epoch_of(link, targets)
    with pytest.raises(RosterError, match="is invalid"):
        chain.epoch_of(ALTERED_LINKS[field](link), targets)


def test_a_share_link_for_a_change_that_has_no_roster_link_is_refused(waiting):
    proposal = dataclasses.replace(waiting.attempt.proposal, context=bytes(32))
    with pytest.raises(RosterError, match="unknown version or change"):
        waiting.roster_store("coord").history.verified(
            finished_by(waiting, waiting.attempt, proposal, waiting.node_names)
        )


def test_the_limit_on_a_nodes_statements_holds_for_each_kind(waiting):
    assert waiting.roster_store("node0").dealings.admits(
        said_by(waiting, "node0", Declined(waiting.attempt.proposal.id, "forgot"))
    )


@pytest.mark.parametrize("way", Exit)
def test_a_lost_or_stolen_holder_is_no_dealer(waiting, way):
    target = dataclasses.replace(waiting.attempt.target, exits={waiting.key("node3"): way})
    assert len(dataclasses.replace(waiting.attempt, target=target).dealers) == (3 if way >= Exit.LOST else 4)


def test_a_dealer_need_not_have_approved_the_changes_that_were_dealt_before(waiting):
    attempt = waiting.attempt
    later = dataclasses.replace(attempt.target, changes=attempt.target.changes | {b"later"})
    parent = dataclasses.replace(attempt.parent, target=attempt.target)
    assert dataclasses.replace(attempt, target=later, parent=parent).changes == {b"later"}
