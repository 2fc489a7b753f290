"""An approver's rejection reaches the nodes that were off, restored or new, before they sign."""

from unittest.mock import Mock

import pytest
from worlds.company import DAY_MS
from worlds.losing import codes, lose
from worlds.refusing import OTHER, PEOPLE, READY, draft
from worlds.rejecting import QUORUM, Firm, hand, rejection, release
from worlds.rescuing import Rescue
from worlds.rescuing import lost as lost_world
from worlds.spends import RESCUE, STRANGER, sweep
from worlds.values import replace
from worlds.wire import honest

from assent.cli import people
from cluster.admin.signing.answered import Answered
from cluster.coordinator.signing.job import State
from cluster.features.phone.device.approver.person_views import ApproverViews
from cluster.protocol.board.statements import statement_id
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import Kind
from cluster.signer.node.owner_commands import ClockConfirmed, QuarantineEnded
from taproot import WalletPath

HOUR_MS = 3_600_000
ASKS_TWO = "then: {ask: {people: {treasurer: 2}}}"


@pytest.mark.parametrize("coordinator", ["restarted", "restored", "wiped", "replaced"])
def test_nodes_that_were_off_do_not_pay_the_payee_without_her(coordinator):
    firm = Firm()
    world = firm.world
    firm.missed()
    firm.forget()
    for name in ("coord", "node0") * 2:
        world.snapshot(name)
    firm.start("node0")
    if coordinator == "restarted":
        firm.stop("node0")
    if coordinator == "wiped":
        lose(world)
    elif coordinator == "replaced":
        replace_the_coordinator(firm)
    else:
        firm.start("coord", is_restored=coordinator == "restored")
    firm.start(*QUORUM)
    firm.stop("node0")
    assert firm.needs_ann()
    assert not firm.needs_ann((OTHER, 5_000), coins="c")


def replace_the_coordinator(firm):
    world = firm.world
    firm.lose_kinds(Kind.BOARD)
    firm.start(*QUORUM)
    second = world.newcomer("second", "coordinator", replaces="coord")
    world.vote(world.propose_members("node0", world.edits(second)), "node1")
    world.settle(6_000)
    for name in ("client", *PEOPLE):
        world.carry("node0", name)
    assert world.epochs() == {2}
    firm.stop("coord")
    assert not firm.kept("node1")
    world.hook = honest
    world.admit("second", second)
    world.settle(12_000)


def test_restored_nodes_get_it_again_although_they_had_confirmed_it():
    firm = Firm()
    firm.refused()
    firm.forget()
    firm.stop("node0", *QUORUM)
    firm.start(*QUORUM, is_restored=True)
    assert firm.needs_ann()


def test_a_new_node_is_bound():
    firm = Firm()
    world = firm.world
    change_id = world.propose_members("node0", world.node_edits("node0", world.new_node("shop")))
    world.vote(change_id, *QUORUM, "bob", "tom")
    firm.refused()
    world.wait(3 * DAY_MS)
    world.admit_node("shop", READY)
    world.settle(20_000)
    firm.wallet = world.current(firm.wallet)
    again = firm.pay(coins="b")
    firm.approve(again, "bob", "tom")
    ticket = world.node("shop").ticket(again.subject.request_id)
    assert not ticket.judgement.approves
    firm.stop(*QUORUM)
    assert firm.approve(again, "ann")


@pytest.mark.parametrize("note", ["", "rescue"])
def test_a_node_gets_no_order_for_the_payee_until_it_has_confirmed_the_rejection(note):
    firm = Firm()
    firm.missed()
    firm.lose_kinds(Kind.BOARD)
    firm.come_back()
    again = firm.sweep(STRANGER, note)
    assert not firm.approve(again, "bob", "tom")
    firm.world.hook = honest
    firm.world.run(ms=10_000)
    assert not firm.needs_ann((OTHER, 5_000), coins="c")
    assert (again.final, firm.awaited(again)) == (None, {"ann"})


@pytest.mark.parametrize("is_own", [False, True])
@pytest.mark.parametrize("lost", [Kind.ORDER, Kind.NONCES])
def test_a_lost_rejection_stops_another_request_for_the_same_transaction(lost, is_own):
    firm = Firm(READY.replace("then: approve", ASKS_TWO))
    world = firm.world
    paid = (firm.wallet.public.script(WalletPath(0, 1)) if is_own else STRANGER, 5_000)
    first, twin = firm.pay(paid), firm.pay(paid)
    firm.approve(twin, "ann")
    firm.lose_kinds(lost)
    world.says("bob", twin.subject.request_id, True)
    world.run(ms=100)
    world.hook = lambda sent: (
        [] if sent.kind in (lost, Kind.BOARD) and "node" in sent.sender + sent.addressee else [sent]
    )
    world.says("ann", first.subject.request_id, False)
    assert world.run(lambda: world.coordinator.board.of_kind(StatementKind.REJECTION))
    firm.lose_kinds(Kind.BOARD)
    world.run(ms=12_000)
    world.hook = honest
    assert not firm.approve(twin, "tom")
    assert not any(record.kind == "signed" for seat in world.seats.values() for record in seat.disk)


def test_neither_a_late_arrival_nor_a_replay_prolongs_it():
    firm = Firm()
    firm.missed()
    firm.come_back(6 * DAY_MS)
    firm.replay(*firm.kept("node0"))
    assert firm.needs_ann()
    firm.later(DAY_MS)
    firm.replay(*firm.kept("node0"))
    assert not firm.needs_ann(coins="c")
    assert len(firm.kept("node1")) == 1


def test_a_fast_clock_does_not_end_it_early():
    firm = Firm()
    world = firm.world
    firm.refused()
    again = firm.pay(coins="b").subject
    fast = replace(world.now, wall_ms=world.now.wall_ms + 8 * DAY_MS)
    world.clock = lambda name: replace(world.now, wall_ms=fast.wall_ms) if name == "node0" else world.now
    world.answer("node0", ClockConfirmed())
    world.run(ms=8_000)
    assert world.node("node0").signing.tickets.precedents.refusals_of(again)[0].is_running


@pytest.mark.parametrize("knew", [False, True])
@pytest.mark.parametrize("is_twin", [False, True])
def test_taking_it_back_is_passed_on_and_no_replay_revives_it(knew, is_twin):
    firm = Firm()
    twin = firm.pay()
    first = firm.refused() if knew else firm.missed()
    firm.stop(*QUORUM)
    firm.approve(twin if is_twin else first, "ann")
    firm.come_back()
    firm.replay(*firm.kept("node0"))
    assert not firm.needs_ann()


def test_no_replay_revives_it_after_her_suspension():
    firm = Firm()
    firm.missed()
    firm.lose_kinds(Kind.BOARD)
    firm.come_back()
    firm.world.suspend("ann", *QUORUM)
    firm.world.hook = honest
    firm.replay(*firm.kept("node0"))
    assert not firm.needs_ann()


def restored_after_her_suspension(*nodes):
    firm = Firm()
    firm.refused()
    firm.forget()
    firm.lose_kinds(Kind.BOARD)
    firm.world.suspend("ann", *nodes)
    firm.world.run(ms=1_000)
    firm.world.hook = honest
    firm.world.run(ms=8_000)
    firm.start("node2", is_restored=True)
    return firm


@pytest.mark.parametrize("nodes", [("node0",), ("node2",), ("node0", "node2"), ("node0", "node1")])
def test_it_binds_unless_that_node_or_a_quorum_of_others_has_suspended_her(nodes):
    firm = restored_after_her_suspension(*nodes)
    firm.start("node2")
    node, subject = firm.world.node("node2"), firm.pay(coins="b").subject
    is_suspended = firm.world.key("ann") in node.judge.suspensions.keys
    assert (bool(node.signing.tickets.precedents.refusals_of(subject)) and not is_suspended) == (
        nodes == ("node0",)
    )


def rely_on_the_restored_node(firm):
    firm.world.answer("node2", QuarantineEnded())
    firm.world.run(ms=8_000)
    firm.stop("node1")


def test_one_nodes_report_ends_it_at_no_other_but_each_owner_can():
    firm = restored_after_her_suspension("node0")
    rely_on_the_restored_node(firm)
    again = firm.pay(coins="b")
    assert not firm.approve(again, "bob", "tom")
    firm.world.suspend("ann", "node2")
    assert firm.world.run(lambda: again.final)


def test_a_restored_node_that_had_suspended_her_pays_until_she_is_resumed():
    firm = restored_after_her_suspension("node0", "node2")
    world = firm.world
    rely_on_the_restored_node(firm)
    assert not firm.needs_ann()
    firm.start("node1")
    world.vote(world.propose_members("node0", world.edits(resumed=["ann"])), *QUORUM, "bob", "tom")
    world.wait(3 * DAY_MS)
    world.settle(20_000)
    assert not any(world.node(name).judge.suspensions.keys for name in ("node0", "node2"))
    firm.stop("node1")
    assert firm.needs_ann(coins="c")


def test_a_new_node_pays_without_her_while_she_is_suspended_and_not_once_she_is_resumed():
    firm = Firm()
    world = firm.world
    change_id = world.propose_members("node0", world.node_edits("node0", world.new_node("shop")))
    world.vote(change_id, *QUORUM, "bob", "tom")
    firm.refused()
    world.suspend("ann", "node0", "node1")
    world.wait(3 * DAY_MS)
    world.admit_node("shop", READY)
    world.settle(20_000)
    firm.wallet = world.current(firm.wallet)
    firm.stop(*QUORUM)
    assert not firm.needs_ann()
    firm.start(*QUORUM)
    world.vote(world.propose_members("node0", world.edits(resumed=["ann"])), *QUORUM, "shop", "bob", "tom")
    world.wait(3 * DAY_MS)
    world.settle(20_000)
    firm.stop(*QUORUM)
    assert firm.needs_ann(coins="c")


@pytest.mark.parametrize("is_first", [False, True])
def test_only_her_own_release_takes_it_back_also_if_that_arrives_first(is_first):
    firm = Firm()
    world, subject = firm.world, firm.pay().subject
    signed = rejection(world, "ann", subject)
    others = [release(world, name, subject, statement_id(signed)) for name in ("bob", "node0")]
    hers = release(world, "ann", subject, statement_id(signed))
    firm.replay(*others, *([hers] if is_first else []))
    firm.replay(signed)
    assert firm.needs_ann() is not is_first
    firm.replay(hers)
    assert not firm.needs_ann(coins="c")


def test_no_approval_beats_it_without_the_release():
    firm = Firm()
    firm.refused()
    firm.lose_kinds(Kind.BOARD)
    second = firm.pay()
    firm.approve(second, "ann")
    view = firm.world.person("ann").views[second.subject.request_id]
    assert view.receipts and not view.acknowledged_nodes()
    assert firm.pay().state == "refused"
    firm.world.hook = honest
    assert firm.world.run(lambda: len(view.acknowledged_nodes()) == 3, ms=60_000)
    assert firm.approve(firm.pay(), "bob")


def test_the_transaction_stays_refused_after_the_week_until_she_approves_it():
    firm = Firm()
    firm.refused()
    firm.later(100 * DAY_MS)
    for _ in range(2):
        firm.restart(archives=True)
    firm.start("ann", is_restored=True)
    again = firm.pay()
    assert again.state == "refused"
    firm.approve(again, "ann")
    assert firm.approve(firm.pay(), "bob")


def test_a_removed_approver_neither_rejects_nor_takes_back():
    firm = Firm()
    world, first = firm.world, firm.refused()
    world.vote(world.propose_members("node0", world.edits(removed=["ann"])), *QUORUM, "bob", "tom")
    world.wait(3 * DAY_MS)
    world.settle(20_000)
    other = firm.pay((OTHER, 5_000), coins="b")
    [signed] = firm.kept("node1")
    firm.replay(release(world, "ann", first.subject, statement_id(signed)))
    firm.replay(rejection(world, "ann", other.subject, [OTHER]))
    assert firm.approve(other, "bob", "tom")
    assert firm.pay().state == "refused"


def test_a_rejection_for_another_wallet_does_not_refuse_the_spend():
    firm = Firm()
    view = firm.pay()
    firm.replay(rejection(firm.world, "ann", view.subject, (), wallet_id=bytes([7]) * 32))
    assert firm.approve(view, "bob", "tom")


def test_a_node_needs_no_request_to_apply_it():
    firm = Firm()
    firm.stop("node2")
    first = firm.refused()
    firm.forget(8 * HOUR_MS)
    firm.start("node2")
    assert firm.kept("node2") and firm.world.node("node2").ticket(first.subject.request_id) is None
    assert first.subject.psbt not in firm.kept("node2")[0].data


def test_a_large_batch_takes_several_statements_and_one_release(monkeypatch):
    monkeypatch.setattr("cluster.devices.approver.person_requests.MAX_PAYEES", 1)
    firm = Firm()
    first = firm.refused(psbt=draft(firm.wallet, (STRANGER, 5_000), (OTHER, 5_000)))
    assert len(firm.kept("node1")) == 2
    assert firm.world.person("ann").views[first.subject.request_id].is_delivered
    assert firm.needs_ann() and firm.needs_ann((OTHER, 5_000), coins="c")
    firm.approve(first, "ann")
    assert not firm.needs_ann(coins="d") and not firm.needs_ann((OTHER, 5_000), coins="e")


def test_her_device_names_only_the_nodes_whose_receipts_it_has():
    firm = Firm()
    world, first = firm.world, firm.missed()
    view = world.person("ann").views[first.subject.request_id]
    assert (view.acknowledged_nodes(), view.is_delivered) == ((world.key("node0"),), False)
    assert set(view.unconfirmed_nodes()) == set(map(world.key, QUORUM))
    firm.start("node1")
    assert (view.unconfirmed_nodes(), view.is_delivered) == ((world.key("node2"),), True)


def test_a_rejection_of_a_signed_payment_is_not_called_delivered():
    firm = Firm()
    world, first = firm.world, firm.pay()
    firm.warnings(first, "ann")
    assert firm.approve(first, "bob", "tom")
    firm.approve(first, "ann", yes=False)
    assert not world.person("ann").views[first.subject.request_id].is_delivered


def test_the_client_and_other_approvers_see_who_refused():
    firm = Firm()
    first = firm.refused()
    firm.warnings(first, "bob")
    seen = firm.world.person("bob").views[first.subject.request_id]
    assert first.votes.replies() == seen.votes.replies() == {"ann": False}
    assert not firm.world.person("bob").board.of_kind(StatementKind.REJECTION)


def test_nothing_is_sent_once_all_have_it():
    firm, sent = Firm(), []
    firm.refused()
    firm.world.hook = lambda envelope: sent.append(envelope.kind) or [envelope]
    firm.world.run(ms=20_000)
    assert Kind.BOARD not in sent and not codes(firm.world)


def test_a_node_has_not_caught_up_until_it_has_them():
    firm = Firm()
    firm.missed()
    firm.lose_kinds(Kind.BOARD)
    firm.come_back()
    for is_caught_up in (False, True):
        firm.world.run(ms=20_000)
        assert firm.world.node("node1").catch_up.may_ripen(HOUR_MS) is is_caught_up
        firm.world.hook = honest


def test_a_rescue_waits_for_no_exchange():
    firm = Firm(READY + f'\nrescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n')
    firm.missed((RESCUE, 5_000))
    firm.lose_kinds(Kind.BOARD)
    firm.come_back()
    assert firm.approve(firm.sweep(RESCUE, "rescue"), "bob", "tom")


def test_an_approver_whom_no_policy_asks_cannot_stall_a_rescue_without_the_coordinator():
    world, wallet = lost_world()
    rescue = Rescue(world, wallet, sweep(wallet, RESCUE))
    rescue.greet("node0", "node1")
    signed = rejection(world, "eve", rescue.subject, [RESCUE])
    machine = rescue.machine
    rescue.carry(machine.visited(lambda turn: machine.board.take([signed], turn), world.now, world.entropy()))
    assert machine.board.of_kind(StatementKind.REJECTION)
    for name in ("node0", "node1"):
        rescue.answer(name)
    rescue.greet("node0", "node1")
    assert rescue.state == State.FINAL


def test_a_node_archives_the_ended_rejections_of_spends_that_nobody_requested(monkeypatch):
    monkeypatch.setattr("cluster.signer.node.requests.rejections.MAX_REFUSALS", 2)
    firm = Firm()
    world, first = firm.world, firm.refused()
    made_up = [replace(first.subject, spend_id=world.entropy()) for _ in range(5)]
    hand(world, "node0", *(rejection(world, "ann", subject) for subject in made_up))
    for days, left in ((6, 6), (2, 3), (90, 1)):
        firm.later(days * DAY_MS)
        firm.restart(archives=True)
        assert len(world.node("node0").signing.tickets.precedents.rejections.by_id) == left


def test_her_screens_name_the_nodes_that_have_not_confirmed_it():
    firm = Firm()
    world, first = firm.world, firm.missed()
    person, output = world.person("ann"), Mock()
    view = person.views[first.subject.request_id]
    page = ApproverViews(person, [], Answered(world.key("ann")), None, world.now.wall_ms).describe(view)
    assert (page["said"], page["kept_by"], page["unconfirmed"]) == (False, ["node0"], list(QUORUM))
    people._print_reply(output, Mock(view=view), world.roster, Mock(), approve=False)
    assert output.styled.call_args.args[0].endswith("kept by node0; not confirmed by node1, node2")
