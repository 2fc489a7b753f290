# tier: all
"""The wallet service finishes payments despite failing coordinators, long delays and a silent chain backend."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest
from e2e.tour import REPOSITORY
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import PASS
from worlds.paper_money import POLICY, a_home
from worlds.paper_service import ServedPocket
from worlds.spends import RESCUE

from assent.cli.commands import run
from chain.source import NoEvidence
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import UNSERVED_LOCK_TIMEOUT_S
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import Answer
from taproot import Network, address_to_script, script_to_address

PAYEE = address_to_script(MINER, Network.REGTEST)
ASKING = POLICY.replace("then: approve", "then: ask")
INHERITANCE = (REPOSITORY / "configs" / "inheritance.yaml").read_text()
"""It delays payments by the leaf `heirs` for six days, and asks the owner too."""

MakePocket = Callable[..., ServedPocket]


@pytest.fixture
def make(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> MakePocket:
    def funded(policy: str, coordinators: tuple[str, ...] = ("coord",)) -> ServedPocket:
        leaves = [LeafPlan("heirs", "multi", (0, 1, 2), 2, older=1)] if policy == INHERITANCE else []
        home = a_home(tmp_path, *leaves, policy=policy, coordinators=coordinators)
        pocket = ServedPocket(home, monkeypatch, capsys)
        pocket.earn(1_000_000)
        return pocket

    return funded


def pay(pocket: ServedPocket, sats: int, *more: str, fails: int = 5) -> str:
    done = pocket("pay", MINER, f"{sats}sat", "--fee", "2sat/vB", "--wait", "0s", *more, fails=fails)
    return done["payment"]["id"]


def approve(pocket: ServedPocket) -> None:
    """Approve, on two nodes, the latest request that waits for their owners."""
    world = pocket.world
    for name in ("node0", "node1"):
        world.answer(name, Answer(world.node(name).questions(world.now)[-1].subject, True))


def paid_sats(pocket: ServedPocket) -> list[int]:
    return sorted(sats for tx in pocket.node.pool.values() for script, sats in tx.pays if script == PAYEE)


def open_on_nodes(pocket: ServedPocket) -> list[int]:
    return [len(pocket.world.node(name).signing.tickets.live()) for name in pocket.world.node_names]


@pytest.mark.parametrize("fault", ["restarted", "lost the request", "stopped"])
def test_a_waiting_request_is_signed_despite_a_fault_of_its_coordinator(make: MakePocket, fault: str) -> None:
    pocket = make(ASKING, ("coord", "spare") if fault == "stopped" else ("coord",))
    world, disk = pocket.world, pocket.world.seats["coord"].disk
    before = len(disk)
    pay(pocket, 30_000)
    with pocket.serving():
        pocket.serve(3)
        world.stop("coord")
        if fault == "lost the request":
            del disk[before:]
        if fault != "stopped":
            world.restart("coord")
        approve(pocket)
        assert pocket.serve(120, lambda: paid_sats(pocket))
    assert (paid_sats(pocket), pocket.count_requests(), pocket.troubles()) == ([30_000], 1, [])


def pay_as_heir(pocket: ServedPocket, starter: str) -> None:
    """Have a payment delayed, and leave no process running."""
    if starter == "service":  # the command ends before any verdict
        pocket.world.stop("coord")
        pay(pocket, 30_000, "--leaf", "heirs", fails=7)
        pocket.world.restart("coord")
        with pocket.serving():
            pocket.serve(20)
    else:
        pay(pocket, 30_000, "--leaf", "heirs")


@pytest.mark.parametrize("starter", ["command", "service"])
def test_a_payment_goes_out_when_a_delay_of_six_days_ends(make: MakePocket, starter: str) -> None:
    pocket = make(INHERITANCE)
    pay_as_heir(pocket, starter)
    approve(pocket)
    pocket.skip(hours=25)
    with pocket.serving():
        pocket.serve(3)
        pocket.skip(hours=6 * 24 - 25.1)
        assert not pocket.serve(3, lambda: paid_sats(pocket))
        pocket.skip(hours=0.1)
        assert pocket.serve(30, lambda: paid_sats(pocket))
    assert (paid_sats(pocket), pocket.count_requests(), pocket.troubles()) == ([30_000], 2, [])


@pytest.mark.parametrize("starter", ["command", "service"])
def test_a_payment_goes_out_when_the_wait_for_a_partner_ends(make: MakePocket, starter: str) -> None:
    pocket = make(POLICY.replace("then: approve", "then: ask, quorum: {roles: [node0, role2], or_after: 3d}"))
    if starter == "command":
        order = ("pay", MINER, "30000sat", "--fee", "2sat/vB", "--wait", "0s", "--datadir", "client", *PASS)
        assert run([*order, "--yes"]) == 5
        said = "".join(pocket.capsys.readouterr())
        assert re.search(r"waiting for node0 and node2 until \d{4}-", said), said
        latest = pocket.world.node("node0").questions(pocket.world.now)[-1].subject
        assert set(re.findall(r"assent approve (\w{16})", said)) == {latest.hex()[:16]}
    else:
        pocket.world.stop("coord")
        pay(pocket, 30_000, fails=7)
        pocket.world.restart("coord")
        with pocket.serving():
            pocket.serve(20)
    approve(pocket)
    with pocket.serving():
        pocket.skip(hours=71.9)
        assert not pocket.serve(3, lambda: paid_sats(pocket))
        pocket.skip(hours=0.1)
        assert pocket.serve(30, lambda: paid_sats(pocket))
    assert (paid_sats(pocket), pocket.count_requests(), pocket.troubles()) == ([30_000], 2, [])


def test_no_request_stays_open_once_both_partners_have_signed(make: MakePocket) -> None:
    pocket = make(POLICY.replace("then: approve", "then: ask, quorum: {roles: [node0, role1], or_after: 3d}"))
    pay(pocket, 30_000)
    with pocket.serving():
        approve(pocket)
        assert pocket.serve(30, lambda: paid_sats(pocket))
        pocket.serve(5)
    assert (pocket.count_requests(), open_on_nodes(pocket), pocket.troubles()) == (2, [0, 0, 0], [])


def test_a_delay_shorter_than_the_first_request_pays_once(make: MakePocket) -> None:
    pocket = make(POLICY.replace("then: approve", "then: {wait: {delay: 2h}}"))
    pay(pocket, 30_000)
    with pocket.serving():
        pocket.skip(hours=2)
        assert pocket.serve(30, lambda: paid_sats(pocket))
        pocket.serve(3)
    assert (paid_sats(pocket), pocket.troubles()) == ([30_000], [])


def test_the_list_says_when_only_a_delay_is_left(make: MakePocket) -> None:
    pocket = make(POLICY.replace("then: approve", "then: {wait: {delay: 2h}}"))
    pay(pocket, 30_000)
    assert pocket("payments")["payments"][0]["status"] == "awaiting_approval"
    assert run(["payments", "--datadir", "client"]) == 0
    shown = pocket.capsys.readouterr().out
    assert "waiting for a delay" in shown and "only time is still needed: the policy's delay ends" in shown


def test_cancel_closes_every_request_of_a_delayed_payment(make: MakePocket) -> None:
    pocket = make(INHERITANCE)
    pay_as_heir(pocket, "command")
    assert open_on_nodes(pocket) == [2, 2, 2]
    pocket("cancel")
    pocket.world.run(ms=2_000)
    assert open_on_nodes(pocket) == [0, 0, 0]


def test_a_payment_is_drafted_again_after_its_parent_was_bumped(make: MakePocket) -> None:
    pocket = make(ASKING)
    parent = pay(pocket, 30_000)
    with pocket.serving():
        approve(pocket)
        assert pocket.serve(30, lambda: paid_sats(pocket))
        [first] = pocket.node.pool
        pay(pocket, 40_000)
        pocket("bump", parent, "--fee", "9sat/vB", "--wait", "0s", fails=5)
        approve(pocket)
        assert pocket.serve(30, lambda: first not in pocket.node.pool)
        pocket.serve(5)
        assert len(pocket.world.node("node0").questions(pocket.world.now)) == 1, "the old request is closed"
        approve(pocket)
        assert pocket.serve(30, lambda: paid_sats(pocket) == [30_000, 40_000])
    bumped, child = pocket.node.pool.values()
    assert ([point.txid for point in child.spends], pocket.troubles()) == ([bumped.txid], [])


def test_broadcasts_back_off_without_evidence_and_end_with_it(make: MakePocket) -> None:
    pocket = make(POLICY)
    send, sent_at = pocket.node.send, []

    def silent_five_times(raw: bytes) -> None:
        sent_at.append(time.monotonic())
        if len(sent_at) <= 5:
            raise NoEvidence("paper did not have it in time")
        send(raw)

    pocket.without_evidence("pay", MINER, "30000sat", "--fee", "2sat/vB", "--wait", "0s")
    pocket.node.send = silent_five_times
    with pocket.serving():
        assert pocket.serve(60, lambda: len(sent_at) == 3)
        assert pocket.troubles() == []
        assert pocket.serve(60, lambda: paid_sats(pocket))
        pocket.skip(hours=1)
        pocket.serve(3)
    assert [round(later - earlier) for earlier, later in pairwise(sent_at)] == [1, 2, 4, 8, 16]
    assert (pocket.troubles(), pocket.payments()[0]["status"]) == (["broadcast-uncertain"], "broadcast")


def test_a_rescue_that_is_approved_after_its_command_has_ended_is_broadcast(make: MakePocket) -> None:
    to = script_to_address(RESCUE, Network.REGTEST)
    pocket = make(f"{ASKING}rescue: {{to: {to}, fee: 50_000sat, then: ask}}\n")
    started = pocket("rescue", "--to", to, "--fee-rate", "5sat/vB", "--timeout", "1s", *PASS, fails=5)
    approve(pocket)
    with pocket.serving():
        assert pocket.serve(30, lambda: pocket.node.pool)
    [transaction] = pocket.node.pool.values()
    assert [script for script, _ in transaction.pays] == [RESCUE]
    assert pocket("payments", started["payment"]["id"])["payment"]["status"] == "broadcast"


def test_the_list_names_who_refused_a_payment_that_others_can_still_sign(make: MakePocket) -> None:
    pocket = make(ASKING)
    pay(pocket, 30_000)
    world = pocket.world
    world.answer("node1", Answer(world.node("node1").questions(world.now)[-1].subject, False))
    with pocket.serving():
        pocket.serve(5)
    assert run(["payments", "--datadir", "client"]) == 0
    assert "awaiting approval (refused by node1)" in pocket.capsys.readouterr().out


def start_on(pocket: ServedPocket, device: str, sats: int) -> None:
    counter = Counter(pocket)
    counter(ConfirmDraft(counter(DraftTransfer((Payee(MINER, sats),), rate_kvb=2_000), device).token), device)


def test_suspending_a_device_withdraws_its_unsigned_payment_and_no_other(
    make: MakePocket, monkeypatch: pytest.MonkeyPatch
) -> None:
    pocket, barred = make(ASKING), set[bytes]()
    pocket.earn(500_000)
    monkeypatch.setattr("assent.service.suspended.node_beside", lambda datadir: datadir)
    monkeypatch.setattr("assent.service.suspended.process_at", lambda _: 1)
    monkeypatch.setattr("assent.service.suspended.barred_parties", lambda _: barred)
    start_on(pocket, "node1", 5_000)
    start_on(pocket, "node2", 6_000)
    world = pocket.world
    with pocket.serving():
        assert pocket.serve(10, lambda: len(world.node("node0").questions(world.now)) == 2)
        barred.add(world.seats["node1"].identity.public)
        assert pocket.serve(10, lambda: len(world.node("node0").questions(world.now)) == 1)
        approve(pocket)
        assert pocket.serve(10, lambda: paid_sats(pocket) == [6_000])
    assert sorted(payment["status"] for payment in pocket.payments()) == ["broadcast", "withdrawn"]


def test_a_devices_payment_is_not_requested_while_the_node_cannot_say_who_is_suspended(
    make: MakePocket, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreadable(_: object) -> None:
        raise StateError("the node cannot say", code="invalid-record")

    pocket = make(POLICY)
    start_on(pocket, "node1", 5_000)
    with pocket.serving():
        with monkeypatch.context() as patch:
            patch.setattr("assent.service.suspended.barred_parties", unreadable)
            assert not pocket.serve(5, lambda: paid_sats(pocket))
        assert pocket.troubles() == ["invalid-record"]
        assert pocket.serve(10, lambda: paid_sats(pocket) == [5_000])


def test_a_node_that_keeps_the_service_waiting_is_not_asked_in_every_round(
    make: MakePocket, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock, asked_at = SimpleNamespace(now=1.0, monotonic=lambda: clock.now), []

    def locked(_: object) -> None:
        asked_at.append(clock.now)
        clock.now += UNSERVED_LOCK_TIMEOUT_S
        raise StateError("the data directory is in use", code="datadir-in-use")

    pocket = make(POLICY)
    start_on(pocket, "node1", 5_000)
    monkeypatch.setattr("assent.service.suspended.time", clock)
    monkeypatch.setattr("assent.service.suspended.barred_parties", locked)
    with pocket.serving():
        pocket.serve(5)
    assert asked_at == [1.0]


def test_an_idle_worker_takes_no_lock_until_a_block_comes(make: MakePocket) -> None:
    pocket = make(ASKING)

    def locks_in(rounds: int) -> int:
        with mock.patch.object(DataDir, "lock", autospec=True, side_effect=DataDir.lock) as lock:
            for _ in range(rounds):
                pocket.worker.step()
                rest_s = pocket.worker.rests_until() - time.monotonic()
                assert rest_s > 1
                time.sleep(rest_s + 0.001)
        return lock.call_count

    with pocket.serving():
        assert locks_in(3) and not locks_in(5)
        pocket.node.confirm()
        assert locks_in(1)
        pay(pocket, 10_000)
        assert pocket.worker.has_work() and not pocket.worker.rests_until()


def test_a_failed_request_for_a_refund_is_repeated_at_each_sync(make: MakePocket) -> None:
    pocket = make(POLICY)
    with (
        mock.patch("cluster.io.walletdb.swaps.Swaps.may_need_refund", return_value=True),
        mock.patch("assent.service.worker.request_due_refunds", side_effect=StateError("busy")) as request,
        pocket.serving(),
    ):
        assert pocket.serve(15, lambda: request.call_count == 6)
        assert pocket.worker.rests_until() <= time.monotonic() + 2
