"""A cancellation holds whichever machines were off, asleep or disconnected, and no coordinator stalls a change."""

import pytest
from msgspec.structs import replace
from worlds.absences import come_back, cut_off, drop, never_confirm
from worlds.changing import HEAD, OWNER_ALONE, WITH_NODES, WITH_PEOPLE, ChangingWorld, looser
from worlds.members import MemberWorld
from worlds.spends import payment
from worlds.suppliers import COMPANY, COOLDOWN_MS, DAY_MS, HOUR_MS, SupplierWorld

from cluster.admin.members.member_verbs import members_at
from cluster.admin.policy.policies import own_change
from cluster.coordinator.awaited import awaited
from cluster.protocol.board.payee_words import CATCHING_UP
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.messages.spending.signing import Report
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.peers.catch_up import PATIENCE_MS

LOOSER = COMPANY.replace("sent_up_to: 0.5btc", "sent_up_to: 2btc").partition("\ntests:")[0] + "\n"
DELAYED = HEAD.replace("then: approve", "then: {wait: {delay: 1h, cancel: [guard]}}")
ASKS_WITH_ROLE = HEAD.replace("then: approve", "then: ask") + "    quorum: {roles: [role2], or_after: 1h}\n"


def to_do(world):
    node = world.node("node0")
    return [act.do for act in own_change(node, world.pending(), node.judge.budget_time(world.now)).end.acts]


def nearly_added(world):
    payee = world.propose_payee("ann")
    world.reply(payee, "ben")
    world.wait(COOLDOWN_MS - 2 * HOUR_MS)
    return payee


# Payees.


@pytest.mark.parametrize(("off_hours", "is_cancelled"), [(3, True), (1, True), (3, False)])
def test_a_cancelled_payee_stays_out_at_nodes_that_were_off(off_hours, is_cancelled):
    world = SupplierWorld(t=3, n=5)
    payee, off = nearly_added(world), world.node_names[2:]
    for name in off:
        world.stop(name)
    world.reply(payee, "cara", yes=not is_cancelled)
    world.wait(off_hours * HOUR_MS)
    come_back(world, *off)
    world.wait(3 * HOUR_MS)
    assert world.listing() == (set() if is_cancelled else world.everyone)
    assert world.is_paid_unasked() != is_cancelled


def test_a_cancelled_payee_stays_out_at_a_node_that_ran_without_a_connection():
    world = SupplierWorld()
    payee = nearly_added(world)
    cut_off(world, "node2")
    world.reply(payee, "cara", yes=False)
    world.wait(3 * HOUR_MS)
    assert world.ends(payee, "node2") == {("pending", "cut-off")}
    drop(world, lambda envelope: envelope.kind is Kind.BOARD)
    world.settle(25_000)
    assert world.ends(payee, "node2") == {("pending", CATCHING_UP)}
    drop(world)
    world.settle(11_000)
    assert world.ends(payee) == {("cancelled", "none")}


def test_a_coordinator_that_was_off_too_first_hears_the_other_nodes():
    world = SupplierWorld()
    payee = world.propose_payee("node0")
    world.reply(payee, "ann", "ben")
    world.wait(COOLDOWN_MS - 2 * HOUR_MS)
    world.stop("coord")
    world.reply(payee, "node0", yes=False)
    world.wait(3 * HOUR_MS)
    cut_off(world, "node0")
    world.restart("coord")
    world.settle(4_900)
    drop(world)
    world.settle(25_000)
    assert world.ends(payee) == {("cancelled", "none")}


def test_the_first_coordinator_to_answer_does_not_decide():
    world = SupplierWorld(coordinators=("coord", "second"))
    payee = nearly_added(world)
    world.stop("node2")

    def misses_payees(envelope):
        return envelope.kind is Kind.BOARD and envelope.addressee == "second" and envelope.sender != "node2"

    drop(world, misses_payees)
    world.reply(payee, "cara", yes=False)
    world.wait(3 * HOUR_MS)
    drop(world, lambda sent: misses_payees(sent) or {sent.sender, sent.addressee} == {"coord", "node2"})
    world.restart("node2")
    world.settle(4_000)
    drop(world)
    world.settle(25_000)
    assert world.ends(payee) == {("cancelled", "none")}


def test_a_second_coordinator_that_is_off_stalls_nothing():
    world = SupplierWorld(coordinators=("coord", "second"))
    world.stop("second")
    world.add()
    assert world.listing() == world.everyone


# Policies.


@pytest.mark.parametrize(("after_ms", "restarts"), [(HOUR_MS, False), (60_000, True), (9 * DAY_MS, True)])
def test_a_treasurer_cancels_a_loosening_whose_node_is_off(after_ms, restarts):
    world = SupplierWorld(t=3, n=5)
    world.propose_policy("node0", LOOSER)
    world.settle()
    change_id = world.node("node0").policies.own.pending[NO_WALLET].terms.id
    for name in ("ann", "ben"):
        world.answer_change(name, change_id, True)
        world.settle()
    world.stop("node0")
    world.wait(after_ms)
    if restarts:
        world.snapshot("coord")
        world.restart("coord")
    world.look_up("cara")
    world.answer_change("cara", change_id, False)
    world.settle()
    world.stop("cara")
    if restarts:
        world.restart("coord")
    world.wait(COOLDOWN_MS)
    come_back(world, "node0")
    assert world.node("node0").policies.own.ended[change_id].code == "cancelled"
    assert "sent_up_to: 2btc" not in world.text("node0")


def test_a_cancellation_that_is_lost_on_its_way_is_waited_for():
    world = ChangingWorld(WITH_NODES)
    world.run(ms=25_000)
    change_id = world.loosen(policy=WITH_NODES).terms.id
    world.decide("node1", change_id, True)
    world.stop("node0")
    world.decide("node2", change_id, False)
    world.advance(3 * DAY_MS)
    drop(world, lambda envelope: envelope.kind is Kind.BOARD)
    come_back(world, "node0")
    assert to_do(world) == ["catch-up"]
    drop(world)
    world.run(ms=6_000)
    assert world.node("node0").policies.own.ended[change_id].code == "cancelled"


def test_a_cancellation_that_only_a_node_holds_reaches_the_coordinator_before_the_proposer_returns():
    world = ChangingWorld(WITH_NODES)
    world.run(ms=25_000)
    change_id = world.loosen(policy=WITH_NODES).terms.id
    world.decide("node1", change_id, True)
    world.stop("node0")
    world.stop("coord")
    world.decide("node2", change_id, False)
    world.wait(8 * DAY_MS)
    come_back(world, "coord")
    world.stop("node2")
    come_back(world, "node0")
    assert world.node("node0").policies.own.ended[change_id].code == "cancelled"


@pytest.mark.parametrize("off_ms", [60_000, 9 * DAY_MS])
def test_a_cancellation_reaches_a_coordinator_that_has_just_restarted(off_ms):
    world = ChangingWorld(WITH_NODES)
    world.run(ms=25_000)
    change_id = world.loosen(policy=WITH_NODES).terms.id
    world.decide("node1", change_id, True)
    world.stop("node0")
    world.wait(off_ms)
    world.restart("coord")
    world.decide("node2", change_id, False)
    world.run(ms=6_000)
    world.stop("node2")
    world.wait(3 * DAY_MS)
    come_back(world, "node0")
    assert world.node("node0").policies.own.ended[change_id].code == "cancelled"


def test_a_restored_node_learns_that_it_had_ended_its_change():
    world = ChangingWorld()
    change_id = world.loosen().terms.id
    copied = len(world.seats["node0"].disk)
    world.decide("node0", change_id, False)
    world.stop("node0")
    del world.seats["node0"].disk[copied:]
    come_back(world, "node0")
    world.wait(2 * DAY_MS)
    assert (world.limit(), world.node("node0").policies.own.pending) == ("50_000sat", {})


@pytest.mark.parametrize("cancels", [None, "ben", "cara"])
def test_a_restored_node_gets_the_consents_again_and_a_veto_still_holds(cancels):
    world = SupplierWorld()
    world.propose_policy("node0", LOOSER)
    world.settle()
    change_id = world.node("node0").policies.own.pending[NO_WALLET].terms.id
    copied = len(world.seats["node0"].disk)
    for name in ("ann", "ben"):
        world.answer_change(name, change_id, True)
        world.settle()
    world.stop("node0")
    del world.seats["node0"].disk[copied:]
    if cancels:
        world.answer_change(cancels, change_id, False)
        world.settle()
    world.wait(COOLDOWN_MS)
    come_back(world, "node0")
    world.wait(COOLDOWN_MS)
    assert not world.node("node0").policies.own.pending
    assert ("sent_up_to: 2btc" in world.text("node0")) == (cancels is None)


@pytest.mark.parametrize("is_forgotten", [True, False])
def test_a_veto_keeps_a_node_behind_only_while_it_has_the_change(is_forgotten):
    world = SupplierWorld()
    copied = len(world.seats["node0"].disk)
    world.propose_policy("node0", LOOSER)
    world.settle()
    [change] = world.node("node0").policies.own.pending.values()
    world.stop("node0")
    world.answer_change("cara", change.terms.id, False)
    world.settle()
    if is_forgotten:
        del world.seats["node0"].disk[copied:]
    else:
        drop(world, lambda envelope: envelope.kind is Kind.BOARD)
    come_back(world, "node0")
    assert world.node("node0").catch_up.may_ripen() == is_forgotten


@pytest.mark.parametrize("story", ["restarted", "restored", "never announced"])
def test_a_veto_holds_while_greetings_arrive_and_all_about_the_change_is_lost(story):
    world = ChangingWorld(WITH_NODES)
    world.run(ms=25_000)
    copied_coordinator = len(world.seats["coord"].disk)
    change_id = world.loosen(policy=WITH_NODES).terms.id
    world.decide("node1", change_id, True)
    copied = len(world.seats["node0"].disk)
    if story != "restored":
        world.stop("node0")
    if story == "never announced":
        world.stop("coord")
        del world.seats["coord"].disk[copied_coordinator:]
        come_back(world, "coord")
    world.decide("node2", change_id, False)
    if story == "restored":
        world.stop("node0")
        del world.seats["node0"].disk[copied:]
    world.advance(3 * DAY_MS)
    drop(world, lambda envelope: envelope.kind is Kind.BOARD)
    come_back(world, "node0")
    world.run(ms=15_000)
    assert world.limit() == "50_000sat"
    assert to_do(world) == ["catch-up"]
    drop(world)
    assert world.run(world.node("node0").catch_up.may_ripen, ms=11_000)
    assert world.node("node0").policies.own.ended[change_id].code == "cancelled"


def test_the_veto_of_a_forgotten_change_does_not_delay_a_node_with_another_change():
    world = ChangingWorld(WITH_NODES)
    world.run(ms=11_000)
    copied = len(world.seats["node0"].disk)
    change_id = world.loosen(policy=WITH_NODES).terms.id
    world.stop("node0")
    world.decide("node2", change_id, False)
    del world.seats["node0"].disk[copied:]
    come_back(world, "node0")
    world.loosen(policy=WITH_NODES)
    world.restart("node0")
    assert world.run(world.node("node0").catch_up.may_ripen, ms=1_000)


def test_a_change_that_ended_without_a_connection_is_not_listed_as_pending():
    world = ChangingWorld(WITH_PEOPLE)
    change_id = world.loosen(policy=WITH_PEOPLE).terms.id
    cut_off(world, "node0")
    world.decide("node0", change_id, False)
    world.run(ms=20_000)
    drop(world)
    world.run(ms=6_000)
    assert change_id not in awaited(world.coordinator, world.now)


def test_without_a_coordinator_the_cooldown_runs_once_more_across_restarts():
    world = ChangingWorld()
    world.loosen()
    world.wait(23 * HOUR_MS)
    world.stop("coord")
    for _ in range(2):
        world.wait(10 * HOUR_MS)
        assert to_do(world) == ["connect-or-run"]
        world.snapshot("node0")
        world.restart("node0")
    world.wait(5 * HOUR_MS)
    assert world.limit() == "60_000sat"


def test_an_earlier_time_without_a_coordinator_does_not_count_again():
    world = ChangingWorld()
    world.stop("coord")
    world.wait(2 * DAY_MS)
    come_back(world, "coord")
    world.loosen()
    world.wait(23 * HOUR_MS)
    world.stop("coord")
    world.restart("node0")
    world.wait(3 * HOUR_MS)
    assert to_do(world) == ["connect-or-run"]


def test_a_coordinator_that_never_confirms_delays_a_change_only_so_long():
    world = ChangingWorld()
    world.propose_policy("node0", looser(OWNER_ALONE))
    world.stop("node1")
    world.stop("node2")
    never_confirm(world)
    world.advance(2 * DAY_MS)
    world.run(ms=PATIENCE_MS - 5_000)
    assert to_do(world) == ["catch-up"]
    world.run(ms=11_000)
    assert world.limit() == "60_000sat"


def test_short_runs_add_up_beside_a_coordinator_that_never_confirms():
    world, has_caught_up = ChangingWorld(), []
    world.stop("node1")
    world.stop("node2")
    never_confirm(world)
    for _ in range(11):
        world.snapshot("node0")
        world.restart("node0")
        world.run(ms=62_000)
        has_caught_up.append(world.node("node0").catch_up.may_ripen())
    assert has_caught_up == [False] * 9 + [True, False]


def test_a_node_that_was_cut_off_long_before_a_change_waits_one_whole_cooldown():
    world = ChangingWorld()
    world.stop("coord")
    world.wait(3 * DAY_MS)
    world.loosen()
    world.wait(23 * HOUR_MS)
    assert world.limit() == "50_000sat"
    world.wait(2 * HOUR_MS)
    assert world.limit() == "60_000sat"


@pytest.mark.parametrize("clock", ["asleep_ms", "wall_ms", "monotonic_ms"])
def test_an_answer_from_before_a_sleep_does_not_count(clock):
    world, held = ChangingWorld(), []
    world.run(ms=11_000)
    world.hook = lambda envelope: held.append(envelope) or [] if envelope.addressee == "node0" else [envelope]
    world.restart("node0")
    world.run(ms=100)
    world.now = replace(world.now, **{clock: getattr(world.now, clock) + 20_000})
    for envelope in tuple(held):
        world.deliver(envelope)
    assert not world.node("node0").catch_up.may_ripen()
    drop(world)
    assert world.run(world.node("node0").catch_up.may_ripen, ms=20_000)


# Payments.


@pytest.mark.parametrize(
    ("policy", "module"),
    [(DELAYED, "deciding"), (ASKS_WITH_ROLE, "role_waits")],
    ids=["delay", "role"],
)
def test_the_report_of_catching_up_does_not_depend_on_the_wording(policy, module, monkeypatch):
    monkeypatch.setattr(f"policy.judging.{module}.NOT_CAUGHT_UP", "it is behind")
    world = MemberWorld(policy, people={"bob": ("guard",)})
    wallet = world.make_wallet()
    world.stop("node2")
    view = world.request(wallet, payment(wallet), life_ms=DAY_MS)
    world.settle(11_000)
    ticket = world.node("node0").ticket(view.subject.request_id)
    assert not ticket.judgement.report.is_catching_up
    never_confirm(world)
    world.wait(2 * HOUR_MS)
    assert ticket.judgement.report.is_catching_up


@pytest.mark.parametrize("is_cancelled", [True, False])
def test_a_delay_does_not_end_at_a_node_that_lacks_a_cancellation(is_cancelled):
    world = MemberWorld(DELAYED, people={"bob": ("guard",)})
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet), life_ms=DAY_MS)
    world.settle()
    request_id = view.subject.request_id
    world.wait(HOUR_MS // 2)
    drop(world, lambda envelope: envelope.addressee in world.node_names)
    if is_cancelled:
        world.says("bob", request_id, False)
        world.settle()
    world.wait(HOUR_MS)
    judgement = world.node("node0").ticket(request_id).judgement
    assert (judgement.decision, judgement.report) == (Decision.WAIT, Report(is_catching_up=True))
    drop(world, lambda envelope: is_cancelled and envelope.kind is Kind.BOARD)
    world.settle(25_000)
    assert (view.final is None) == is_cancelled


def test_a_wait_for_a_role_does_not_end_before_the_node_has_caught_up():
    world = MemberWorld(HEAD + "    quorum: {roles: [role2], or_after: 1h}\n")
    wallet = world.make_wallet()
    world.stop("node2")
    view = world.request(wallet, payment(wallet), life_ms=DAY_MS)
    world.settle(11_000)
    never_confirm(world)
    world.wait(2 * HOUR_MS)
    assert view.final is None
    drop(world)
    assert world.run(lambda: view.final is not None, ms=11_000)


# Members.


def test_a_refusal_lengthens_the_delay_at_a_node_that_was_off():
    world = SupplierWorld()
    change = world.propose_members("node0", world.edits(world.newcomer("dora", "person", roles=("intern",))))
    world.vote(change, "node1", "node2", "ann", "ben")
    world.stop("node0")
    world.vote(change, "cara", yes=False)
    world.wait(3 * DAY_MS)
    drop(world, lambda envelope: envelope.kind is Kind.MEMBERS)
    come_back(world, "node0")
    node = world.node("node0")
    [shown] = members_at(node, node.judge, world.now).changes
    assert [act.do for act in shown.end.acts] == ["catch-up"]
    drop(world)
    world.settle(11_000)
    assert node.catch_up.may_ripen()
    assert not node.members.has_signed(change)


def test_a_withdrawal_holds_at_nodes_that_were_away_when_the_long_delay_ended():
    world = SupplierWorld()
    change = world.propose_members("node0", world.edits(world.newcomer("dora", "person", roles=("intern",))))
    world.vote(change, "node1", "node2")
    world.wait(13 * DAY_MS)
    drop(world, lambda envelope: envelope.addressee in {"node1", "node2"})
    world.vote(change, "node0", yes=False)
    world.wait(2 * DAY_MS)
    drop(world)
    world.settle(25_000)
    assert not any(world.node(name).members.has_signed(change) for name in world.node_names)


@pytest.mark.parametrize("hours_alone", [0, 3])
@pytest.mark.parametrize("copy", ["before the proposal", "after the approval"])
def test_a_restored_node_keeps_its_owners_refusal(copy, hours_alone):
    world = SupplierWorld()
    copies = {"before the proposal": len(world.seats["node1"].disk)}
    change = world.propose_members("node0", world.edits(world.newcomer("dora", "person", roles=("intern",))))
    world.vote(change, "node1", "node2", "ann", "ben")
    copies["after the approval"] = len(world.seats["node1"].disk)
    world.vote(change, "node1", yes=False)
    world.stop("node1")
    del world.seats["node1"].disk[copies[copy] :]
    cut_off(world, "node1")
    world.restart("node1")
    for _ in range(hours_alone):
        world.wait(HOUR_MS)
    drop(world)
    world.settle(11_000)
    world.wait(3 * DAY_MS)
    assert world.epochs() == {1}
    world.vote(change, "node1")
    world.settle(11_000)
    assert world.epochs() == {2}


def test_a_spare_that_was_on_lately_is_waited_for_after_a_restart():
    world = SupplierWorld(t=2, n=4)
    world.stop("node3")
    world.wait(4 * DAY_MS)
    world.snapshot("node1")
    come_back(world, "node1", "node2")
    dora = world.newcomer("dora", "person", roles=("treasurer", "board"), replaces="ben")
    change = world.propose_members("node0", world.edits(dora, spares=["node3"]))
    world.vote(change, "node1", "node2", "ann", "cara")
    world.wait(49 * HOUR_MS)

    def end_ms():
        node = world.node("node0")
        return members_at(node, node.judge, world.now).changes[0].end.until_ms

    promised_ms = end_ms()
    come_back(world, "node0")
    assert not any(world.node(name).members.has_signed(change) for name in world.node_names[:3])
    assert promised_ms - 60_000 <= end_ms() <= promised_ms + HOUR_MS
    world.wait(8 * DAY_MS + HOUR_MS)
    assert world.epochs() == {2}
