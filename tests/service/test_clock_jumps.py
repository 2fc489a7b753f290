"""A wrong clock expires no payment that the wallet service has accepted."""

import socket
from contextlib import contextmanager

import pytest
from msgspec.structs import replace
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission

from assent.http.failures import failure_of
from cluster.process.unix_sockets import at_path

HOUR_MS = 3_600_000
ASKING = POLICY.replace("then: approve", "then: ask")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(policy=POLICY):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        mined_s = pocket.world.now.wall_ms // 1000
        pocket.node.time_at = lambda height: mined_s
        pocket.earn(*[1_000_000] * 3)
        pocket("balance")
        pocket.configure("batch_every: 5s")
        return pocket

    return funded


@contextmanager
def listening(pocket):
    """Listen at the control socket, as the service's process does. The file stays, as after a crash."""
    path = pocket.datadir.control_socket
    path.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX) as listener:
        at_path(path, listener.bind)
        listener.listen(1_000)
        yield


def jump(pocket, hours):
    """Set the clocks of all machines, whose uptime stays."""
    now = pocket.world.now
    pocket.world.now = replace(now, wall_ms=now.wall_ms + hours * HOUR_MS)


def test_a_clock_behind_the_chain_and_the_records_gets_503_for_new_payments_only(make):
    pocket = make()
    pocket.submit(submission(1))
    jump(pocket, -24)
    assert pocket.codes(submission(1), submission(2)) == ["known", "clock-behind"]
    assert failure_of(pocket.submit(submission(2))[0]).status == 503
    jump(pocket, 24)
    assert pocket.codes(submission(2)) == ["new"]


def test_neither_a_record_nor_a_block_from_the_future_stops_payments_alone(make):
    pocket = make()
    jump(pocket, 24)
    pocket.submit(submission(1))
    jump(pocket, -24)
    assert pocket.codes(submission(2)) == ["new"]
    jump(pocket, 24)
    pocket.node.time_at = lambda height: pocket.world.now.wall_ms // 1000 + 86_400
    pocket.node.confirm()
    pocket("balance")
    assert pocket.codes(submission(3)) == ["new"]


def test_payments_that_were_queued_under_a_slow_clock_go_out_once_it_is_corrected(make):
    pocket = make()
    with listening(pocket), pocket.serving():
        pocket.serve(3)
        assert (
            pocket.codes(submission(1), submission(2, batch=True), submission(3, batch=True)) == ["new"] * 3
        )
        jump(pocket, 25)
        pocket("balance")  # a command may be the first to see the jump
        assert pocket.serve(60, lambda: pocket.payees() == [1, 2, 3])


def test_a_payment_that_awaits_approval_is_requested_again_after_a_jump(make):
    pocket = make(ASKING)
    with listening(pocket), pocket.serving():
        pocket.submit(submission(1))
        assert pocket.serve(20, pocket.questions)
        first = pocket.info(1)
        jump(pocket, 25)
        pocket.serve(30)
        again = pocket.info(1)
        assert (again.status, again.deadline_ms) == ("awaiting_approval", first.deadline_ms + 25 * HOUR_MS)
        pocket.answer(bytes.fromhex(again.request_id))
        assert pocket.serve(20, lambda: pocket.payees() == [1])


def test_time_that_really_passes_still_counts_and_a_chosen_deadline_never_moves(make):
    pocket = make(ASKING)
    with listening(pocket), pocket.serving():
        pocket.submit(submission(1), submission(2, life_ms=2 * HOUR_MS))
        pocket.serve(5)
        for hours in (1_000, -975):
            jump(pocket, hours)
            pocket.serve(5)
        pocket.skip(hours=23)
        pocket.serve(3)
        assert [pocket.info(n).reason for n in (1, 2)] == [None, "expired"]
        pocket.skip(hours=2)
        pocket.serve(3)
        assert pocket.info(1).reason == "expired"


@pytest.mark.parametrize("is_drafted", [False, True])
def test_a_clock_that_is_set_back_and_corrected_extends_no_deadline(make, is_drafted):
    pocket = make(ASKING)
    with listening(pocket), pocket.serving():
        pocket.submit(submission(1), submission(2, batch=True))
        deadline_ms = pocket.info(1).deadline_ms
        if is_drafted:
            pocket.serve(10)
        for hours in (-1_000, 1_000):
            jump(pocket, hours)
            pocket("balance")
            pocket.serve(10)
        assert pocket.statuses(1, 2) == ["awaiting_approval"] * 2
        assert [pocket.info(n).deadline_ms for n in (1, 2)] == [deadline_ms] * 2
        pocket.skip(hours=25)
        pocket.serve(3)
        assert [pocket.info(n).reason for n in (1, 2)] == ["expired"] * 2


def test_a_reboot_is_no_jump(make):
    pocket = make()
    with listening(pocket):
        pocket.submit(submission(1))
    jump(pocket, 25)
    with pocket.serving():
        pocket.serve(20)
    assert (pocket.info(1).reason, pocket.payees()) == ("expired", [])
