# tier: all
"""A loop out's first claim waits for the state store, and its later ones never do."""

# ruff: noqa: F811

import pytest
from worlds.homely import PASS
from worlds.paper_loops import lending, looper  # noqa: F401
from worlds.stored_channels import Machines
from worlds.stored_clients import take_over

from assent._client.channels.loop_out.driver import LoopDriver
from assent._client.channels.loop_out.rules import SAFE_BLOCKS
from assent._client.keeping import NotKept


@pytest.fixture
def machines(looper, monkeypatch, tmp_path):
    """A client with a store, whose loop out is ready for its first claim."""
    made = Machines(looper, monkeypatch, tmp_path)
    looper.start("--key", "refill")
    looper.lock()
    yield made
    made.stop()


def follow(looper, fails=5):
    return looper("channel", "loop-outs", "refill", "--wait", "0s", *PASS, fails=fails)


def test_the_first_claim_leaves_once_the_store_holds_it(looper, machines):
    with looper.opened() as (_, wallet):
        wallet.sync()
        driver = LoopDriver(wallet, looper.keys)
        with machines.hanging() as waits:
            driver.step()
            assert "state store" in looper.step().detail
        assert (waits, looper.node.offered) == ([], [])
        machines.keep()
        driver.step()
    assert looper.node.offered


@pytest.mark.parametrize("change", ["late", "cancelled", "stale"])
def test_a_store_that_comes_back_late_releases_no_unsafe_claim(looper, machines, change):
    machines.faults.is_down = True
    looper.step()
    if change == "late":
        looper.leave(SAFE_BLOCKS - 1)
    elif change == "cancelled":
        looper("cancel", "refill", "--wallet", "channels", fails=5)
    else:
        looper.node.age_s = 7_201
    machines.restart()
    machines.faults.is_down = False
    machines.keep()
    looper.step()
    if change != "stale":
        machines.keep()
        machines.replace_writer()
        assert looper.step().status == "failing"
    assert not looper.node.offered


def test_a_deposed_writer_keeps_the_preimage_and_reports_no_failure(looper, machines):
    machines.depose()
    follow(looper)
    looper.leave(SAFE_BLOCKS - 1)
    assert "loop_out" not in follow(looper)
    [listed] = looper("channel", "loop-outs")["loop_outs"]
    assert (listed["code"], listed["final"]) == ("", False)
    assert not looper.node.offered


@pytest.mark.parametrize("is_deposed", [False, True])
@pytest.mark.parametrize("is_repeat", [False, True])
def test_later_claims_never_wait_for_the_store(looper, machines, is_deposed, is_repeat):
    follow(looper)
    first = looper.node.offered[-1]
    if is_deposed:
        machines.depose()
        with pytest.raises(NotKept):
            machines.keep()
    looper.leave(2)
    with machines.hanging() as waits:
        result = looper.start("--key", "refill") if is_repeat else follow(looper)
    assert result["loop_out"]["status"] == "claiming"
    assert not waits and looper.node.offered[-1].outputs[0].sats < first.outputs[0].sats


@pytest.mark.parametrize("stage", ["unkept", "kept", "broadcast"])
def test_the_new_writer_finishes_a_loop_out(looper, machines, stage):
    machines.faults.is_down = True
    looper.step()
    machines.restart()
    if stage != "unkept":
        machines.faults.is_down = False
        machines.keep()
        machines.faults.is_down = True
    if stage == "broadcast":
        looper.step()
        assert looper.node.offered
        looper.leave(SAFE_BLOCKS - 1)
    machines.replace_writer()
    looper.node.offered.clear()
    follow(looper)
    looper.settle()
    looper.confirm_claim()
    assert "received_sats" in str(looper.start("--key", "refill", fails=0))
    assert len(looper.provider.swaps) == 1


def test_a_writer_that_returns_does_not_give_up_a_claim_that_another_may_have_broadcast(looper, machines):
    with machines.hanging():
        looper.step()
    machines.keep()
    machines.depose()
    looper.leave(SAFE_BLOCKS - 1)
    take_over(looper.datadir, looper.keys)
    assert looper.step().status == "claiming" and looper.node.offered
