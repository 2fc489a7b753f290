"""Cooldowns and the clock's confirmation in the ready solo set-up: home, a phone and an air-gapped spare."""

from __future__ import annotations

import sys
import time
from functools import cache
from types import SimpleNamespace

import pytest
from msgspec import to_builtins
from worlds.air_gapped import DAY_MS, SafeWorld
from worlds.phone_owner import READY

from assent._device.checks.doctor import ProblemCode, _check_node
from assent._device.policies.allow_payee import parse_payee
from assent.cli.common.call import PassphraseSource
from assent.cli.common.owner import owner_signer
from assent.node import Node
from cluster.admin.node_handler import NodeHandler
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import Config, write_config
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import ClockRelay, ClockReply, Kind
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer, ClockConfirmed, NothingToAnswer, PolicyProposed
from cluster.signer.peers.clocks import _Report

MINUTE_MS, HOUR_MS = 60_000, 3_600_000
HOME, PHONE, SPARE = "node0", "node1", "node2"
SOLO, DRAWER = (READY[name].partition("\ntests:\n")[0] + "\n" for name in ("solo", "drawer"))
PAYEE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
WITH_PAYEE = parse_payee(PAYEE, "regtest", "", "").added_to(Texts(SOLO))["friends"].text
LOOSER_DRAWER = DRAWER.replace("cooldown: 48h", "cooldown: 1h")


class Solo(SafeWorld):
    """The set-up, with the ready policies."""

    def __init__(self) -> None:
        super().__init__(policy=SOLO, safe=DRAWER)

    def restart(self, name: str) -> None:
        super().restart(name)
        if name == PHONE:
            self.node(name).policies.run_on_phone()

    def forge_clocks(self, ms: int) -> None:
        """Set every wall clock forward, as a shared time server could."""
        self.now = Now(self.now.wall_ms + ms, self.now.monotonic_ms)
        self.later(0)

    def is_pending(self, name: str) -> bool:
        return bool(self.node(name).policies.own.pending)

    def in_doubt(self, name: str) -> bool:
        return self.watch.judges[name].clock_in_doubt

    def open_phone(self, after_ms: int, for_ms: int = 15_000) -> list[str]:
        """Close the phone for `after_ms`, open it for `for_ms`, and return the headlines of its prompts."""
        self.stop(PHONE)
        self.later(after_ms)
        self.restart(PHONE)
        self.run(ms=for_ms)
        return [question.lines[0] for question in self.node(PHONE).questions(self.clock(PHONE))]

    def propose_on_phone(self) -> bytes:
        self.propose_policy(PHONE, WITH_PAYEE)
        self.run(ms=100)
        [pending] = self.node(PHONE).policies.own.pending.values()
        return pending.terms.id


@cache
def disks() -> tuple[Now, dict[str, list]]:
    world = Solo().with_wallet()
    return world.now, {name: seat.disk for name, seat in world.seats.items()}


@pytest.fixture
def world() -> Solo:
    """The set-up with its wallet, started a week after it was last on."""
    world = Solo()
    world.random.seed(2)
    world.now, stored = disks()
    world.advance(7 * DAY_MS)
    world.watch = world.new_watch()
    for name, seat in world.seats.items():
        seat.disk = list(stored[name])
        if name != SPARE:
            world.restart(name)
    world.run(ms=21_000)
    assert world.in_doubt(HOME) and world.in_doubt(PHONE)
    return world


# Rule 1 on a computer.


def test_a_payee_is_allowed_after_48_hours_of_running_although_the_clock_is_in_doubt(world: Solo) -> None:
    world.propose_policy(HOME, WITH_PAYEE)
    world.later(48 * HOUR_MS - MINUTE_MS)
    assert world.is_pending(HOME)
    world.later(MINUTE_MS)
    assert world.node(HOME).policies.profiles.in_force(bytes(32)).text == WITH_PAYEE
    assert world.in_doubt(HOME)


def restart(world: Solo) -> None:
    world.stop(HOME)
    world.later(3 * DAY_MS)
    world.restart(HOME)


def forge(world: Solo) -> None:
    world.forge_clocks(3 * DAY_MS)


def forge_and_confirm(world: Solo) -> None:
    forge(world)
    world.answer(HOME, ClockConfirmed())
    world.snapshot(HOME)
    world.restart(HOME)


def let_peers_correct(world: Solo) -> None:
    world.restart(SPARE)
    assert world.run(lambda: not world.in_doubt(HOME))
    world.stop(SPARE)


ATTACKS = [restart, forge, forge_and_confirm, let_peers_correct]


@pytest.mark.parametrize("attack", ATTACKS)
def test_nothing_shortens_a_cooldown_and_running_time_is_kept(world: Solo, attack) -> None:
    world.propose_policy(HOME, WITH_PAYEE)
    world.later(24 * HOUR_MS)
    attack(world)
    world.later(24 * HOUR_MS - 5 * MINUTE_MS)
    assert world.is_pending(HOME)
    world.later(HOUR_MS)
    assert not world.is_pending(HOME)


# Rule 1 on the phone and the spare.


def test_the_phone_takes_the_age_from_home_and_asks_its_owner_again(world: Solo) -> None:
    change_id = world.propose_on_phone()
    assert not world.open_phone(47 * HOUR_MS)
    with pytest.raises(NothingToAnswer, match="still waits"):
        world.answer(PHONE, Answer(change_id, True))
    [headline] = world.open_phone(HOUR_MS)
    assert f"according to {HOME}" in headline
    handler = NodeHandler(world.node(PHONE), b"", world.watch.judges[PHONE])
    [shown] = handler.handle({"do": "pending"}, world.now, b"")[0].pending
    assert shown.can == ["consent", "cancel"]
    world.answer(PHONE, Answer(change_id, True))
    assert world.node(PHONE).policies.own.ended[change_id].code == "in-force"


@pytest.mark.parametrize("attack", ATTACKS)
def test_nothing_makes_home_report_a_greater_age(world: Solo, attack) -> None:
    world.propose_on_phone()
    if attack is restart:
        world.stop(PHONE)  # or its own running time would end the cooldown
    attack(world)
    assert not world.open_phone(HOUR_MS, for_ms=75_000)
    assert world.is_pending(PHONE)


def test_the_phone_ignores_an_age_that_the_coordinator_signed(world: Solo) -> None:
    change_id = world.propose_on_phone()
    world.stop(HOME)
    coord, phone = world.seats["coord"].identity, world.node(PHONE)
    signer = MessageSigner(coord, world.roster.cluster_id, bytes(16))
    until = {"expires_at_ms": world.now.wall_ms + MINUTE_MS}
    age = ClockReply(phone.me, phone._message_signer.boot_id, 0, 9 * DAY_MS)
    inner = signer.send(Kind.CLOCK_SAID, coord.public, age, request_id=change_id, **until)
    relay = signer.send(Kind.CLOCK_RELAY, phone.me, ClockRelay(Kind.CLOCK_SAID, inner), **until)
    world.perform(PHONE, phone.receive(coord.public, relay.letter, relay.signature, world.now, bytes(32)))
    assert world.run(lambda: bool(phone.complaints.counts), ms=100)
    assert not phone.questions(world.now)


def test_the_phones_own_clock_counts_once_no_online_signer_answers(world: Solo) -> None:
    world.stop(HOME)
    change_id = world.propose_on_phone()
    assert not world.open_phone(47 * HOUR_MS, for_ms=75_000)
    assert not world.open_phone(HOUR_MS), "home has a minute to answer"
    [headline] = world.open_phone(0, for_ms=75_000)
    assert "own clock" in headline
    world.answer(PHONE, Answer(change_id, True))
    assert not world.is_pending(PHONE)


def test_a_lying_first_device_cannot_shorten_the_phones_cooldown(world: Solo) -> None:
    world.node(HOME).clocks.ages.sources.append(lambda change_id, turn: 9 * DAY_MS)
    world.propose_on_phone()
    assert not world.open_phone(47 * HOUR_MS)
    assert world.open_phone(HOUR_MS)


def test_a_thief_cannot_skip_the_cooldown_by_taking_the_phone_offline(world: Solo) -> None:
    world.stop(HOME)
    world.propose_on_phone()
    world.stop("coord")
    assert not world.open_phone(3 * DAY_MS, for_ms=75_000), "the phone cannot tell this from a forged clock"


def test_the_phones_own_clock_counts_only_from_when_a_coordinator_agreed_with_it(world: Solo) -> None:
    world.stop(HOME)
    world.stop("coord")
    world.open_phone(0)
    world.propose_on_phone()
    world.stop(PHONE)
    world.later(3 * DAY_MS)
    world.restart("coord")
    assert not world.open_phone(0, for_ms=75_000), "the clock may have been set back for the proposal"
    world.snapshot(PHONE)
    assert world.open_phone(48 * HOUR_MS, for_ms=75_000)


def test_the_spare_takes_the_age_from_home_alone_and_asks_its_owner_again(world: Solo) -> None:
    keeper = world.keepers[SPARE]

    def is_pending() -> bool:
        world.round_trip(None, SPARE)
        return bool(keeper.visit.node.policies.own.pending)

    world.switch_off(PHONE)
    world.round_trip(None, SPARE, policy=PolicyProposed(LOOSER_DRAWER))
    world.run(ms=100)
    forge_and_confirm(world)
    world.later(47 * HOUR_MS)
    assert is_pending()
    world.later(HOUR_MS + 10 * MINUTE_MS)
    keeper.yes = None
    assert is_pending(), "its owner chose to decide later"
    assert any(f"{PHONE} has not confirmed" in line for line in keeper.screen)
    keeper.yes = True
    assert not is_pending()
    assert keeper.screen[-1].endswith("is in force")


# Rules 2 and 3, through the control socket's handler.


@pytest.fixture
def home(world: Solo, tmp_path, monkeypatch) -> Node:
    """Home as its commands see it, at a terminal."""
    handler = NodeHandler(world.node(HOME), b"", world.watch.judges[HOME])

    def call(path, request, timeout_s=0):
        reply, step = handler.handle(request, world.clock(HOME), world.entropy())
        if step is not None:
            world.perform(HOME, step)
        return to_builtins(reply)

    monkeypatch.setattr("assent._control.control_call", call)
    datadir = DataDir(tmp_path, "regtest")
    datadir.create()
    write_private(datadir.config_file, write_config(Config("node", "home", "regtest")))
    return Node(datadir)


def unlock(world: Solo, home: Node, monkeypatch, *, source=PassphraseSource(), is_shown=True) -> None:  # noqa: B008
    """Run the passphrase step that all the owner's commands share."""
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: is_shown)
    keys = SimpleNamespace(identity=lambda: world.seats[HOME].identity)
    seed = SimpleNamespace(keys=lambda network: keys, wipe=lambda: None)
    owner_signer(SimpleNamespace(passphrase=source, unlock=lambda datadir: seed), home)


def test_a_typed_passphrase_confirms_the_date_shown_and_shortens_nothing(world, home, monkeypatch, capsys):
    world.propose_policy(HOME, WITH_PAYEE)
    unlock(world, home, monkeypatch)
    assert (
        time.strftime("%Y-%m-%d %H:%M", time.localtime(world.now.wall_ms // 1000)) in capsys.readouterr().err
    )
    assert not world.in_doubt(HOME)
    assert home.changes()[0].wait_ms == 48 * HOUR_MS
    unlock(world, home, monkeypatch)
    assert not capsys.readouterr().err


@pytest.mark.parametrize("how", [{"source": PassphraseSource(descriptor=3)}, {"is_shown": False}])
def test_a_date_that_nobody_sees_is_not_confirmed(world, home, monkeypatch, how) -> None:
    unlock(world, home, monkeypatch, **how)
    assert world.in_doubt(HOME)


@pytest.mark.parametrize("change", ["the phone closes", "all clocks are set"])
def test_a_date_needs_a_peer_that_agrees_and_must_still_be_the_one_shown(world, home, change) -> None:
    shown_ms = home.status().date_to_confirm_ms
    if change == "all clocks are set":
        world.forge_clocks(DAY_MS)
    else:
        world.stop(PHONE)
    world.run(ms=70_000)
    assert (home.status().date_to_confirm_ms is None) == (change != "all clocks are set")
    assert not home.confirm_date(shown_ms, world.seats[HOME].identity.sign)
    assert world.in_doubt(HOME)


def test_a_date_is_not_offered_while_two_vouchers_are_missing() -> None:
    world = SafeWorld(2, 4, away=2)
    world.run(ms=21_000)
    assert len(world.node(HOME).clocks.missing(world.now)) == 2
    assert not world.node(HOME).clocks.lacks_one_voucher(world.now)


def test_a_date_is_not_offered_while_a_peer_reports_another() -> None:
    world = SafeWorld(2, 4, away=1)
    world.run(ms=21_000)
    clocks = world.node(HOME).clocks
    assert clocks.lacks_one_voucher(world.now)
    clocks._reports[world.key("node3")] = _Report(world.now.wall_ms - DAY_MS, world.now.monotonic_ms)
    assert not clocks.lacks_one_voucher(world.now)


def test_the_doctor_names_who_has_not_confirmed_the_clock(world, home) -> None:
    def found() -> list[str]:
        problems = _check_node(home, SimpleNamespace(coordinators=["coord"]), lambda event: None)
        return [problem.text for problem in problems if problem.code is ProblemCode.CLOCK_IN_DOUBT]

    assert found()[0].endswith(f"not confirmed by {SPARE}")
    home.confirm_clock(world.seats[HOME].identity.sign)
    assert not found()
