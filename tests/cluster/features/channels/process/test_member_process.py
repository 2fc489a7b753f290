"""A member's event loop may rest only because its threads wake it."""

import select
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from worlds.channels import Cluster
from worlds.waiting import eventually

from cluster.features.channels.process.member_process import MemberProcess
from cluster.features.channels.process.watch import POLL_S, ChannelWatch, _Followed
from cluster.features.channels.signer.chain.chain_work import Broadcasts
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config
from cluster.protocol.machine.step import Now


@pytest.fixture
def chain():
    return SimpleNamespace(catch_up=None, listeners=[], has_news=False)


@pytest.fixture
def process(tmp_path, monkeypatch, chain):
    monkeypatch.setattr(ChannelWatch, "_run", lambda watch: None)
    world = Cluster(books=0)
    name, store = world.node_names[0], SimpleNamespace(path=tmp_path, reusable_bytes=int)
    party = SimpleNamespace(
        datadir=DataDir(tmp_path, "regtest"), config=Config("node", name, "regtest"), store=store
    )

    def do(act):
        world.perform(name, act(world.now, world.entropy()))

    with ExitStack() as stack:
        process = MemberProcess(party, world.node(name), bytes(32), do, stack, chain)
        assert not process.is_at_rest()
        process.look()
        assert process.is_at_rest() and not is_woken(process)
        yield process


def is_woken(process):
    return bool(select.select(process.pollables(), (), (), 0)[0])


def test_a_report_of_the_chain_wakes_the_loop_until_it_is_taken(process, chain):
    process.watch._wake.clear()
    for listener in chain.listeners:
        listener()
    assert process.watch._wake.is_set()
    for chain.has_news in (True, False):
        assert is_woken(process)
        process.look()
    assert not is_woken(process)


def test_the_outcome_of_a_broadcast_wakes_the_loop_once(process):
    for is_new in (True, False):
        process.watch._show_broadcasts(b"w", Broadcasts((), ("refused",)))
        assert is_woken(process) is is_new
        process.look()


def test_an_answer_for_a_fellow_wakes_the_loop(process):
    process._shared._prover.ask(SimpleNamespace(fellow=b"f"))
    eventually(lambda: is_woken(process))
    assert process._shared.has_answers


def test_the_loop_does_not_rest_before_the_thread_has_all_work(process):
    process.watch._work = {}
    assert not process.is_at_rest()
    process.look()
    assert process.is_at_rest()


@pytest.mark.parametrize(
    ("asleep_ms", "change", "pauses"),
    [
        pytest.param(0, {}, 4, id="nothing"),
        pytest.param(600_000, {}, 1, id="suspend"),
        pytest.param(0, {"offers": {b"c": None}}, 1, id="broadcast"),
        pytest.param(0, {"refused": {(b"t", 0): 1}}, 1, id="refusal"),
        pytest.param(0, {"coins_version": (1, None)}, 1, id="coins"),
    ],
)
def test_a_silent_backend_delays_the_scan_only_if_nothing_else_happens(
    process, monkeypatch, asleep_ms, change, pauses
):
    watch, waits = process.watch, []

    def wait(seconds):
        waits.append(seconds)
        return len(waits) > 9

    def clock():
        return Now(0, int(sum(waits) * 1_000), asleep_ms if waits else 0)

    fields = {"coins_version": (0, None), "sight": SimpleNamespace(refused={})} | change
    watch._followed = {b"w": _Followed(None, SimpleNamespace(version=int), **fields)}
    watch._source, watch._poll_s, watch._wake.wait = SimpleNamespace(is_quiet=lambda: True), POLL_S, wait
    monkeypatch.setattr("cluster.features.channels.process.watch.system_clock", clock)
    watch._pause()
    assert len(waits) == pauses
