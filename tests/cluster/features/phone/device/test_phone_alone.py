"""A phone without a network: its key, its storage and its error handling. tests/e2e covers the connection."""

from __future__ import annotations

import asyncio
import os

import pytest
from worlds.codes import has_code
from worlds.pairings import fresh_invitation, raises_code, seat, table
from worlds.phone_owner import READY, SocketWorld
from worlds.world import World

from cluster.errors import (
    AuthenticationError,
    ClusterError,
    StateError,
    StorageFault,
    UsageError,
    WrongPassphrase,
)
from cluster.features.phone.device import selfcheck
from cluster.features.phone.device.browser import BrowserPhone
from cluster.features.phone.device.device import device_of, unsealed
from cluster.features.phone.device.host import Journal
from cluster.features.phone.device.joining.pairing import progress_of
from cluster.features.phone.device.phone import Phone
from cluster.features.phone.device.running import Running
from cluster.protocol.machine.step import Outgoing, Step
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import CoordinatorEntry, Roster

SECRET, PASSKEY = b"f" * 32, b"the passkey's id"


def phone_of(world: SocketWorld) -> Phone:
    return Phone(world, world.records, world.things, READY)


def created(role: str = "node") -> tuple[SocketWorld, list[str]]:
    world = SocketWorld()
    words = asyncio.run(phone_of(world).create(SECRET, PASSKEY, "phone", role))["words"]
    return world, words


def test_the_seed_lies_sealed_and_opens_with_its_passkey_alone() -> None:
    world, words = created()
    phone = phone_of(world)
    assert phone.state()["stage"] == "joining"
    assert phone.state()["passkey"] == PASSKEY
    device = device_of(phone.journal)
    seed = unsealed(device, SECRET)
    assert list(seed.words()) == words
    assert not any(seed.expose() in thing for thing in world.things.values())
    with pytest.raises(WrongPassphrase):
        unsealed(device, b"g" * 32)
    with pytest.raises(WrongPassphrase):
        unsealed(device, b"")
    with raises_code(StateError, "key-exists"):
        asyncio.run(phone.create(SECRET, PASSKEY, "phone", "node"))


def test_a_key_stays_in_use_once_its_owner_has_approved_a_pairing(monkeypatch) -> None:
    invitations = [fresh_invitation(), fresh_invitation()]
    homes = {invitation: seat(invitation, "home") for invitation in invitations}
    servers = {invitation: table(invitation, home, nodes=2) for invitation, home in homes.items()}

    async def ask(_, invitation, message):
        home, server = homes[invitation], servers[invitation]
        home.receive(server.receive(home.send(), 0))
        await asyncio.sleep(0)
        return server.receive(message, 0)

    async def approve_and_close():
        await phone.sit(f"#j={invitations[0]}", SECRET)
        codes = {name: " ".join(code) for name, code in phone._pairing._machine.participant.asked}
        agreeing = asyncio.create_task(phone.agree(codes, SECRET))
        while progress_of(phone.journal).agreed is None and not agreeing.done():
            await asyncio.sleep(0)
        agreeing.cancel()

    for module in ("pairing", "setup"):
        monkeypatch.setattr(f"cluster.features.phone.device.joining.{module}.ask_table", ask)
    monkeypatch.setattr("cluster.features.phone.device.joining.pairing.POLL_MS", 0)
    world, _ = created()
    phone = phone_of(world)
    asyncio.run(approve_and_close())
    assert not phone.state()["unused"]
    asyncio.run(phone.sit(f"#j={invitations[1]}", SECRET))
    with pytest.raises(ClusterError):
        asyncio.run(phone.agree({}, SECRET))
    assert progress_of(phone.journal).agreed is None and not phone_of(world).state()["unused"]


@pytest.mark.parametrize(("name", "role"), [("Phone", "node"), ("", "node"), ("phone", "coordinator")])
def test_a_bad_name_or_role_makes_nothing(name: str, role: str) -> None:
    world = SocketWorld()
    with pytest.raises(UsageError):
        asyncio.run(phone_of(world).create(SECRET, PASSKEY, name, role))
    assert not world.things


def test_a_phone_without_a_wallet_is_locked_and_says_so() -> None:
    world, _ = created()
    phone = phone_of(world)
    with pytest.raises(AuthenticationError):
        asyncio.run(phone.ask({"do": "status"}, None))
    with raises_code(StateError, "not-paired"):
        asyncio.run(phone.live(SECRET))
    with raises_code(UsageError, "invalid-link"):
        asyncio.run(phone.look("#nothing"))


def test_another_gateway_takes_the_passkey() -> None:
    phone = phone_of(created()[0])
    with pytest.raises(WrongPassphrase):
        asyncio.run(phone.move("#d=localhost:1", b""))
    assert phone.state()["door"] == ""
    assert asyncio.run(phone.move("#d=localhost:1", SECRET)) == {"door": "localhost:1"}


class Talker:
    """A machine that always has something to store and to send."""

    next_roster = None

    def __init__(self) -> None:
        self.steps = 0

    def tick(self, now, entropy) -> Step:
        self.steps += 1
        record = Record("boot", NO_WALLET, bytes([self.steps]))
        return Step(
            (record,), (Outgoing(b"c" * 32, b"letter", b"s" * 64), Outgoing(b"x" * 32, b"no", b"s" * 64))
        )


def test_nothing_leaves_before_it_is_on_the_disk_and_nothing_after_that_failed() -> None:
    world, machine = SocketWorld(), Talker()
    journal = Journal(world, [], {})
    coordinator = CoordinatorEntry("home", b"c" * 32, bytes(32), "tcp://127.0.0.1:1")
    roster = Roster(1, "regtest", bytes(32), 1, (), (coordinator,), (), ())
    running = Running(lambda *_: machine, roster, journal, world, lambda: {"anchor": bytes([machine.steps])})

    async def go() -> None:
        await running.do(machine.tick)
        assert list(world.said) == [b"s" * 64 + b"letter"]
        assert (len(world.records), world.things["anchor"]) == (1, b"\x01")
        world.is_broken = True
        with pytest.raises(StorageFault):
            await running.do(machine.tick)
        world.is_broken = False
        with pytest.raises(StorageFault, check=has_code("storage-fault")):
            await running.do(machine.tick)

    asyncio.run(go())
    assert (len(world.said), len(world.records), machine.steps) == (1, 1, 2)


def test_known_answers_are_these_and_a_browser_that_computes_otherwise_opens_nothing(monkeypatch) -> None:
    selfcheck.check_answers()
    monkeypatch.setattr(selfcheck, "answers", lambda number: os.urandom(32))
    with raises_code(selfcheck.ConfigError, "self-test-failed"):
        selfcheck.check_answers()


def test_the_page_gets_one_line_for_what_it_does_wrong() -> None:
    phone = BrowserPhone(object(), [], [])
    assert asyncio.run(phone.act("state", "{}")).startswith('{"reply": {"stage": "new"')
    assert "does not support" in asyncio.run(phone.act("fly", "{}"))
    assert "no key yet" in asyncio.run(phone.act("live", "{}", SECRET))
    assert "contains no invitation" in asyncio.run(phone.act("look", '{"link": "#d=localhost:7712"}'))


def test_a_lost_phone_comes_back_only_with_words_of_that_wallet() -> None:
    phone = phone_of(SocketWorld())
    with pytest.raises(selfcheck.ConfigError, check=has_code("invalid-backup")):
        asyncio.run(phone.recover("", "{}", "abandon " * 24, PASSKEY, SECRET))


@pytest.mark.parametrize(("coordinator", "name"), [("node0-coordinator", "node0"), ("coord", "")])
def test_the_first_device_is_called_like_the_node_beside_its_coordinator(coordinator, name) -> None:
    world, _ = created()
    world.records.append(note(RosterRecord(0, encode(World(coordinators=(coordinator,)).roster))))
    assert phone_of(world).state()["first_device"] == name
