"""The benchmark's baseline and rival produce the same bytes as our code. No test here depends on timing."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from bench import musig, reshare, speed
from bench.__main__ import tables_of
from bench.crypto import QUORUMS, Rivals, deal
from bench.machines import TimedWorld, sign, spend
from bench.measure import interleaved, percentile
from bench.table import Table, render


@pytest.mark.parametrize(("t", "n"), QUORUMS)
def test_the_baseline_does_the_whole_job(t: int, n: int) -> None:
    Rivals(deal(t, n)).check()


@pytest.mark.parametrize("way", musig.WAYS, ids=lambda way: way.name)
def test_the_baseline_of_musig2_does_the_whole_job(way: musig.Way) -> None:
    musig.Rivals(way).check()


def test_the_timed_steps_of_resharing_make_a_whole_change() -> None:
    change = reshare.Change(deal(2, 3).shares)
    assert change.deal() == change.check_all()[0].raw
    assert change.certify() in change.link
    assert change.recover().key == change.follow().key != change.epoch.key


@pytest.mark.parametrize(("target_ms", "has_failed"), [(0, True), (10**9, False)])
def test_resharing_fails_the_run_when_it_misses_its_target(monkeypatch, target_ms, has_failed) -> None:
    monkeypatch.setitem(reshare.TARGETS_MS, (2, 3), target_ms)
    assert reshare.table([deal(2, 3).shares], turns=1).has_failed == has_failed


def test_rivals_take_turns_and_preparation_is_not_timed() -> None:
    log: list[str] = []

    def rival(name: str) -> Callable[[], Callable[[], object]]:
        def prepare() -> Callable[[], object]:
            log.append(f"prepare {name}")
            return lambda: log.append(f"run {name}")

        return prepare

    taken = interleaved({"a": rival("a"), "b": rival("b")}, turns=4)
    assert set(taken) == {"a", "b"}
    assert log.count("run a") == log.count("run b") == 4 + 3
    assert all(log[i].replace("prepare", "run") == log[i + 1] for i in range(0, len(log), 2))
    assert {log[-2], log[-4]} == {"prepare a", "prepare b"}


def test_percentiles() -> None:
    values = [float(i) for i in range(100)]
    assert (percentile(values, 0.5), percentile(values, 0.99), percentile([7.0], 0.99)) == (50.0, 99.0, 7.0)


def test_a_table_is_shown_and_written() -> None:
    table = Table("t", "Title", ("what", "ms"), (("short", 1.234), ("a longer one", None)), ("a note",))
    assert render(table).splitlines() == [
        "Title",
        "",
        "what            ms",
        "------------  ----",
        "short         1.23",
        "a longer one     -",
        "  a note",
    ]
    assert json.loads(json.dumps(table.as_json()))["rows"] == [
        {"what": "short", "ms": 1.234},
        {"what": "a longer one", "ms": None},
    ]


def test_a_cluster_in_memory_is_charged_machine_by_machine() -> None:
    world = TimedWorld()
    wallet = world.make_wallet()
    world.spent_ms.clear()
    sign(world, wallet, spend(wallet, inputs=2, number=7))
    assert set(world.spent_ms) == {"client", "coord", "node0", "node1", "node2"}
    assert all(ms > 0 for ms in world.spent_ms.values())


def test_a_ratio_is_the_median_of_the_turns_and_is_held_against_its_limit() -> None:
    def row(bar: float) -> tuple[object, ...]:
        baseline, today = iter([1.0, 10.0, 20.0, 40.0]), iter([99.0, 5.0, 8.0, 36.0])
        return speed.compare("work", bar, [lambda: next(baseline), lambda: next(today)], turns=3)

    assert row(0.5) == ("work", 20.0, 8.0, "0.500", 0.5, "met")
    assert row(0.49)[-1] == "MISSED"


@pytest.mark.parametrize(
    ("part", "error"),
    [("sped", "no such part"), ("speed:pay,blok", "no such row: blok"), ("flood:x", "cannot")],
)
def test_an_unknown_part_or_row_is_refused_before_anything_is_measured(part: str, error: str) -> None:
    with pytest.raises(ValueError, match=error):
        tables_of(part)
