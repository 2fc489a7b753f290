"""Killing the host or a member at any message or commit of a channel with stock lnd loses nothing.

Two lives without a kill give the points. `ASSENT_CHANNEL_KILLS` is the number of points for each stage, or `all`.
`all:2/8` takes the second of eight parts. pytest's `-s` shows each point.
"""

import os
from itertools import zip_longest
from zlib import crc32

import pytest
from worlds.channel_cluster import channel_cluster
from worlds.channel_kills import SATS, STAGES, Lives, MortalCluster
from worlds.lnd import TAPROOT, Lnd

KILLS, _, SHARE = os.environ.get("ASSENT_CHANNEL_KILLS", "").partition(":")

pytestmark = [
    pytest.mark.lnd,
    pytest.mark.patient,
    pytest.mark.skipif(not KILLS, reason="set ASSENT_CHANNEL_KILLS=1 or all"),
]

LIVES = (("lnd opens", "htlc", "lnd closes"), ("we open", "we close"))
ROUNDS = 4
"""The rounds of `LIVES` in one cluster. Its policy lets peers open 9 channels a week, and a kill can waste one."""

# lnd remembers a channel that we never funded for 2,016 blocks, and by default takes no second one in that time.
FLAGS = (TAPROOT, "--maxpendingchannels=100", "--minbackoff=500ms", "--maxbackoff=1s")


def chosen(points):
    """Return rounds that have at most one point of each stage, in an order that depends on the names alone."""
    print(f"{len(points)} points", flush=True)
    part, parts = map(int, (SHARE or "1/1").split("/"))
    mixed = sorted(points, key=lambda point: crc32(str(point).encode()))
    mine = [point for point in mixed if crc32(str(point).encode()) % parts == part - 1]
    rounds = list(zip_longest(*([point for point in mine if point.stage == stage] for stage in STAGES)))
    return [dict(zip(STAGES, each, strict=True)) for each in rounds[: None if KILLS == "all" else int(KILLS)]]


def run_round(lives, points):
    if lacking := 2 * len(LIVES) - len(lives.world.listing()["books"]):
        lives.world.deal(lacking)
    for stages in LIVES:
        if not points or any(points[stage] for stage in stages):
            lives.live({stage: points.get(stage) for stage in stages})


@pytest.fixture
def lnd(btcd, tmp_path):
    with Lnd(tmp_path / "lnd", btcd, FLAGS) as node:
        yield node


def test_a_kill_at_any_message_or_commit_loses_nothing(btcd, lnd, tmp_path_factory):
    rounds, killed, missed = [{}], [], []
    while rounds:
        with channel_cluster(tmp_path_factory.mktemp("kills"), btcd, kind=MortalCluster) as world:
            lnd.fund(4 * ROUNDS * SATS)
            lives = Lives(world, lnd, killed, missed)
            for _ in range(ROUNDS):
                if rounds:
                    points = rounds.pop(0)
                    run_round(lives, points)
                    rounds = rounds if points else chosen(lives.found)
    assert len(killed) > len(missed)
