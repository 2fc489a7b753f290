"""A restored node pays nothing against its owner's hold, also after she has added another."""

from dataclasses import replace

import pytest
from worlds.holding import HoldingWorld
from worlds.message_proofs import request_proof
from worlds.noting import ACME, HOME, PHONE, SIGNER
from worlds.older_disks import put_back
from worlds.paying_members import Payers, policy
from worlds.seeded import datadir_in, recovered, seed_of
from worlds.spends import STRANGER
from worlds.suppliers import COMPANY, COOLDOWN_MS, DAY_MS, RULE, SupplierWorld

from assent._device.policies.policies import set_at_stopped_node
from assent.events import ignore
from cluster.admin.status.node_facts import heads_facts
from cluster.process.party import opened
from cluster.protocol.board.holds import standing, suspenders
from cluster.protocol.board.table import RULES
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.subject import request_number
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer, Freeze, GrantEnded, QuarantineEnded, Thaw
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

MISSED = ["policy", "policy-outdated"]


@pytest.fixture
def world():
    return HoldingWorld()


def freeze(world):
    world.answer(HOME, Freeze(NO_WALLET))


def thaw(world):
    world.answer(HOME, Thaw(NO_WALLET))


def is_frozen(world):
    return bool(world.home.judge.frozen(world.wallet.wallet_id))


def resume(world, member):
    world.propose_members(HOME, world.edits(resumed=[member]))
    world.wait(COOLDOWN_MS)


def stop_all(world):
    for name in (PHONE, SIGNER, "coord"):
        world.stop(name)


def start_all(world):
    for name in ("coord", PHONE, SIGNER):
        world.restart(name)
    world.settle(20_000)


DECISIONS = {
    "a lower limit": (lambda world: world.edit(), MISSED),
    "an edited policy": (
        lambda world: world.edit("fee_rate_up_to: 200sat/vB", "fee_rate_up_to: 1sat/vB"),
        MISSED,
    ),
    "a wallet's policy": (lambda world: world.edit(wallet_id=world.wallet.wallet_id), MISSED),
    "a freeze": (freeze, ["freeze"]),
    "a suspended client": (lambda world: world.suspend("client", HOME), ["suspension"]),
    "a suspended node": (lambda world: world.suspend(PHONE, HOME), ["suspension"]),
}


@pytest.mark.parametrize("source", ["disk", "sheet"])
@pytest.mark.parametrize("decision", DECISIONS)
def test_a_restored_node_keeps_its_owners_later_decision(world, tmp_path, decision, source):
    decide, shown = DECISIONS[decision]
    disk, sheet = world.copy(), world.sheet()
    decide(world)
    world.restore(disk) if source == "disk" else world.recover(sheet, tmp_path)
    world.restart(HOME)
    world.settle(12_000)
    assert not world.is_paid()
    assert world.shown() == shown


@pytest.mark.parametrize("source", ["disk", "sheet"])
def test_a_restored_node_that_has_missed_nothing_pays_unasked(world, tmp_path, source):
    world.edit(new="sent_up_to: 100_000sat")
    disk, sheet = world.copy(), world.sheet()
    freeze(world)
    world.suspend("client", HOME)
    thaw(world)
    resume(world, "client")
    world.restore(disk) if source == "disk" else world.recover(sheet, tmp_path)
    assert world.shown() == [] and world.is_paid()


def test_a_revoked_grant_stays_revoked(world):
    revoked, valid = world.grant(), world.grant()
    disk = world.copy()
    world.answer(HOME, GrantEnded(revoked))
    world.restore(disk)
    assert [active.grant.id for active in world.home.judge.grants.all] == [valid]
    assert world.shown() == ["revoked-grant"]
    world.wait(7 * DAY_MS)
    assert world.shown() == []


def test_a_new_hold_hides_no_lost_one(world):
    disk = world.copy()
    world.suspend("client", HOME)
    world.edit()
    world.settle(6_000)
    stop_all(world)
    put_back(world, HOME, disk)
    freeze(world)
    world.edit(new="sent_up_to: 150_000sat")
    thaw(world)
    start_all(world)
    assert sorted(world.shown()) == [*MISSED, "suspension"]
    assert world.key("client") in world.home.judge.suspensions.keys


def test_a_suspension_is_released_only_when_its_resumption_takes_effect(world):
    world.suspend("client", HOME)
    world.propose_members(HOME, world.edits(resumed=["client"]))
    world.wait(DAY_MS)
    assert suspenders(world.node(PHONE).board, world.key("client")) == {world.key(HOME)}
    world.wait(COOLDOWN_MS)
    assert suspenders(world.node(PHONE).board, world.key("client")) == set()


def test_an_old_resumption_does_not_end_a_later_suspension(world):
    world.suspend("client", HOME)
    world.propose_members(HOME, world.edits(resumed=["client"]))
    world.wait(COOLDOWN_MS - 3_600_000)
    disk = world.copy()
    world.wait(3_600_000)
    assert not world.home.judge.suspensions.keys
    world.suspend("client", HOME)
    world.restore(disk)
    world.wait(COOLDOWN_MS)
    assert world.key("client") in world.home.judge.suspensions.keys


def test_only_its_author_is_bound_by_a_hold_and_can_release_it(world):
    disk = world.copy()
    freeze(world)
    world.settle(6_000)
    [hold], phone = world.holds("freeze"), world.node(PHONE)

    def release(turn):
        phone.board.sign(turn, StatementKind.RELEASE, hold.subject, after=[hold.id])

    world.perform(PHONE, phone.visited(release, world.now, world.entropy()))
    world.restore(disk)
    assert is_frozen(world) and not world.node(PHONE).judge.frozen(world.wallet.wallet_id)


@pytest.mark.parametrize("repeats", [False, True])
@pytest.mark.parametrize("decision", ["a freeze", "a suspended client"])
def test_a_late_release_ends_a_restored_hold_unless_the_owner_has_repeated_it(world, decision, repeats):
    decide, disk = DECISIONS[decision][0], world.copy()
    decide(world)
    thaw(world) if decision == "a freeze" else resume(world, "client")
    world.settle(6_000)
    board = world.coordinator.board
    stop_all(world)
    put_back(world, HOME, disk)

    def deliver(kind):
        signed = [kept.signed for kept in board.of_kind(kind, world.key(HOME))]
        step = world.home.visited(
            lambda turn: world.home.board.take(signed, turn), world.now, world.entropy()
        )
        world.perform(HOME, step)
        return is_frozen(world) or bool(world.home.judge.suspensions.keys)

    assert deliver(StatementKind.HOLD)
    if repeats:
        decide(world)
    assert deliver(StatementKind.RELEASE) == repeats
    start_all(world)
    assert len(world.holds(DECISIONS[decision][1][0])) == 1 + repeats


# A policy that the node lacks.


@pytest.fixture
def outdated(world):
    disk = world.copy()
    world.lower = world.edit(new="sent_up_to: 100_000sat")
    world.restore(disk)
    return world


def test_the_owner_can_approve_each_payment_meanwhile(outdated):
    view = outdated.ask_to_pay()
    [question] = outdated.home.questions(outdated.now)
    assert view.final is None and "lacks a later policy" in " ".join(question.lines)
    outdated.answer(HOME, Answer(question.subject, True, request_number(question.subject)))
    assert outdated.run(lambda: view.final is not None, ms=3_000)


@pytest.mark.parametrize("text", ["lower", "solo"])
def test_setting_the_lost_policy_or_the_present_one_ends_the_asking_for_good(outdated, text):
    view = outdated.ask_to_pay()
    outdated.propose_policy(HOME, getattr(outdated, text))
    assert outdated.run(lambda: view.final is not None, ms=3_000)
    disk = outdated.copy()
    outdated.is_paid()
    outdated.restore(disk)
    assert outdated.shown() == [] and outdated.is_paid()


@pytest.mark.parametrize("is_running", [True, False])
def test_a_policy_that_was_set_before_the_hold_came_back_is_set_again(world, tmp_path, is_running):
    (file := tmp_path / "sheet.txt").write_text(world.sheet())
    world.edit()
    world.settle(12_000)
    recovered(tmp_path, "node", HOME, file)
    datadir = datadir_in(tmp_path)

    def set_while_stopped():
        set_at_stopped_node(datadir, Texts(world.solo), "", lambda _: seed_of(HOME), ignore)
        world.take_disk(HOME, datadir)
        world.settle(20_000)

    set_while_stopped()
    [missed] = heads_facts(world.home, world.now).restored
    assert "assent policy set" in missed.do
    if is_running:
        world.propose_policy(HOME, world.solo)
    else:
        world.stop(HOME)
        with opened(datadir) as party:
            party.append(world.seats[HOME].disk[party.store.height :])
        set_while_stopped()
    world.restart(HOME)
    world.settle(12_000)
    assert world.shown() == []
    assert len(standing(world.home.board, world.holds("policy"), HoldKind.POLICY)) == 1


def test_a_looser_policy_ends_the_asking_only_once_it_is_active(outdated):
    outdated.edit(new="sent_up_to: 300_000sat")
    outdated.restart(HOME)
    outdated.settle(12_000)
    assert outdated.shown() == MISSED
    outdated.wait(COOLDOWN_MS + 3_600_000)
    assert outdated.shown() == []


def test_a_looser_policy_that_waited_in_the_copy_does_not_end_the_asking(world):
    world.edit(new="sent_up_to: 300_000sat")
    disk = world.copy()
    world.edit()
    world.restore(disk)
    world.wait(COOLDOWN_MS)
    assert world.shown() == MISSED and not world.is_paid()


def test_the_default_policy_does_not_replace_a_wallets_own(world):
    disk, wallet_id = world.copy(), world.wallet.wallet_id
    world.edit(wallet_id=wallet_id)
    world.restore(disk)
    world.propose_policy(HOME, world.solo)
    [missed] = heads_facts(world.home, world.now).restored
    assert "--wallet vault" in missed.do and not world.is_paid()
    world.propose_policy(HOME, world.solo, wallet_id)
    assert world.shown() == [] and world.is_paid()


def test_the_cancellation_of_a_signed_payment_is_not_delayed(outdated):
    coin, public = Coin(OutPoint(outdated.entropy(), 0), 40_500, WalletPath(0, 0)), outdated.wallet.public

    def spend(script, fee_sats):
        psbt = build_psbt(
            public, coins=[coin], payments=[Payment(script, 40_500 - fee_sats)], fee_sats=fee_sats
        )
        view = outdated.request(outdated.wallet, psbt)
        outdated.run(lambda: view.final is not None, ms=3_000)
        return view

    paid = spend(STRANGER, 500)
    outdated.answer(HOME, Answer(paid.subject.request_id, True))
    assert outdated.run(lambda: paid.final is not None, ms=3_000)
    assert spend(public.script(WalletPath(1, 0)), 1_500).final is not None


def test_stricter_rules_for_proofs_are_not_lost():
    world = SupplierWorld(COMPANY.replace(RULE, f"proofs: {{people: {{treasurer: 1}}}}\n{RULE}"))
    disk = list(world.seats[HOME].disk)
    world.propose_policy(HOME, world.text().replace("{treasurer: 1}}\nchange", "{treasurer: 2}}\nchange"))
    world.settle(12_000)
    put_back(world, HOME, disk)
    world.settle(12_000)
    world.answer(HOME, QuarantineEnded())
    world.stop(SIGNER)
    request_id = request_proof(world, world.wallet).subject.request_id
    world.says("ann", request_id, True)
    world.settle()
    assert world.node(PHONE).ticket(request_id).judgement.approves
    assert world.node(HOME).ticket(request_id).judgement.asks_owner


def test_a_member_that_lacks_a_channel_wallets_later_rules_approves_no_invoice():
    world, other = Payers(), Payers()
    world.adopt(world.members[0], policy("{name: all, when: {pays_only: anyone}, then: ask}"))
    holds = [kept.signed for kept in world.members[0].node.board.of_kind(StatementKind.HOLD)]
    assert other.tags(other.order(), by=[0]) == {None}
    node, nodes = other.members[0].node, other.nodes
    nodes.perform(HOME, node.visited(lambda turn: node.board.take(holds, turn), nodes.now, nodes.entropy()))
    assert None not in other.tags(other.order(), by=[0])


# Policies that proposals amend, and the quota.


def add_payee(world):
    world.reply(world.propose_payee(HOME, ACME), PHONE)
    world.wait(COOLDOWN_MS)
    assert ACME in world.text(HOME)


@pytest.mark.parametrize("source", ["an earlier disk", "a later sheet"])
def test_a_proposed_payee_needs_no_hold_and_makes_no_restored_node_ask(world, tmp_path, source):
    disk, count = world.copy(), len(world.holds("policy"))
    add_payee(world)
    world.snapshot(HOME)
    world.restart(HOME)
    sheet = world.sheet()
    assert len(world.holds("policy")) == count
    world.restore(disk) if source == "an earlier disk" else world.recover(sheet, tmp_path)
    assert world.shown() == [] and world.is_paid()


def test_a_sheet_with_an_amended_policy_hides_no_later_one(world, tmp_path):
    add_payee(world)
    sheet = world.sheet()
    world.propose_policy(HOME, world.text(HOME).replace("sent_up_to: 200_000sat", "sent_up_to: 1_000sat"))
    world.recover(sheet, tmp_path)
    assert world.shown() == MISSED and not world.is_paid()


def test_a_full_quota_stops_no_decision_and_leaves_a_way_out(outdated, monkeypatch):
    monkeypatch.setitem(RULES, StatementKind.HOLD, replace(RULES[StatementKind.HOLD], quota=1))
    freeze(outdated)
    assert is_frozen(outdated) and "hold" in heads_facts(outdated.home, outdated.now).holds_trouble
    thaw(outdated)
    outdated.propose_policy(HOME, outdated.solo)
    outdated.restart(HOME)
    outdated.settle(12_000)
    assert outdated.shown() == [] and outdated.is_paid()
