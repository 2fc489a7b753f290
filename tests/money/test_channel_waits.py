"""`--wait` ends neither early nor late, on the simulated clock."""

import time
from pathlib import Path

import pytest
from money.test_channel_money import cluster, made, purse  # noqa: F401
from worlds.channel_members import HOST

from cluster import errors
from cluster.features.channels.protocol.clients.payments import PayTrouble

# ruff: noqa: F811 -- fixtures


def waited_s(purse, *words, fails=5):
    started = time.monotonic()
    purse(*words, fails=fails)
    return time.monotonic() - started


@pytest.mark.parametrize(("wait", "expected_s"), [("0s", 6), ("8s", 8)])
def test_a_held_payment(purse, cluster, wait, expected_s):
    purse("pay", cluster.peer_invoice(1_000)[0], "--wait", "0s")  # members that have just started are slow
    (text, _), cluster.peer.network.is_holding = cluster.peer_invoice(5_000), True
    assert waited_s(purse, "pay", text, "--wait", wait) == pytest.approx(expected_s, abs=1.5)
    assert "on their way" in purse.out
    cluster.peer.release()


def test_a_payment_that_waits_for_people(purse, cluster):
    cluster.be_paid(cluster.invoice(90_000_000))
    text, _ = cluster.peer_invoice(60_000_000)
    assert waited_s(purse, "pay", text, "--wait", "7s") == pytest.approx(7, abs=1.5)


def test_a_silent_host(purse, cluster, monkeypatch):
    # Beside a host at rest, the simulated clock would jump seconds past the end of a wait.
    monkeypatch.setattr("cluster.features.channels.host.resting.may_rest", lambda wallets: False)
    ours, (theirs, _) = purse("invoice", "create", "5sat")["invoice"], cluster.peer_invoice(5_000)
    cluster.lie, code = lambda news: None, errors.PeerError.exit_code
    for words, wait_s in (
        (("pay", theirs), 6),
        (("invoice", "status", ours), 3),
        (("invoice", "status", ours), 30),
    ):
        assert waited_s(purse, *words, "--wait", f"{wait_s}s", fails=code) == pytest.approx(wait_s, abs=1.5)


def test_a_stopped_host(purse, cluster):
    ours = purse("invoice", "create", "5sat")["invoice"]
    (text, _), cluster.peer.network.is_holding = cluster.peer_invoice(5_000), True
    purse("pay", text, "--wait", "0s", fails=5)
    cluster.stop(HOST)  # the simulated clock now jumps seconds ahead, to the next event
    assert waited_s(purse, "pay", text, "--wait", "25s") == pytest.approx(28, abs=3)
    assert "does not answer" in purse.out
    code = errors.PeerError.exit_code
    assert waited_s(purse, "invoice", "status", ours, "--wait", "25s", fails=code) == pytest.approx(28, abs=3)


def test_the_manual_explains_every_tag_with_which_a_payment_waits_or_fails():
    page = (Path(__file__).parents[2] / "docs/reference/error-codes.md").read_text()
    assert not [tag for tag in PayTrouble if f"`{tag}`" not in page]
