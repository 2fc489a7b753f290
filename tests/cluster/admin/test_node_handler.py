"""The owner's requests to a running node: approving requires the seed, and no request can be replayed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import cast

import pytest
from msgspec import convert
from msgspec.json import decode
from msgspec.json import encode as encode_json
from worlds.codes import has_code
from worlds.spends import payment
from worlds.world import ScriptedJudge, TestIdentity, World

from assent._device.approving.approvals import with_fingerprint
from cluster.admin.control.pending import Matter
from cluster.admin.coordinator_handler import CoordinatorHandler
from cluster.admin.node_handler import NodeHandler, proof_of
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.roster.roster import digest, match_words


class Table:
    """One node of a world, with its handler and its owner."""

    def __init__(self, world: World, name: str) -> None:
        self.world, self.name = world, name
        self.handler = NodeHandler(world.node(name), encode(world.roster), world.watch.judges[name])
        self.owner = TestIdentity(name)

    def send(self, request: Mapping[str, object]) -> dict[str, object]:
        facts, step = self.handler.handle(request, self.world.now, self.world.entropy())
        if step is not None:
            self.world.perform(self.name, step)
        return cast("dict[str, object]", decode(encode_json(facts)))

    def challenge(self) -> str:
        return str(self.send({"do": "challenge"})["challenge"])

    def yes(self, subject: bytes, owner: TestIdentity | None = None) -> dict[str, object]:
        request = {"do": "answer", "id": subject.hex(), "yes": True, "challenge": self.challenge()}
        return self.send(proof_of(request, (owner or self.owner).sign))


def listed(facts: dict[str, object], key: str) -> list[dict[str, object]]:
    return cast("list[dict[str, object]]", facts[key])


@pytest.fixture
def world() -> World:
    return World()


def proposed(world: World) -> bytes:
    charter = world.charter()
    world.propose(charter)
    subject = digest(encode(charter))
    assert world.run(lambda: all(world.node(name).plan(subject) for name in world.node_names))
    return subject


def test_a_proposed_wallet_is_shown_with_its_exact_charter_and_approved(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    subject = proposed(world)
    table = Table(world, "node0")
    [entry] = listed(table.send({"do": "pending"}), "pending")
    assert entry["kind"] == "wallet"
    assert digest(bytes.fromhex(str(entry["charter"]))) == subject
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 8 * 1024 * 1024)
    words = match_words("charter", encode(world.charter()))
    assert with_fingerprint(convert(entry, Matter)).words == list(words), (
        "as whoever proposes it reads them out"
    )
    found = listed(table.send({"do": "find", "prefix": subject.hex()[:8]}), "found")
    assert [one["id"] for one in found] == [subject.hex()]
    assert table.send({"do": "find", "prefix": "00000000"}) == {"found": []}
    about = table.yes(subject)["about"]
    assert isinstance(about, dict)
    assert about["state"] == "agreed"


def test_a_yes_needs_the_owners_own_proof_over_this_very_request(world: World) -> None:
    subject = proposed(world)
    table = Table(world, "node0")
    with pytest.raises(AuthenticationError):
        table.yes(subject, TestIdentity("node1"))
    bare = {"do": "answer", "id": subject.hex(), "yes": True, "challenge": table.challenge()}
    for request in (
        {key: value for key, value in bare.items() if key != "challenge"},
        bare,
        {**bare, "challenge": table.challenge(), "proof": "00" * 64},
        {**bare, "challenge": table.challenge(), "proof": "not hex"},
        {**bare, "challenge": table.challenge(), "proof": 5},
        {
            **proof_of({**bare, "challenge": table.challenge(), "id": "11" * 32}, table.owner.sign),
            "id": subject.hex(),
        },
        {**proof_of({**bare, "challenge": table.challenge(), "yes": False}, table.owner.sign), "yes": True},
        proof_of({**bare, "challenge": "22" * 32}, table.owner.sign),
    ):
        with pytest.raises((AuthenticationError, UsageError)):
            table.send(request)
    plan = world.node("node0").plan(subject)
    assert plan is not None
    assert plan.stage == "proposed"


def test_a_proof_is_good_once_and_not_for_long(world: World) -> None:
    subject = proposed(world)
    table = Table(world, "node0")
    request = {"do": "answer", "id": subject.hex(), "yes": True, "challenge": table.challenge()}
    proven = proof_of(request, table.owner.sign)
    world.advance(121_000)
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "challenge-expired"):
        table.send(proven)
    fresh = proof_of({**request, "challenge": table.challenge()}, table.owner.sign)
    table.send(fresh)
    with pytest.raises(AuthenticationError):
        table.send(fresh)


def test_challenges_are_bounded(world: World) -> None:
    table = Table(world, "node0")
    first = table.challenge()
    for _ in range(40):
        table.challenge()
    request = proof_of({"do": "confirm-clock", "challenge": first}, table.owner.sign)
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "challenge-expired"):
        table.send(request)


def test_a_rejection_needs_no_proof(world: World) -> None:
    subject = proposed(world)
    about = Table(world, "node0").send({"do": "answer", "id": subject.hex(), "yes": False})["about"]
    assert isinstance(about, dict)
    assert about["state"] == "declined"


def test_senseless_requests_change_nothing(world: World) -> None:
    table = Table(world, "node0")
    for request in (
        {},
        {"do": None},
        {"do": ["status"]},
        {"do": "dance"},
        {"do": "answer", "id": "zz", "yes": False},
        {"do": "answer", "id": "00" * 32, "yes": False},
        {"do": "answer", "id": 7},
        {"do": "copy", "wallet_id": "00" * 32, "acknowledgement": "00"},
        {"do": "backup", "wallet": "none"},
        {"do": "find", "prefix": 5},
        {"do": "set-policy", "text": "x"},
        {"do": "confirm-clock"},
    ):
        with pytest.raises((UsageError, StateError, AuthenticationError)):
            table.send(request)


def test_the_copy_is_checked_and_the_backup_shown(world: World) -> None:
    wallet = world.make_wallet()
    table = Table(world, "node1")
    shown = table.send({"do": "backup", "wallet": ""})
    assert (shown["wallet"], shown["stage"]) == ("vault", "complete")
    copy = {
        "do": "copy",
        "wallet_id": wallet.wallet_id.hex(),
        "acknowledgement": wallet.acknowledgement.hex(),
    }
    assert table.send(copy)["stage"] == "complete"
    with pytest.raises(
        StateError, match="does not match this wallet", check=has_code("command-not-applicable")
    ):
        table.send({**copy, "acknowledgement": wallet.recovery_data.hex()})
    [one] = listed(table.send({"do": "wallets"}), "wallets")
    assert one["descriptor"] == wallet.public.descriptor()
    status = table.send({"do": "status"})
    assert status["role"] == "node"
    assert status["requests"] == {"open": 0, "may-be-signed": 0, "refused": 0, "closed": 0, "final": 0}


def test_no_descriptor_before_the_wallet_is_complete(world: World) -> None:
    world.stop("node2")
    charter = world.charter()
    world.propose(charter)
    world.run(ms=3_000)
    assert Table(world, "node0").send({"do": "wallets"}) == {"wallets": []}


def test_a_coordinator_shows_and_decides_nothing(world: World) -> None:
    world.make_wallet()
    handler = CoordinatorHandler(
        world.coordinator, world.seats["coord"].identity.public, encode(world.roster)
    )
    status, step = handler.handle({"do": "status"}, world.now, world.entropy())
    assert step is None
    assert [(one.name, one.reach) for one in status.nodes] == [(name, "online") for name in world.node_names]
    backup, _ = handler.handle({"do": "backup", "wallet": "vault"}, world.now, world.entropy())
    assert backup.stage == "complete"
    for request in ({"do": "answer"}, {"do": "set-policy"}, {"do": "challenge"}, {}):
        with pytest.raises(UsageError):
            handler.handle(request, world.now, world.entropy())


def test_each_handler_asks_for_the_name_of_one_of_several_wallets(world: World) -> None:
    """With only one wallet, no name is needed."""
    identity, exact = world.seats["coord"].identity.public, encode(world.roster)

    def told(name: str) -> set[str]:
        handlers = (Table(world, "node0").handler, CoordinatorHandler(world.coordinator, identity, exact))
        request = {"do": "backup", "wallet": name}
        return {handler.handle(request, world.now, world.entropy())[0].wallet for handler in handlers}

    world.make_wallet()
    assert told("") == {"vault"}
    world.make_wallet(1, "savings")
    assert told("savings") == {"savings"}
    for handler in (Table(world, "node0").handler, CoordinatorHandler(world.coordinator, identity, exact)):
        with pytest.raises(UsageError, match="vault, savings", check=has_code("ambiguous-wallet")):
            handler.handle({"do": "backup", "wallet": ""}, world.now, world.entropy())


def test_an_ended_request_still_shows_what_this_node_thought_of_it() -> None:
    def judge(name: str) -> ScriptedJudge:
        asks = name == "node2"
        return ScriptedJudge(name, lambda subject, said: Decision.ASK if asks else Decision.APPROVE)

    world = World(judges=judge)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None)
    world.run(ms=5_000)
    for restarted in (False, True):
        if restarted:
            for name in ("node0", "node2"):
                world.stop(name)
                world.restart(name)
        for name, decision in (("node0", "approve"), ("node2", "ask")):
            [entry] = listed(
                Table(world, name).send({"do": "find", "prefix": view.subject.request_id.hex()}), "found"
            )
            assert (entry["state"], entry["decision"]) == ("final", decision)
