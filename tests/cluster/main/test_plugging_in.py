# tier: quick
"""A feature plugs into a node or a coordinator without an edit to the core."""

import pytest
from msgspec import Struct, to_builtins
from worlds.codes import has_code
from worlds.spends import payment
from worlds.world import World

from assent.cli.status.status import _lines
from cluster.admin.control.request_fields import Millis
from cluster.admin.control.requests import GetCoordinatorStatus, GetStatus, Request, ThawWallet
from cluster.admin.control.status_replies import Alarm
from cluster.admin.control.verbs import Controlled, Proof, Verb, query
from cluster.admin.coordinator_handler import CoordinatorHandler
from cluster.admin.node_handler import NodeHandler, proof_of
from cluster.admin.sessions import Sessions
from cluster.coordinator.coordinator import _SERVICE_KINDS
from cluster.errors import AuthenticationError, UsageError
from cluster.main.coordinator_features import COORDINATOR_FEATURES
from cluster.main.node_features import NODE_FEATURES
from cluster.protocol.machine.parts import Feature, Part
from cluster.protocol.messages.kinds import KINDS, OPTIONAL_KINDS, Kind


class Armed(Struct, frozen=True):
    due_ms: int


class Arm(Request[Armed], frozen=True, tag="arm"):
    needs_proof = True
    after_ms: Millis


class Reminder(Part):
    def __init__(self):
        self.due_ms, self.rung_ms = None, []

    def tick(self, turn):
        if self.due_ms is not None and turn.now.monotonic_ms >= self.due_ms:
            self.due_ms = None
            self.rung_ms.append(turn.now.monotonic_ms)
        return self.due_ms


def reminders(proof):
    def verbs(machine):
        def arm(request, now, entropy):
            due_ms = machine.parts.find(Reminder).due_ms = now.monotonic_ms + request.after_ms
            return Armed(due_ms), machine.tick(now, entropy)

        return [Verb(Arm if proof is Proof.OWNER else "arm", proof, arm)]

    return Controlled(
        "reminders",
        lambda machine: Reminder(),
        verbs=verbs,
        status=lambda machine, now: {"reminders": machine.parts.find(Reminder).rung_ms},
        alarms=lambda machine, now: [
            Alarm("rung", "me", "look") for _ in machine.parts.find(Reminder).rung_ms
        ],
    )


def world_with(monkeypatch, *, node=(), coordinator=()):
    monkeypatch.setattr("worlds.world.NODE_FEATURES", (*NODE_FEATURES, *node))
    monkeypatch.setattr("worlds.world.COORDINATOR_FEATURES", (*COORDINATOR_FEATURES, *coordinator))
    return World()


def handler_of(world):
    node = world.node("node0")
    return NodeHandler(node, b"", node.judge, sessions=Sessions(node.me))


def test_a_feature_adds_a_verb_a_status_section_an_alarm_and_a_timer(monkeypatch):
    world = world_with(monkeypatch, node=[reminders(Proof.OWNER)])
    handler = handler_of(world)

    def send(request):
        reply, step = handler.handle(request, world.now, world.entropy())
        if step is not None:
            world.perform("node0", step)
        return to_builtins(reply)

    assert "features" not in send({"do": "status"})
    with pytest.raises(AuthenticationError):
        send(Arm(1_234).to_json())
    request = Arm(1_234).to_json() | {"challenge": send({"do": "challenge"})["challenge"]}
    due_ms = send(proof_of(request, world.seats["node0"].identity.sign))["due_ms"]
    world.run(ms=10_000)
    status = GetStatus.parse_reply(send({"do": "status"}))
    assert status.features == {"reminders": [due_ms]}
    assert f"  reminders: [{due_ms}]" in _lines(status)
    assert [alarm.code for alarm in status.heads.alarms] == ["rung"]


def test_a_feature_adds_a_status_section_and_a_timer_to_a_coordinator(monkeypatch):
    world = world_with(monkeypatch, coordinator=[reminders(Proof.NONE)])
    handler = CoordinatorHandler(world.coordinator, world.coordinator.me, b"")
    due_ms = world.coordinator.parts.find(Reminder).due_ms = world.now.monotonic_ms + 1_234
    world.run(ms=10_000)
    status = GetCoordinatorStatus.parse_reply(
        to_builtins(handler.handle({"do": "status"}, world.now, b"")[0])
    )
    assert status.features == {"reminders": [due_ms]}
    assert "arm" in handler.rows


def test_a_coordinator_takes_no_verb_whose_proof_it_cannot_check(monkeypatch):
    world = world_with(monkeypatch, coordinator=[reminders(Proof.OWNER)])
    with pytest.raises(ValueError, match="arm"):
        CoordinatorHandler(world.coordinator, world.coordinator.me, b"")


def test_parts_get_records_and_time_in_the_order_of_the_features_whenever_they_load(monkeypatch):
    calls = []

    class Logging(Part):
        def __init__(self, name):
            self.name = name

        def apply(self, entry, wallet_id):
            calls.append(("apply", self.name))

        def tick(self, turn):
            calls.append(("tick", self.name))

    late = Feature("late", lambda node: Logging("late"), lambda node, wallet_id: True)
    world = world_with(monkeypatch, node=[late, Feature("always", lambda node: Logging("always"))])
    assert "late" not in world.node("node0").parts.loaded
    wallet = world.make_wallet()
    calls.clear()
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None)
    world.run(ms=10_000)
    for method in ("apply", "tick"):
        names = [name for called, name in calls if called == method]
        assert names and names == ["late", "always"] * (len(names) // 2)


def test_two_owners_of_a_kind_or_a_verb_are_an_error(monkeypatch):
    with pytest.raises(ValueError, match="status"):
        handler_of(World()).add([query(GetStatus, print)])

    class Thief(Part):
        kinds = frozenset({Kind.ORDER})

    with pytest.raises(ValueError, match="ORDER"):
        world_with(monkeypatch, node=[Feature("thief", lambda node: Thief())])


def test_a_row_cannot_ask_for_less_proof_than_its_request_needs():
    handler = handler_of(World())
    del handler.rows["thaw"]
    with pytest.raises(ValueError, match="thaw"):
        handler.add([query(ThawWallet, print)])


def test_a_request_with_a_field_that_cannot_be_read_gets_no_row():
    class Plain(Request[Armed], frozen=True, tag="plain"):
        after_ms: int

    with pytest.raises(TypeError, match="after_ms"):
        handler_of(World()).add([query(Plain, print)])


def test_these_verbs_need_a_proof_and_are_refused_without_one():
    world = World()
    handler = handler_of(world)
    proofs = {name: row.proof for name, row in handler.rows.items() if row.proof is not Proof.NONE}
    owner = (
        "acknowledge-epoch "
        "approve-channels approve-host confirm-clock confirm-date end-quarantine force-close give-grant "
        "mark-moved propose-amounts propose-members propose-nodes propose-payee remove-payee "
        "set-policy set-shadow suspend-member thaw use-addresses"
    )
    assert proofs == {
        **dict.fromkeys(owner.split(), Proof.OWNER),
        "answer": Proof.APPROVAL,
        "answer-members": Proof.OWNER_FOR_YES,
        "wallet-call": Proof.RELAYED,
        "unlock": Proof.UNLOCKING,
        "client-line": Proof.TOKEN,
        "client-says": Proof.TOKEN,
    }
    for name in proofs.keys() - {"wallet-call"}:  # test_wallet_relay.py has that one
        for token in (
            ({}, {"token": "00" * 32}) if proofs[name] is not Proof.TOKEN else [{"token": "00" * 32}]
        ):
            with pytest.raises(AuthenticationError):
                handler.handle({"do": name, "id": "00" * 32, "yes": True, **token}, world.now, bytes(32))


def test_a_node_without_terminals_has_no_verbs_for_them():
    world = World()
    node = world.node("node0")
    with pytest.raises(UsageError, check=has_code("unknown-verb")):
        NodeHandler(node, b"", node.judge).handle({"do": "session-challenge"}, world.now, bytes(32))


def test_the_coordinator_has_a_handler_for_every_kind_of_the_core_that_others_send():
    sent = {kind for kind, row in KINDS.items() if set(row.senders) - {"coordinator"}}
    assert sent - OPTIONAL_KINDS <= {*World().coordinator.parts.receivers, *_SERVICE_KINDS}
