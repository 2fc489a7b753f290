"""A withdrawn or refused request ends at every machine, and only its client or signed refusals can end it."""

from __future__ import annotations

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.absences import come_back, drop
from worlds.company import Company
from worlds.evil import EvilCoordinator, signed_by
from worlds.members import MemberWorld
from worlds.nodes import OPEN
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.suppliers import DAY_MS
from worlds.twins import unlike
from worlds.world import World

from assent_migrations.record_kinds import Closing
from cluster.devices.client import Client
from cluster.devices.client_views import SigningView
from cluster.protocol.board.table import RULES
from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import encode, seal_message, stored_message
from cluster.protocol.messages.kinds import Decision, Kind, SignedMessage
from cluster.protocol.messages.spending.activity import Activity, ActivityEntry
from cluster.protocol.messages.spending.closing import REFUSED_BY_OTHERS, WITHDRAWN, CloseRelay, Refusal
from cluster.protocol.messages.spending.offline import BundleAsk, Outcome
from cluster.protocol.records.journal import ClosedRecord, ComplaintRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.precedents import KeptVerdictRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.precedents import refused_by
from cluster.signer.node.owner_commands import Answer, NothingToAnswer

ASKS = FRIENDS.replace("then: approve", "then: ask")


class TwoClients(PolicedWorld):
    clients = ("client", "other")


class Waiting:
    """A 2-of-3 cluster in which every node asks its owner about one request."""

    def __init__(self, **options) -> None:
        self.world = TwoClients(ASKS, **options)
        self.wallet = self.world.make_wallet()
        self.psbt = payment(self.wallet)
        self.view = self.world.request(self.wallet, self.psbt)
        self.id = self.view.subject.request_id
        self.world.run(ms=3_000)
        assert self.asking() == ["node0", "node1", "node2"]

    def asking(self) -> list[str]:
        world = self.world
        return [name for name in world.node_names if world.node(name).questions(world.now)]

    def close(self, name: str = "client") -> None:
        close(self.world, self.view, name)

    def sign(self, name: str, kind: StatementKind, subject: bytes, *body) -> None:
        """Put a statement on the board as a node or client, whatever its own state says."""
        world, machine = self.world, self.world.seats[name].machine
        turn = machine._turn(world.now, world.entropy())
        machine.board.sign(turn, kind, subject, *body, wallet_id=self.wallet.wallet_id)
        world.perform(name, machine._end(turn))
        world.run(ms=1_000)

    def refuse_as(self, name: str, **changes) -> None:
        subject = self.view.subject
        verdict = self.view.nodes[self.world.seats[name].identity.public].signed
        body = Refusal(replace(refused_by(subject), **changes), True, verdict)
        self.sign(name, StatementKind.NODE_REFUSAL, subject.spend_id, body)


def close(world: World, view: SigningView, name: str = "client") -> None:
    client = world.seats[name].machine
    assert isinstance(client, Client)
    wallet_id, request_id = view.subject.wallet.wallet_id, view.subject.request_id
    world.perform(name, client.close_requests(wallet_id, [request_id], world.now, world.entropy()))
    world.run(ms=1_000)


def send(world: World, message: SignedMessage, coordinator: str = "coord") -> None:
    world.send(
        "client", Outgoing(world.seats[coordinator].identity.public, message.letter, message.signature)
    )


def stored(world: World, name: str, kind: type) -> list[str]:
    return [entry.code for entry in map(read, world.seats[name].disk) if isinstance(entry, kind)]


def complaints(world: World) -> dict[str, list[str]]:
    return {name: codes for name in world.seats if (codes := stored(world, name, ComplaintRecord))}


def test_a_withdrawn_request_is_closed_everywhere_and_cannot_be_approved() -> None:
    waiting = Waiting()
    world = waiting.world
    waiting.close()
    assert waiting.asking() == []
    for name in ("client", "coord", *world.node_names):
        assert stored(world, name, ClosedRecord) == [WITHDRAWN]
    assert (waiting.view.state, waiting.view.codes) == ("closed", (WITHDRAWN,))
    with pytest.raises(NothingToAnswer):
        world.answer("node0", Answer(waiting.id, True))
    assert (complaints(world), unlike(world)) == ({}, "")


def test_a_withdrawn_request_is_in_no_bundle_and_ends_for_an_approver() -> None:
    waiting = Waiting(people={"ann": ("treasurer",)})
    world, ann = waiting.world, waiting.world.person("ann")
    world.perform("ann", ann.look(None, world.now, world.entropy()))
    assert world.run(lambda: waiting.id in ann.views)
    waiting.close()
    world.perform("ann", ann.look(None, world.now, world.entropy()))
    ask = BundleAsk((world.seats["node2"].identity.public,), waiting.id.hex())
    world.perform("client", world.client.carry(ask, world.now, world.entropy()))
    world.run(ms=1_000)
    assert ann.views[waiting.id].state == "closed"
    assert (world.client.courier.told.outcome, world.client.courier.told.open) == (Outcome.UNKNOWN, ())


@pytest.mark.parametrize("archived", [False, True])
def test_neither_a_resend_nor_a_restart_reopens_it(archived: bool) -> None:
    waiting = Waiting()
    world = waiting.world
    waiting.close()
    for name in ("coord", *world.node_names):
        world.restart(name)
        if archived:
            world.snapshot(name, -(10**9))
            world.restart(name)
    send(world, waiting.view.request)
    world.run(ms=15_000)
    assert world.coordinator.signing.jobs.open() == []
    (answer,) = EvilCoordinator(world).propose("node0", waiting.view.request)
    assert (answer.body.decision, answer.body.codes) == (Decision.REFUSE, (WITHDRAWN,))
    assert (waiting.asking(), complaints(world)) == ([], {})


def test_a_node_that_was_offline_learns_it_from_a_restarted_coordinator() -> None:
    waiting = Waiting()
    world = waiting.world
    world.stop("node2")
    waiting.close()
    world.run(ms=60_000)
    world.snapshot("coord")
    world.restart("coord")
    world.restart("node2")
    assert waiting.asking() == ["node2"]
    world.run(ms=2_000)
    assert waiting.asking() == []


def test_a_restored_node_stays_behind_until_it_confirms_a_withdrawal_again() -> None:
    waiting = Waiting()
    world = waiting.world
    copied = len(world.seats["node2"].disk)
    waiting.close()
    world.stop("node2")
    del world.seats["node2"].disk[copied:]
    drop(world, lambda envelope: envelope.kind is Kind.BOARD)
    come_back(world, "node2")
    assert not world.node("node2").catch_up.may_ripen()
    drop(world)
    assert world.run(world.node("node2").catch_up.may_ripen, ms=6_000)
    assert stored(world, "node2", ClosedRecord) == [WITHDRAWN]


def test_a_restored_node_learns_again_that_the_others_refused() -> None:
    waiting = Waiting()
    world = waiting.world
    copied = len(world.seats["node2"].disk)
    for name in ("node0", "node1"):
        world.answer(name, Answer(waiting.id, False))
    world.run(ms=3_000)
    world.stop("node2")
    del world.seats["node2"].disk[copied:]
    come_back(world, "node2")
    assert stored(world, "node2", ClosedRecord) == [REFUSED_BY_OTHERS]


def test_a_withdrawal_outlasts_lost_messages_and_a_repeat_signs_no_second_one() -> None:
    waiting = Waiting()
    world = waiting.world
    drop(world, lambda envelope: envelope.kind is Kind.BOARD)
    waiting.close()
    waiting.close()
    drop(world)
    assert world.run(lambda: not waiting.asking(), ms=15_000)
    assert len(world.coordinator.board.of_kind(StatementKind.WITHDRAWAL)) == 1


@pytest.mark.parametrize("coordinators", [("coord",), ("coord", "spare")])
def test_a_command_that_waits_ends_when_another_one_closes(coordinators: tuple[str, ...]) -> None:
    waiting = Waiting(coordinators=coordinators)
    waiting.sign("client", StatementKind.WITHDRAWAL, waiting.id)
    assert waiting.world.run(lambda: not waiting.view.open, ms=10_000)
    assert waiting.world.run(lambda: not waiting.asking(), ms=1_000)


def test_a_close_that_overtakes_its_request_still_ends_it() -> None:
    waiting = Waiting()
    world = waiting.world
    waiting.close()
    world.hook = lambda envelope: [] if envelope.kind is Kind.REQUEST else [envelope]
    late = world.request(waiting.wallet, payment(waiting.wallet, label="late"))
    waiting.sign("client", StatementKind.WITHDRAWAL, late.subject.request_id)
    world.hook = lambda envelope: [envelope]
    assert world.run(lambda: not late.open)
    assert (late.codes, waiting.asking()) == ((WITHDRAWN,), [])
    (answer,) = EvilCoordinator(world).propose("node0", late.request)
    assert (answer.body.decision, answer.body.codes, waiting.asking()) == (Decision.REFUSE, (WITHDRAWN,), [])


def test_a_coordinator_that_never_saw_the_request_passes_the_close_on() -> None:
    waiting = Waiting(coordinators=("coord", "spare"))
    waiting.world.stop("coord")
    waiting.close()
    assert waiting.asking() == []


def test_another_client_cannot_close_it() -> None:
    waiting = Waiting(coordinators=("coord", "spare"))
    waiting.close("other")
    assert len(waiting.asking()) == 3
    assert len(waiting.world.coordinator.signing.jobs.open()) == 1


def test_a_coordinator_cannot_close_it_with_another_message() -> None:
    waiting = Waiting()
    waiting.sign("client", StatementKind.WITHDRAWAL, b"\x01" * 32)
    for name in ("coord", "node0"):
        waiting.sign(name, StatementKind.WITHDRAWAL, waiting.id)
    assert len(waiting.asking()) == 3


def test_a_coordinator_cannot_close_it_with_too_few_refusals() -> None:
    waiting = Waiting()
    waiting.world.answer("node0", Answer(waiting.id, False))
    waiting.refuse_as("node0")
    waiting.refuse_as("node1", request_id=b"\x01" * 32)
    waiting.refuse_as("node1", spend_id=b"\x01" * 32)
    assert waiting.asking() == ["node1", "node2"]
    assert len(waiting.world.coordinator.signing.jobs.open()) == 1


def test_a_refusal_that_was_taken_back_closes_nothing_at_a_node_that_was_off() -> None:
    waiting = Waiting()
    world = waiting.world
    world.stop("node2")
    for name, yes in (("node0", False), ("node0", True), ("node1", False)):
        world.answer(name, Answer(waiting.id, yes))
        world.run(ms=1_000)
    world.restart("coord")
    come_back(world, "node2")
    world.answer("node2", Answer(waiting.id, True))
    assert world.run(lambda: waiting.view.final is not None)


def test_refusals_that_overtake_their_request_close_it() -> None:
    waiting = Waiting()
    world = waiting.world
    drop(world, lambda envelope: (envelope.kind, envelope.addressee) == (Kind.PROPOSE, "node2"))
    late = world.request(waiting.wallet, payment(waiting.wallet, label="late"))
    world.run(ms=3_000)
    for name in ("node0", "node1"):
        world.answer(name, Answer(late.subject.request_id, False))
    world.run(ms=1_000)
    drop(world)
    (answer,) = EvilCoordinator(world).propose("node2", late.request)
    assert answer.body.codes == (REFUSED_BY_OTHERS,)


@pytest.mark.parametrize("had_request", [True, False])
def test_a_restored_node_gets_back_its_owners_refusal(had_request: bool) -> None:
    waiting = Waiting()
    world = waiting.world
    copied = len(world.seats["node0"].disk)
    view = (
        waiting.view if had_request else world.request(waiting.wallet, payment(waiting.wallet, label="late"))
    )
    world.run(ms=3_000)
    world.answer("node0", Answer(view.subject.request_id, False))
    world.run(ms=1_000)
    world.stop("node0")
    del world.seats["node0"].disk[copied:]
    come_back(world, "node0")
    assert not world.node("node0").signing.tickets.answers[view.subject.spend_id].word.yes


def test_a_flood_of_refused_requests_leaves_room_for_the_owners_refusal(monkeypatch) -> None:
    for kind in (StatementKind.REFUSAL, StatementKind.NODE_REFUSAL):
        monkeypatch.setitem(RULES, kind, dataclasses.replace(RULES[kind], quota=2))
    waiting = Waiting()
    world = waiting.world
    world.answer("node0", Answer(waiting.id, False))
    for number in range(4):
        world.request(waiting.wallet, waiting.psbt, f"again {number}")
    others = [world.request(waiting.wallet, payment(waiting.wallet, label=label)) for label in "ab"]
    world.run(ms=3_000)
    for view in others:
        world.answer("node0", Answer(view.subject.request_id, False))
    world.run(ms=1_000)
    board = world.node("node2").board
    assert len(board.of_kind(StatementKind.NODE_REFUSAL)) == 2
    owners = [kept.subject for kept in board.of_kind(StatementKind.REFUSAL)]
    assert owners == [waiting.view.subject.spend_id, others[0].subject.spend_id]
    assert [notice.code for notice in world.seats["node0"].told] == ["refusal-unsent"]


def test_a_client_with_a_full_quota_is_told_why(monkeypatch) -> None:
    kind = StatementKind.WITHDRAWAL
    monkeypatch.setitem(RULES, kind, dataclasses.replace(RULES[kind], quota=1))
    waiting = Waiting()
    world = waiting.world
    ids = [waiting.id, b"\x01" * 32]
    withdrawals, step = world.client.send_closes(waiting.wallet.wallet_id, ids, world.now, world.entropy())
    world.perform("client", step)
    assert world.run(lambda: not waiting.asking(), ms=1_000)
    assert withdrawals.trouble and not withdrawals.is_acknowledged


def test_refusals_of_another_request_under_its_id_close_nothing_and_are_not_shown() -> None:
    world = TwoClients(ASKS)
    wallet, evil = world.make_wallet(), EvilCoordinator(world)
    view = world.request(wallet, payment(wallet))
    real, request_id = stored_message(view.request), view.subject.request_id
    thief = world.seats["other"].identity
    copy = seal_message(replace(real.header, sender=thief.public), real.body, thief)
    refusals = tuple(evil.propose(name, copy)[0].signed for name in ("node0", "node1"))
    evil.propose("node2", view.request)
    topic = {"wallet_id": wallet.wallet_id, "request_id": request_id}
    entry = ActivityEntry(request_id, None, refusals, (), None)
    evil.tell("node2", Kind.ACTIVITY, Activity((entry,), more=False), **topic)
    ticket = world.node("node2").ticket(request_id)
    assert (ticket.state, ticket.votes.verdicts(world.now.wall_ms), complaints(world)) == ("open", {}, {})


@pytest.mark.parametrize("ends_by", ["withdrawal", "expiry"])
def test_a_client_cannot_evade_a_rejection_by_replacing_its_request(ends_by: str) -> None:
    waiting = Waiting()
    world = waiting.world
    if ends_by == "expiry":
        world.advance(24 * 3_600_000 - 60_000)
    successor = world.request(waiting.wallet, waiting.psbt, "another note").subject.request_id
    world.run(ms=3_000)
    waiting.close() if ends_by == "withdrawal" else world.run(ms=70_000)
    with pytest.raises(NothingToAnswer):
        world.answer("node0", Answer(waiting.id, True))
    world.answer("node0", Answer(waiting.id, False))
    assert (world.node("node0").ticket(successor).state, unlike(world)) == ("refused", "")


@pytest.mark.parametrize("offline", [False, True])
def test_a_request_that_refusals_ended_leaves_the_other_nodes(offline: bool) -> None:
    waiting = Waiting()
    world = waiting.world
    if offline:
        world.stop("node2")
    for name in ("node0", "node1"):
        world.answer(name, Answer(waiting.id, False))
    world.run(ms=1_000)
    if offline:
        world.advance(3_600_000 - 60_000)  # the refusals have expired
        world.restart("coord")
        world.restart("node2")
        world.run(ms=2_000)
    assert (waiting.asking(), stored(world, "node2", ClosedRecord)) == ([], [REFUSED_BY_OTHERS])
    assert (complaints(world), unlike(world)) == ({}, "")


def test_a_new_request_for_the_same_transaction_is_asked_afresh_and_signed() -> None:
    waiting = Waiting()
    world = waiting.world
    world.answer("node0", Answer(waiting.id, True))
    waiting.close()
    again = world.request(waiting.wallet, waiting.psbt)
    world.run(ms=3_000)
    assert (len(waiting.asking()), unlike(world)) == (3, "")
    for name in ("node0", "node1"):
        world.answer(name, Answer(again.subject.request_id, True))
    assert world.run(lambda: again.final is not None)


def test_an_approvers_approval_ends_with_the_request() -> None:
    company = Company()
    company.says("ann")
    close(company.world, company.view)
    company.view = company.world.request(company.wallet, company.view.subject.psbt)
    company.says("bob")
    assert (company.signed(ms=3_000), unlike(company.world)) == (False, "")
    company.says("ann")
    assert company.signed()


def test_taking_back_a_rejection_counts_for_a_new_request_but_reopens_nothing() -> None:
    waiting = Waiting()
    world = waiting.world
    world.answer("node0", Answer(waiting.id, False))
    waiting.close()
    world.answer("node0", Answer(waiting.id, True))
    assert world.node("node0").signing.tickets.live() == []
    again = world.request(waiting.wallet, waiting.psbt)
    world.run(ms=3_000)
    assert again.nodes[world.seats["node0"].identity.public].verdict.decision is Decision.APPROVE


def test_a_partial_signature_stays_charged_and_a_late_one_completes_nothing() -> None:
    policy = FRIENDS.replace("velocity: unlimited", "velocity: [{window: 24h, sum: 100_000sat}]")
    world, late = PolicedWorld(policy), []
    wallet = world.make_wallet()
    world.hook = lambda e: late.append(e) or [] if e.kind is Kind.PARTIAL_SIGNATURES else [e]
    view = world.request(wallet, payment(wallet, script=STRANGER, amount_sats=30_000))
    assert world.run(lambda: len(late) == 2)
    close(world, view)
    world.hook = lambda envelope: [envelope]
    for envelope in late:
        signer = world.seats[envelope.sender]
        world.coordinator._verifier._last_sequence.pop(signer.identity.public)
        world.deliver(envelope)
    world.run(ms=20_000)
    assert "final" not in [record.kind for record in world.seats["coord"].disk]
    assert [len(signed_by(world, envelope.sender)) for envelope in late] == [1, 1]
    assert ([world.node(name).signing.tickets.live() for name in world.node_names], unlike(world)) == (
        [[]] * 3,
        "",
    )
    world.restart(late[0].sender)
    second = world.request(wallet, payment(wallet, script=STRANGER, amount_sats=30_000, label="second"))
    assert world.run(lambda: not second.open)
    assert second.state == "refused"


def test_a_coordinators_stored_verdict_still_counts_while_its_node_is_off() -> None:
    waiting = Waiting()
    world = waiting.world
    copied = len(world.seats["coord"].disk)
    drop(world, lambda envelope: envelope.kind is Kind.BOARD)
    world.answer("node0", Answer(waiting.id, False))
    world.run(ms=1_000)
    node = world.node("node0").me
    refusal = world.coordinator.signing.jobs.whole[waiting.id].verdicts[node][1]
    world.stop("node0")
    world.stop("coord")
    record = KeptVerdictRecord(world.now.wall_ms, refusal, None)
    world.seats["coord"].disk[copied:] = [note(record, waiting.wallet.wallet_id)]
    come_back(world, "coord")
    assert world.coordinator.signing.jobs.whole[waiting.id].verdicts[node][1] == refusal


@pytest.mark.parametrize("is_withdrawn", [True, False])
def test_a_coordinators_stored_closing_still_ends_its_request(is_withdrawn: bool) -> None:
    waiting = Waiting()
    world = waiting.world
    world.stop("coord")
    proof = CloseRelay(waiting.view.subject.client, waiting.view.request if is_withdrawn else None, ())
    content = encode(Closing(world.now.wall_ms, waiting.id, proof))
    world.seats["coord"].disk.append(Record("closing", waiting.wallet.wallet_id, content))
    world.restart("coord")
    ended = world.coordinator.signing.jobs.trace(waiting.id)
    assert (ended.withdrawn, ended.state) == (is_withdrawn, "closed" if is_withdrawn else "refused")


def test_a_clients_next_key_can_withdraw_the_requests_of_the_earlier_one() -> None:
    world = MemberWorld(OPEN.replace("then: approve", "then: ask"))
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet), life_ms=7 * DAY_MS)
    heir = world.newcomer("heir", "client", name="client", replaces="client")
    world.vote(world.propose_members("node0", world.edits(heir)), "node1", "node2")
    world.wait(DAY_MS)
    world.admit_client("heir", heir)
    world.settle()
    close(world, view)
    assert world.coordinator.signing.jobs.trace(view.subject.request_id).withdrawn


def test_a_withdrawal_reaches_a_coordinator_that_was_off_when_its_client_started() -> None:
    waiting = Waiting(coordinators=("coord", "spare"))
    world = waiting.world
    for name in ("spare", *world.node_names):
        world.stop(name)
    world.restart("client")
    waiting.close()
    world.restart("spare")
    assert world.run(lambda: world.seats["spare"].machine.board.of_kind(StatementKind.WITHDRAWAL), ms=5_000)
