"""A withdrawn or refused request ends at every machine, and only its client or signed refusals can end it."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.absences import come_back, drop
from worlds.company import Company
from worlds.evil import EvilCoordinator, signed_by
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.twins import unlike
from worlds.wire import Envelope
from worlds.world import World

from cluster.devices.client import Client
from cluster.devices.client_views import SigningView
from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.activity import Activity, ActivityEntry
from cluster.protocol.messages.closing import REFUSED_BY_OTHERS, WITHDRAWN, CloseRelay, CloseRequest
from cluster.protocol.messages.codec import MessageSigner, seal_message, stored_message
from cluster.protocol.messages.kinds import Decision, Kind, SignedMessage
from cluster.protocol.messages.offline import BundleAsk, Outcome
from cluster.protocol.records.journal import ClosedRecord, ComplaintRecord
from cluster.protocol.records.table import read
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

    def signed_close(self, name: str = "client", request_id: bytes = b"") -> SignedMessage:
        world = self.world
        signer = MessageSigner(world.seats[name].identity, world.roster.cluster_id, b"another process.")
        return signer.send(
            Kind.CLOSE_REQUEST,
            world.seats["coord"].identity.public,
            CloseRequest(),
            wallet_id=self.wallet.wallet_id,
            request_id=request_id or self.id,
            expires_at_ms=world.now.wall_ms + 60_000,
        )

    def relay(self, close: SignedMessage | None, refusals: tuple[SignedMessage, ...] = ()) -> None:
        proof = CloseRelay(self.view.subject.client, close, refusals)
        EvilCoordinator(self.world).tell(
            "node2", Kind.CLOSE_RELAY, proof, wallet_id=self.wallet.wallet_id, request_id=self.id
        )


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


@pytest.mark.parametrize("other_requests", [0, 28])
def test_a_restored_node_stays_behind_until_it_confirms_a_withdrawal_again(other_requests: int) -> None:
    waiting = Waiting()
    world = waiting.world
    for number in range(other_requests):  # too many for a greeting to list
        world.request(waiting.wallet, payment(waiting.wallet, label=f"other {number}"))
    world.run(ms=5_000)
    assert len(world.node("node2").questions(world.now)) == other_requests + 1
    copied = len(world.seats["node2"].disk)
    waiting.close()
    world.stop("node2")
    del world.seats["node2"].disk[copied:]
    drop(world, lambda envelope: envelope.kind is Kind.CLOSE_RELAY)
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


def test_a_node_that_only_restarts_is_sent_no_withdrawal_again() -> None:
    waiting = Waiting()
    world = waiting.world
    waiting.close()
    world.request(waiting.wallet, payment(waiting.wallet, label="other"))
    world.run(ms=11_000)
    sent: list[Envelope] = []
    drop(world, sent.append)
    world.restart("node2")
    world.run(ms=1_000)
    assert world.node("node2").catch_up.may_ripen()
    assert Kind.CLOSE_RELAY not in {envelope.kind for envelope in sent}


def test_lost_messages_are_resent_until_they_are_confirmed_and_no_longer() -> None:
    waiting = Waiting()
    world, kinds, seen = waiting.world, {Kind.CLOSE_REQUEST, Kind.CLOSE_RELAY, Kind.CLOSE_RECEIPT}, []

    def lose_the_first(envelope: Envelope) -> list[Envelope]:
        if envelope.kind not in kinds:
            return [envelope]
        seen.append((envelope.kind, envelope.sender, envelope.addressee))
        return [envelope] if seen.count(seen[-1]) > 1 else []

    world.hook = lose_the_first
    waiting.close()
    world.run(ms=15_000)
    count = len(seen)
    world.run(ms=15_000)
    assert (waiting.asking(), len(seen)) == ([], count)
    assert [record.kind for record in world.seats["coord"].disk].count("closing") == 1


@pytest.mark.parametrize("coordinators", [("coord",), ("coord", "spare")])
def test_a_command_that_waits_ends_when_another_one_closes(coordinators: tuple[str, ...]) -> None:
    waiting = Waiting(coordinators=coordinators)
    send(waiting.world, waiting.signed_close())
    assert waiting.world.run(lambda: not waiting.view.open, ms=10_000)
    assert waiting.world.run(lambda: not waiting.asking(), ms=1_000)


def test_a_close_that_overtakes_its_request_still_ends_it() -> None:
    waiting = Waiting()
    world = waiting.world
    waiting.close()
    world.hook = lambda envelope: [] if envelope.kind is Kind.REQUEST else [envelope]
    late = world.request(waiting.wallet, payment(waiting.wallet, label="late"))
    send(world, waiting.signed_close(request_id=late.subject.request_id))
    world.run(ms=100)
    world.hook = lambda envelope: [envelope]
    assert world.run(lambda: not late.open)
    assert (late.codes, waiting.asking()) == ((WITHDRAWN,), [])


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
    assert complaints(waiting.world) == {"coord": ["close-stranger"]}


@pytest.mark.parametrize(("name", "request_id"), [("other", b""), ("coord", b""), ("client", b"\x01" * 32)])
def test_a_coordinator_cannot_close_it_with_another_message(name: str, request_id: bytes) -> None:
    waiting = Waiting()
    waiting.relay(waiting.signed_close(name, request_id))
    assert (len(waiting.asking()), complaints(waiting.world)) == (3, {"node2": ["close-stranger"]})


def test_a_coordinator_cannot_close_it_with_too_few_refusals() -> None:
    waiting = Waiting()
    world = waiting.world
    world.answer("node0", Answer(waiting.id, False))
    world.run(ms=500)
    refusal, question = (
        waiting.view.nodes[world.seats[n].identity.public].signed for n in ("node0", "node1")
    )
    waiting.relay(None, (refusal, refusal, question))
    assert (waiting.asking(), complaints(world)) == (["node1", "node2"], {"node2": ["close-unproven"]})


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
    evil.tell("node2", Kind.CLOSE_RELAY, CloseRelay(view.subject.client, None, refusals), **topic)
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


def test_a_flood_of_closes_reaches_a_node_slowly() -> None:
    waiting = Waiting()
    world, relays = waiting.world, []
    world.hook = lambda e: (
        [relays.append(e) or e] if (e.kind, e.addressee) == (Kind.CLOSE_RELAY, "node0") else [e]
    )
    ids = [bytes([1, number]) * 16 for number in range(100)]
    closing, step = world.client.send_closes(waiting.wallet.wallet_id, ids, world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=1_000)
    assert closing.is_acknowledged
    assert 0 < len(relays) <= 40
    assert "closing" not in [record.kind for record in world.seats["coord"].disk]
