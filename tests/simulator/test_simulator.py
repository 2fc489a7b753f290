"""Seeds pass, are reproducible byte for byte, and fail when bugs are injected."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import lru_cache
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest
from simulator import __main__ as command
from simulator import ranges, reshares
from simulator.losses import Losses
from simulator.outcome import FAULTS, least_requests
from simulator.plants import PLANTS, Plant
from simulator.ranges import Told, seeds_of, tell
from simulator.rosters import FIRST_SEED
from simulator.seeds import FIRST_PROOF_SEED, Story, run_seed
from simulator.simulated import Kind, Shape, prepared
from worlds.repeats import FEW

from cluster.protocol.messages.statements import Statement
from cluster.protocol.records.signer.heads import LineageRecord
from cluster.protocol.records.table import read
from cluster.signer.node.members.member_rules import Delay
from cluster.signer.node.owner_commands import QuarantineEnded
from cluster.signer.node.recovery.rebuilding import HoldingHandler
from cluster.signer.peers.heads import HeadHandler
from cluster.signer.peers.heartbeats import BeatHandler
from cluster.signer.peers.lives import TWO_LIVES, Doubt, Lives

ROOT = Path(__file__).resolve().parents[2]
SPANS = os.environ.get("ASSENT_SIM_SEEDS", "1-3" if FEW else "1-12")
SEEDS = [seed for span in SPANS.split(",") for seed in seeds_of(span)]
LOOK_FOR = range(1, 25)
"""A planted bug is found within these seeds."""

unbroken = lru_cache(64)(run_seed)
"""The cached outcome of a seed, for tests that inject no bug."""


@pytest.mark.parametrize("seed", SEEDS)
def test_the_audit_finds_nothing_against_the_honest(seed: int) -> None:
    if reshares.changes_nodes(seed):
        assert reshares.run_seed(seed).faulty == "", f"make simulate SEEDS={seed}"
        return
    outcome = unbroken(seed)
    assert outcome.faulty == "", f"make simulate SEEDS={seed}"
    assert outcome.requests >= least_requests(seed)
    assert outcome.faults.total() >= FAULTS


def test_proofs_among_payments_and_faults_break_no_rule() -> None:
    outcome = run_seed(FIRST_PROOF_SEED + 3)
    assert outcome.faulty == ""
    assert outcome.proofs


def test_rosters_change_safely_in_mid_run() -> None:
    outcomes = [run_seed(seed) for seed in range(FIRST_SEED, FIRST_SEED + 6)]
    assert [outcome.faulty for outcome in outcomes] == [""] * 6
    assert all(outcome.faults["roster link"] for outcome in outcomes)
    assert any(outcome.faults["forged roster change"] for outcome in outcomes)


@pytest.mark.parametrize(
    ("bugs", "violation"),
    [
        ({"cluster.signer.node.members.members.delay_of": lambda *_: Delay()}, "early"),
        (
            {
                "cluster.protocol.members.quorum.majority": lambda _: 1,
                "cluster.protocol.members.effective._Signers.missing_to_add": lambda *_: 0,
                "cluster.protocol.members.effective._Signers.missing_to_remove": lambda *_: 0,
            },
            "no honest owner",
        ),
    ],
    ids=["no delay", "one node suffices"],
)
def test_a_planted_bug_in_roster_changes_is_found(bugs, violation, monkeypatch) -> None:
    for target, bug in bugs.items():
        monkeypatch.setattr(target, bug)
    assert any(violation in run_seed(seed).unlike for seed in range(FIRST_SEED + 11, FIRST_SEED, -1))


def test_a_seed_is_the_same_bytes_every_time() -> None:
    first = unbroken(3).digest
    assert unbroken(4).digest != first
    assert run_seed(3).digest == first
    program = "from simulator.seeds import run_seed; print(run_seed(3).digest)"
    done = subprocess.run(
        [sys.executable, "-c", program],
        cwd=ROOT,
        env=dict(os.environ, PYTHONPATH=".:tests", PYTHONHASHSEED="7"),
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout.strip() == first


@pytest.mark.parametrize("plant", PLANTS, ids=lambda plant: plant.planted.__name__)
def test_a_planted_bug_is_found(plant: Plant) -> None:
    for seed in dict.fromkeys((plant.likely_seed, *LOOK_FOR)):
        with plant.planted():
            outcome = run_seed(seed)
        if any(rule == plant.rule and plant.party in {"", f.party} for rule, f in outcome.breaches):
            assert unbroken(seed).breaches == ()  # the seed passes without the bug
            return
    pytest.fail(f"{plant.rule} found nothing")


def _always_two_lives(_: Lives, said: Statement) -> Doubt:
    return Doubt(TWO_LIVES, said, said)


BROKEN = {
    "nobody compares": (HeadHandler, "_compare", lambda *_: None, "was not noticed"),
    "quarantine holds nothing": (HeadHandler, "held", lambda *_: None, "signed in quarantine"),
    "budgets stay": (HeadHandler, "_exhaust_budgets", lambda *_: None, "with its old budgets"),
    "nodes give nothing back": (HoldingHandler, "_send_wallet", lambda *_: None, "was not signed"),
    "every peer looks like two": (Lives, "_check_fork", _always_two_lives, "which did nothing"),
    "nobody is echoed": (BeatHandler, "_echo", lambda *_: b"", "does not hear"),
}


@pytest.mark.parametrize("what", BROKEN)
def test_a_broken_guard_against_losses_is_found(what: str) -> None:
    owner, name, broken, said = BROKEN[what]
    with patch.object(owner, name, broken):
        assert any(
            said in run_seed(seed).faulty for seed in dict.fromkeys((6, 5, *LOOK_FOR))
        )  # the likeliest first


def test_seeds_lose_everything_that_can_be_lost() -> None:
    outcomes = [unbroken(seed) for seed in range(1, 31)]
    faults = sum((outcome.faults for outcome in outcomes), Counter[str]())
    for fault in ("coordinator's database lost", "older disk", "older disk in calm", "disk dead"):
        assert sum(count for kind, count in faults.items() if kind.startswith(fault)) > 1, fault
    assert sum(outcome.by_leaf for outcome in outcomes) > 1


def test_a_disk_that_dies_just_after_a_new_lineage_is_not_replaced_within_that_second(tmp_path: Path) -> None:
    """A node promises a new number only in a later second, and the audit takes a reused one for a fork."""
    story = Story(1, Random(1), prepared(Kind("frost", 2, 3)), tmp_path, False, Shape(vouched=False))
    world, lineages = story.world, []
    for _ in range(2):
        with patch.object(story.losses, "_honest", lambda: ["node0"]):
            story.losses.dead()
        world.answer("node0", QuarantineEnded())
        world.stop("node0")
        lineages += [
            it.lineage for it in map(read, world.seats["node0"].disk) if isinstance(it, LineageRecord)
        ]
    world.close()
    first, second = lineages
    assert first < second


def test_a_node_that_loses_a_lineage_before_any_peer_knows_it_may_sign_in_the_one_before() -> None:
    probe = Story.probe

    def lose_a_lineage_and_probe(story):
        world, losses = story.world, story.losses
        name = next(name for name in losses._honest() if name not in world.anchors)
        losses.first[name] = len(world.commits[name]) - 1  # the disk goes back to this commit
        below = len(world.seats[name].disk) + 1
        with patch.object(world, "hook", lambda _: ()):
            world.restart(name)
            world.answer(name, QuarantineEnded())
        assert losses._put_back(name, False, below)
        story.heal()
        probe(story)

    with patch.object(Story, "probe", lose_a_lineage_and_probe), patch.object(Losses, "strike"):
        outcome = run_seed(200_033)
    assert outcome.faulty == ""
    assert any("it may have signed with" in line for line in outcome.report.lines)
    assert all(outcome.losses.expects(gap) for result in outcome.report.results for gap in result.gaps)


def test_an_audit_that_takes_an_orderly_restore_for_a_fork_is_found() -> None:
    with patch("cluster.features.audit.heads._was_restored", return_value=False):
        assert any("its record log forked" in run_seed(seed).faulty for seed in (6, *LOOK_FOR))


def test_liars_are_seen_by_name() -> None:
    """The audit's findings against a compromised node are reported, not discarded."""
    seen = {f.party for seed in range(1, 12) for _, f in unbroken(seed).report.findings}
    assert seen & {"node0", "node1", "node2"}


# The command.


def told(*seeds: Told) -> object:
    def run(_: Iterable[int]) -> Iterator[Told]:
        yield from seeds

    return run


def test_a_violation_ends_it_with_the_way_to_replay_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    good = Told(7, "", 20, 9, Counter(kill=6), 0.5)
    bad = Told(8, "N3: node1: one nonce was used for 2 signatures", 20, 9, Counter(kill=6), 0.5)
    monkeypatch.setattr(sys, "argv", ["simulate", "7-9"])
    monkeypatch.setattr(command, "told_of", told(good, bad, good))
    assert command.main() == 1
    assert capsys.readouterr().out.splitlines() == [
        "seed 8 violates: N3: node1: one nonce was used for 2 signatures",
        "replay it with: make simulate SEEDS=8",
    ]
    monkeypatch.setattr(command, "told_of", told(good))
    assert command.main() == 0
    assert "no violation; 1 seeds, 20 requests, 9 signed, 6 faults" in capsys.readouterr().out


def test_a_machine_that_falls_over_is_a_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    def falls(seed: int) -> None:
        raise ValueError(f"at {seed}")

    monkeypatch.setattr(ranges, "run_seed", falls)
    assert tell(5).faulty == "it fell over: ValueError: at 5"


@pytest.mark.parametrize("text", ["", "x", "9-3", "-4", "1-2-3"])
def test_what_is_no_range_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"no seeds|invalid literal"):
        seeds_of(text)
    assert list(seeds_of("7")) == [7]
    assert list(seeds_of("7-9")) == [7, 8, 9]
