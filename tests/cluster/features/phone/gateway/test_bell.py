"""The bell: its tickets, and when its bit is set."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.company import Company
from worlds.damage import altered
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.phones import HOME, PHONE, STRANGER, until
from worlds.pinned import AppSocket, call, get, poll
from worlds.ports import free_port
from worlds.spends import payment
from worlds.world import ScriptedJudge, World

from assent._device.phone.gateway import open_phones
from cluster.coordinator.awaited import OVERRULED_MS, awaited
from cluster.features.pairing.protocol.gateway import DONE, NOT_DONE, NOT_KNOWN
from cluster.features.phone.gateway.bell import Bell
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.features.phone.gateway.push_notifier import GRACE_S
from cluster.process.settings.gateway_config import GatewayConfig, app_gateway_at
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.kinds import Decision

KEYS = Seed(bytes(range(32))).keys("mainnet")
REQUEST = b"r" * 32


class ClockedBell(Bell):
    now = 0.0

    def __init__(self, folder: Path) -> None:
        super().__init__(KEYS.bell_key(), [HOME.public, PHONE.public], folder / "news", lambda: self.now)

    def status(self, key=PHONE) -> int:
        return self.get(f"/bell/{self.ticket(key.public).hex()}", {}).status


@contextmanager
def running(world: World, folder: Path) -> Iterator[SimpleNamespace]:
    """Run the gateway of a world's coordinator. `look` does what the coordinator's loop does every second."""
    machine, coordinator, port = (
        world.seats["coord"].machine,
        world.seats["coord"].identity.public,
        free_port(),
    )
    party = SimpleNamespace(
        need_roster=lambda: machine.roster,
        need_roster_store=lambda: machine.roster_store,
        datadir=SimpleNamespace(path=folder),
        part=SimpleNamespace(identity=coordinator),
        config=SimpleNamespace(tell=()),
    )
    config = GatewayConfig(app=app_gateway_at(f"127.0.0.1:{port}"), has_page_listener=False)
    with open_phones(config, party, print, KEYS, print, print) as services:
        yield SimpleNamespace(
            port=port,
            look=lambda: services.ring(awaited(machine, world.now)),
            ticket=lambda name: call(port, "/bell", coordinator, world.seats[name].identity),
        )
        assert services.phones.facts()["faults"] == 0


def test_the_tickets_of_a_seed_never_change(tmp_path: Path) -> None:
    """A locked phone cannot ask for a new one."""
    bell = ClockedBell(tmp_path)
    assert bell.ticket(PHONE.public).hex() == "b0b91f7a65a9f7f491410ada5f4db79f"
    assert bell.ticket(HOME.public) != bell.ticket(PHONE.public)
    assert list(tmp_path.iterdir()) == []


def test_the_bit_is_set_after_the_grace_and_until_the_reply(tmp_path: Path) -> None:
    bell, waiting = ClockedBell(tmp_path), {REQUEST: frozenset({PHONE.public})}
    bell.attend({})
    bell.attend(waiting)
    assert bell.status() == 204
    bell.now += GRACE_S
    bell.attend(waiting)
    bell.connected(PHONE.public)
    assert (bell.status(), bell.status(), bell.status(HOME)) == (200, 200, 204)
    bell.attend({REQUEST: frozenset()})
    assert bell.status() == 204


def test_a_request_from_before_a_restart_gets_no_second_grace(tmp_path: Path) -> None:
    bell = ClockedBell(tmp_path)
    bell.attend({REQUEST: frozenset({PHONE.public})})
    assert bell.status() == 200


def test_only_the_exact_ticket_is_answered(tmp_path: Path) -> None:
    bell = ClockedBell(tmp_path)
    ticket = bell.ticket(PHONE.public)
    digits = ticket.hex()
    for wrong in (
        "",
        digits[:-2],
        f"{digits}00",
        f"{digits}/",
        f"{digits}\n",
        altered(ticket, 15).hex(),
        "é" * 32,
    ):
        assert bell.get(f"/bell/{wrong}", {}) is None


def test_the_bell_rings_although_its_file_is_unusable(tmp_path: Path) -> None:
    (tmp_path / "news").mkdir()
    bell = ClockedBell(tmp_path)
    bell.attend({REQUEST + b"overruled": frozenset({PHONE.public})})
    bell.attend({})
    assert bell.status() == 200


def test_an_approvers_bell_rings_until_that_approver_replies(tmp_path: Path) -> None:
    company = Company()
    company.world.run(ms=2_000)
    with running(company.world, tmp_path) as gateway:
        ann, bob = gateway.ticket("ann"), gateway.ticket("bob")
        gateway.look()
        assert get(gateway.port, f"/bell/{ann.hex()}") == (200, b"")
        company.says("ann")
        gateway.look()
        assert get(gateway.port, f"/bell/{ann.hex()}") == (204, b"")
        assert poll(gateway.port, bob) == 200


def test_an_overruled_refusal_rings_across_restarts_until_the_phone_connects(tmp_path: Path) -> None:
    minds = {"node0": Decision.APPROVE, "node1": Decision.REFUSE, "node2": Decision.APPROVE}
    world = World(judges=lambda name: ScriptedJudge(name, lambda subject, said: minds[name]))
    wallet = world.make_wallet()
    world.stop("node2")
    view = world.request(wallet, payment(wallet))
    world.run(ms=3_000)
    world.restart("node2")
    assert world.run(lambda: view.final is not None)
    with running(world, tmp_path) as gateway:
        refuser, signer = gateway.ticket("node1"), gateway.ticket("node0")
        gateway.look()
        world.run(ms=OVERRULED_MS)
        assert not any(awaited(world.seats["coord"].machine, world.now).values())
        gateway.look()
        assert [poll(gateway.port, ticket) for ticket in (refuser, refuser, signer)] == [200, 200, 204]
    with running(world, tmp_path) as gateway:
        assert poll(gateway.port, refuser) == 200
        with AppSocket(gateway.port, "/letters") as line:
            line.log_in(world.seats["coord"].identity.public, world.seats["node1"].identity)
            until(lambda: poll(gateway.port, refuser) == 204)
    with running(world, tmp_path) as gateway:
        assert poll(gateway.port, refuser) == 204


def test_a_stranger_gets_no_ticket(tmp_path: Path) -> None:
    world = World()
    with running(world, tmp_path) as gateway, AppSocket(gateway.port, "/bell") as line:
        assert get(gateway.port, "/bell")[0] == 404
        with pytest.raises(ConnectionError, match=str(NOT_KNOWN)):
            line.log_in(world.seats["coord"].identity.public, STRANGER).recv()


def test_the_bells_ticket_and_the_backups_do_not_serve_for_each_other(tmp_path: Path) -> None:
    world = World()
    with running(world, tmp_path) as gateway:

        def fetched(ticket: bytes) -> bytes:
            with AppSocket(gateway.port, "/kept") as line:
                line.send(ticket)
                return line.recv()

        call(
            gateway.port,
            "/keep",
            world.seats["coord"].identity.public,
            world.seats["node1"].identity,
            b"its seed",
        )
        bells, backups = gateway.ticket("node1"), PhoneBackups(tmp_path).tickets()["node1"]
        assert (poll(gateway.port, bells), poll(gateway.port, backups)) == (204, 404)
        assert fetched(backups) == DONE + b"its seed"
        assert fetched(bells).startswith(NOT_DONE)


def test_a_removed_phones_ticket_gets_404_and_a_retiring_phone_keeps_its_own(tmp_path: Path) -> None:
    world = NodeWorld(OPEN, 2, 4)
    world.make_wallet()
    with running(world, tmp_path) as gateway:
        retiring, lost = gateway.ticket("node1"), gateway.ticket("node3")
        assert poll(gateway.port, lost) == 204
    joining = world.new_node("new1", replaces="node1")
    edits = world.node_edits("node0", joining, node1=Exit.RETIRED, node3=Exit.LOST)
    world.vote(world.propose_members("node0", edits), "node1", "node2")
    world.wait(3 * DAY_MS)
    with running(world, tmp_path) as gateway:
        assert (poll(gateway.port, retiring), poll(gateway.port, lost)) == (204, 404)
        assert gateway.ticket("new1") != retiring
