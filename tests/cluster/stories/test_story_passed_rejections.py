"""An approver's rejection reaches the nodes that were off, restored or new, before they sign."""

import pytest
from btclib_wallet.psbt import Psbt
from worlds.company import DAY_MS
from worlds.evil import EvilCoordinator, admit
from worlds.losing import codes, lose
from worlds.nodes import NodeWorld
from worlds.refusing import OTHER, PEOPLE, READY, Office, draft
from worlds.rescuing import Rescue
from worlds.rescuing import lost as lost_world
from worlds.spends import RESCUE, STRANGER, sweep
from worlds.values import replace
from worlds.wire import honest

from cluster.coordinator.job import State
from cluster.protocol.messages.codec import (
    MessageSigner,
    header_of,
    seal_message,
    stored_message,
)
from cluster.protocol.messages.kinds import ApproverReply, Kind
from cluster.protocol.messages.people import PassedReply, PersonRelay, Rejections
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import AddressesUsed, ClockConfirmed, QuarantineEnded
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

HOUR_MS = 3_600_000
ASKS_TWO = "then: {ask: {people: {treasurer: 2}}}"
QUORUM = ("node1", "node2")


class Firm(Office):
    evil = None

    def __init__(self, policy=READY):
        self.world = NodeWorld(policy, people=PEOPLE)
        self.wallet = self.world.make_wallet()
        self.copies = {name: list(seat.disk) for name, seat in self.world.seats.items()}

    def stop(self, *names):
        for name in names:
            self.world.stop(name)

    def start(self, *names, is_restored=False):
        for name in names:
            if is_restored:
                self.world.seats[name].disk = list(self.copies[name])
            self.world.restart(name)
            if name in self.world.node_names:
                self.world.answer(name, ClockConfirmed())
        self.world.run(ms=8_000)

    def missed(self, *paid, **terms):
        """Have ann refuse a payment while a quorum is off."""
        self.stop(*QUORUM)
        return self.refused(*paid, **terms)

    def come_back(self, after_ms=DAY_MS):
        self.forget(after_ms)
        self.stop("node0")
        self.start(*QUORUM)

    def forget(self, after_ms=DAY_MS):
        """Withdraw the open requests, and wait until the coordinator no longer relays their replies."""
        world = self.world
        if ids := [job.request_id for job in world.coordinator.signing.jobs.open()]:
            step = world.client.close_requests(self.wallet.wallet_id, ids, world.now, world.entropy())
            world.perform("client", step)
        world.run(ms=1_000)
        self.later(after_ms)

    def needs_ann(self, *paid, coins="b"):
        view = self.pay(*paid, coins=coins)
        if self.approve(view, "bob", "tom"):
            return False
        assert self.approve(view, "ann")
        return True

    def sweep(self, script, note):
        world, psbt = self.world, sweep(self.wallet, script)
        request_id, step = world.client.request(self.wallet, psbt, note, world.now, world.entropy())
        world.perform("client", step)
        return world.client.signing[request_id]

    def kept(self, name):
        return [read(record).passed for record in self.world.seats[name].disk if record.kind == "kept-reply"]

    def replay(self, *replies):
        self.evil = self.evil or EvilCoordinator(self.world)
        for name in QUORUM:
            answers = self.evil.tell(name, Kind.REJECTIONS, Rejections((), (), (), replies))
            assert any(answer.header.kind is Kind.REJECTIONS for answer in answers)
        self.start("coord", is_restored=True)

    def resigned(self, signed, by, header=(), **body):
        message, identity = stored_message(signed), self.world.seats[by].identity
        new_header = replace(message.header, sender=identity.public, **dict(header))
        return seal_message(new_header, replace(message.body, **body), identity)

    def lose_kinds(self, *kinds):
        self.world.hook = lambda envelope: [] if envelope.kind in kinds else [envelope]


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
    firm.lose_kinds(Kind.REJECTIONS)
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
    firm.lose_kinds(Kind.REJECTIONS)
    firm.come_back()
    again = firm.sweep(STRANGER, note)
    assert not firm.approve(again, "bob", "tom")
    assert not firm.needs_ann((OTHER, 5_000), coins="c")
    firm.world.hook = honest
    firm.world.run(ms=10_000)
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
    firm.lose_kinds(lost, Kind.PERSON_RELAY, Kind.REJECTIONS)
    world.says("ann", first.subject.request_id, False)
    assert world.run(lambda: firm.kept("coord"))
    for still_lost in ((Kind.PERSON_RELAY, Kind.REJECTIONS), (Kind.PERSON_RELAY,)):
        firm.lose_kinds(*still_lost)
        world.run(ms=12_000)
    firm.world.hook = lambda sent: (
        [] if header_of(sent.letter).request_id == first.subject.request_id else [sent]
    )
    assert not firm.approve(twin, "tom")
    assert not any(record.kind == "signed" for seat in world.seats.values() for record in seat.disk)


def test_a_restored_coordinator_waits_once_for_what_a_node_offers_but_no_rescue_does():
    firm = Firm(READY + f'\nrescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n')
    world = firm.world
    views = firm.pay(), firm.sweep(RESCUE, "rescue")
    for view in views:
        firm.approve(view, "bob")

    def offer(turn):
        turn.send(Kind.REJECTIONS, world.key("coord"), Rejections((world.entropy()[:16],), (), (), ()))

    def offer_falsely():
        world.perform("node0", world.node("node0").visited(offer, world.now, world.entropy()))

    offer_falsely()
    for view in views:
        world.says("tom", view.subject.request_id, True)
    assert world.run(lambda: views[1].final, ms=1_000)
    assert not world.run(lambda: views[0].final, ms=5_000)
    offer_falsely()
    assert world.run(lambda: views[0].final, ms=7_000)


def test_neither_a_late_arrival_nor_a_replay_prolongs_it():
    firm = Firm()
    firm.missed()
    firm.come_back(6 * DAY_MS)
    firm.replay(*firm.kept("node0"))
    assert firm.needs_ann()
    firm.later(DAY_MS)
    firm.replay(*firm.kept("node0"))
    assert not firm.needs_ann(coins="c")
    assert (len(firm.kept("node1")), firm.kept("coord")) == (1, [])
    firm.later(6 * DAY_MS)  # it counts against her limits for a week from its arrival
    for _ in range(2):
        firm.world.snapshot("node1")
    assert all(record.kind != "kept-reply" for record, _ in firm.world.chain("node1").standing())


@pytest.mark.parametrize("knew", [False, True])
@pytest.mark.parametrize("is_twin", [False, True])
def test_taking_it_back_is_passed_on_and_no_replay_revives_it(knew, is_twin):
    firm = Firm()
    twin = firm.pay()
    first = firm.refused() if knew else firm.missed()
    firm.stop(*QUORUM)
    firm.approve(twin if is_twin else first, "ann")
    firm.come_back()
    rejection, _ = firm.kept("node1")
    firm.replay(rejection)
    assert not firm.needs_ann()


def test_no_replay_revives_it_after_her_suspension():
    firm = Firm()
    firm.missed()
    firm.lose_kinds(Kind.REJECTIONS)
    firm.come_back()
    firm.world.suspend("ann", *QUORUM)
    firm.world.hook = honest
    firm.replay(*firm.kept("node0"))
    assert not firm.needs_ann()


def restored_after_her_suspension(*nodes):
    firm = Firm()
    firm.refused()
    firm.forget()
    firm.lose_kinds(Kind.REJECTIONS)
    firm.world.suspend("ann", *nodes)
    firm.world.run(ms=1_000)
    firm.world.hook = honest
    firm.world.run(ms=8_000)
    firm.start("node2", is_restored=True)
    return firm


@pytest.mark.parametrize("nodes", [("node0",), ("node2",), ("node0", "node2"), ("node0", "node1")])
def test_it_is_passed_on_unless_that_node_or_a_quorum_of_others_has_suspended_her(nodes):
    firm = restored_after_her_suspension(*nodes)
    firm.start("node2")
    assert bool(firm.kept("node2")) == (nodes == ("node0",))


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


def test_a_restored_node_that_had_suspended_her_pays_until_she_rejects_again():
    firm = restored_after_her_suspension("node0", "node2")
    rely_on_the_restored_node(firm)
    assert not firm.needs_ann()
    firm.stop("node2")
    firm.refused(coins="c")
    firm.forget()
    firm.start("node2")
    assert not firm.approve(firm.pay(coins="d"), "bob", "tom")


def test_a_restored_node_that_had_suspended_her_gets_it_once_she_is_resumed():
    firm = restored_after_her_suspension("node0", "node2")
    world = firm.world
    world.vote(world.propose_members("node0", world.edits(resumed=["ann"])), "bob", "tom")
    assert not firm.kept("node2")
    world.wait(3 * DAY_MS)
    world.settle(20_000)
    assert firm.kept("node2")


@pytest.mark.parametrize("restarted", ["node0", "coord"])
def test_no_restart_revives_what_her_suspension_ended(restarted):
    firm = restored_after_her_suspension("node0", "node1")
    firm.world.hook = lambda sent: [] if (sent.sender, sent.kind) == ("node0", Kind.REJECTIONS) else [sent]
    firm.world.restart(restarted)
    firm.world.run(ms=6_000)
    firm.world.hook = honest
    firm.world.run(ms=12_000)
    kinds = set()
    firm.world.hook = lambda sent: kinds.add(sent.kind) or [sent]
    firm.world.run(ms=12_000)
    assert Kind.REJECTIONS not in kinds
    assert not firm.kept("node2")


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
    assert not firm.kept("shop")
    world.wait(3 * DAY_MS)
    world.settle(20_000)
    assert firm.kept("shop")
    firm.stop(*QUORUM)
    assert firm.needs_ann(coins="c")


def test_only_her_own_reply_to_that_very_request_is_taken():
    firm = Firm()
    firm.missed()
    firm.lose_kinds(Kind.REJECTIONS)
    firm.come_back()
    [true] = firm.kept("node0")
    request, reply, now_ms = true.request, true.reply, firm.world.now.wall_ms
    false_replies = (
        replace(reply, signature=bytes(64)),
        firm.resigned(reply, "client"),
        firm.resigned(reply, "ann", {"cluster_id": bytes(32)}),
        firm.resigned(reply, "ann", said_at_ms=now_ms + HOUR_MS),
        firm.resigned(reply, "ann", said_at_ms=now_ms - 7 * DAY_MS),
        firm.resigned(reply, "ann", yes=True),
    )
    false_requests = (
        replace(request, signature=bytes(64)),
        firm.resigned(request, "client", psbt=draft(firm.wallet, (OTHER, 5_000))),
        firm.resigned(request, "coord"),
    )
    firm.replay(
        *(PassedReply(request, false) for false in false_replies),
        *(PassedReply(false, reply) for false in false_requests),
    )
    assert not firm.kept("node1")
    firm.replay(PassedReply(firm.resigned(request, "client", leaf="other"), reply))
    firm.replay(PassedReply(request, firm.resigned(reply, "ann", yes=True)))  # not later than her rejection
    firm.replay(PassedReply(request, firm.resigned(reply, "bob", yes=True, said_at_ms=now_ms)))
    assert firm.needs_ann()
    assert not firm.needs_ann((OTHER, 5_000), coins="c")


def test_a_request_that_a_node_cannot_read_covers_every_payee_until_it_can():
    firm = Firm()
    world, wallet = firm.world, firm.wallet
    far = wallet.public.gap_limit + 1
    firm.stop(*QUORUM)
    used = AddressesUsed(wallet.wallet_id, 0, far)
    world.answer("node0", used)
    firm.wallet = world.coordinator.keygen.wallets[wallet.wallet_id] = wallet.with_used(0, far)
    coins, payments = [Coin(OutPoint(b"f" * 32, 0), 100_000, WalletPath(1, far))], [Payment(STRANGER, 5_000)]
    psbt = Psbt.parse(
        build_psbt(wallet.public, coins=coins, payments=payments, fee_sats=500, change=WalletPath(1, 0))
    )
    psbt.inputs[0].taproot_hd_key_paths = {}  # so that only a search finds the input
    firm.refused(psbt=bytes(psbt.serialize()))
    firm.come_back()
    other = firm.pay((OTHER, 5_000))
    assert not firm.approve(other, "bob", "tom")
    for name in QUORUM:
        world.answer(name, used)
    firm.later(600_000)
    assert other.final is not None
    assert firm.needs_ann()


def test_many_go_in_several_messages_and_one_too_many_covers_every_payee(monkeypatch):
    monkeypatch.setattr("cluster.protocol.machine.rejection_sync.MAX_PASSED_REPLIES", 2)
    monkeypatch.setattr("cluster.protocol.requests.precedents.MAX_REFUSALS", 2)
    firm = Firm()
    for coins in "wxyz":
        firm.missed(coins=coins)
    firm.come_back()
    assert len(firm.kept("coord")) == len(firm.kept("node1")) == 3
    assert firm.needs_ann((OTHER, 5_000))


def test_nothing_is_sent_once_all_have_it():
    firm, sent = Firm(), []
    firm.refused()
    firm.world.hook = lambda envelope: sent.append(envelope.kind) or [envelope]
    firm.world.run(ms=20_000)
    assert Kind.REJECTIONS not in sent and not codes(firm.world)


def test_a_node_has_not_caught_up_until_it_has_them():
    firm = Firm()
    firm.missed()
    firm.lose_kinds(Kind.REJECTIONS)
    firm.come_back()
    for is_caught_up in (False, True):
        firm.world.run(ms=20_000)
        assert firm.world.node("node1").catch_up.may_ripen(HOUR_MS) is is_caught_up
        firm.world.hook = honest


@pytest.mark.parametrize("replayed", [Kind.PERSON_RELAY, Kind.REJECTIONS])
def test_a_rejection_that_arrives_another_way_after_it_was_taken_back_binds_nothing(replayed):
    firm = Firm()
    first = firm.pay()
    firm.lose_kinds(Kind.PERSON_RELAY, Kind.REJECTIONS)
    for yes in (False, True):
        firm.approve(first, "ann", yes=yes)
    firm.lose_kinds(replayed)
    firm.world.run(ms=30_000)
    firm.stop("ann", "node0")
    rejection, _ = firm.kept("coord")
    body = (
        Rejections((), (), (), (rejection,)) if replayed is Kind.REJECTIONS else PersonRelay(rejection.reply)
    )
    ids = {"wallet_id": firm.wallet.wallet_id, "request_id": first.subject.request_id}
    EvilCoordinator(firm.world).tell("node1", replayed, body, **ids)
    tickets = firm.world.node("node1").signing.tickets
    assert tickets.whole[first.subject.request_id].live
    assert not tickets.precedents.refusals_of(first.subject)
    assert len(firm.kept("node1")) == 2


def test_a_rescue_waits_for_no_exchange():
    firm = Firm(READY + f'\nrescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n')
    firm.missed((RESCUE, 5_000))
    firm.lose_kinds(Kind.REJECTIONS)
    firm.come_back()
    assert firm.approve(firm.sweep(RESCUE, "rescue"), "bob", "tom")


def test_an_approver_whom_no_policy_asks_cannot_stall_a_rescue_without_the_coordinator():
    world, wallet = lost_world()
    rescue = Rescue(world, wallet, sweep(wallet, RESCUE))
    rescue.greet("node0", "node1")
    subject, now_ms = rescue.subject, world.now.wall_ms
    rejection = MessageSigner(world.seats["eve"].identity, world.roster.cluster_id, bytes(16)).send(
        Kind.PERSON_SAYS,
        rescue.public,
        ApproverReply(spend_id=subject.spend_id, yes=False, said_at_ms=now_ms),
        wallet_id=wallet.wallet_id,
        request_id=subject.request_id,
        expires_at_ms=now_ms + HOUR_MS,
    )
    sent = world.seats["eve"].identity.public, rejection.letter, rejection.signature
    admit(rescue.machine, sent[0])
    rescue.carry(rescue.machine.receive(*sent, world.now, world.entropy()))
    assert rescue.machine.rejections.store.by_topic
    for name in ("node0", "node1"):
        rescue.answer(name)
    rescue.greet("node0", "node1")
    assert rescue.state == State.FINAL
    assert not rescue.machine.rejections.has_backlog(world.node("node1").me)


@pytest.mark.parametrize(("requests", "stored"), [(1, 5), (9, 6)])
def test_backdated_rejections_count_against_her_limits(requests, stored, monkeypatch):
    monkeypatch.setattr("cluster.protocol.requests.precedents.MAX_REFUSALS", 2)
    firm = Firm()
    world = firm.world
    firm.missed(by="bob")
    [model] = firm.kept("node0")
    jobs = [world.coordinator.signing.jobs.whole[firm.pay(coins=c).subject.request_id] for c in "rstuvwxyz"]
    evil = EvilCoordinator(world)
    for count in range(9):
        job, at_ms = jobs[count % requests], world.now.wall_ms - 7 * DAY_MS + 500
        about = {"request_id": job.request_id}
        reply = firm.resigned(model.reply, "ann", about, spend_id=job.subject.spend_id, said_at_ms=at_ms)
        evil.tell("node0", Kind.REJECTIONS, Rejections((), (), (), (PassedReply(job.request, reply),)))
        world.advance(1_000)
        world.snapshot("node0")
    assert len(set(firm.kept("node0")) - {model}) == stored


def test_a_node_whose_clock_is_slow_confirms_it_only_once_it_has_stored_it():
    firm = Firm()
    firm.missed()
    [true], evil = firm.kept("node0"), EvilCoordinator(firm.world)
    early = firm.resigned(true.reply, "bob", said_at_ms=firm.world.now.wall_ms + 300_000)
    passed = PassedReply(true.request, early)
    for is_taken in (False, True):
        answers = evil.tell("node0", Kind.REJECTIONS, Rejections((), (), (), (passed,)))
        assert any(it.body.confirmed for it in answers if it.header.kind is Kind.REJECTIONS) is is_taken
        assert (passed in firm.kept("node0")) is is_taken
        firm.world.advance(120_000)


def test_nobody_waits_for_a_rejection_that_was_stored_under_a_fast_clock():
    firm = Firm()
    firm.missed()
    sync, node, now_ms = (
        firm.world.coordinator.rejections.sync,
        firm.world.key("node1"),
        firm.world.now.wall_ms,
    )
    assert sync.unconfirmed(node, now_ms)
    assert not sync.unconfirmed(node, now_ms - HOUR_MS)
