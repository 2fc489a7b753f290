# tier: ci
"""Nobody is locked out: each thing that the manual calls survivable is lost, and the coins reach their owner.

`ASSENT_LOSSES=all` loses everything for every kind of wallet; without it each loss and each kind has its turn.
"""

from __future__ import annotations

import os
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache
from itertools import groupby
from pathlib import Path
from tempfile import mkdtemp

import pytest
from losses.clusters import at_rest, enroll, make
from losses.kinds import KINDS, Kind
from losses.losses import LOSSES, Loss
from losses.operator import Operator
from worlds.repeats import FEW

Cell = tuple[Kind, Loss]


def in_turn(cells: list[Cell]) -> Iterator[Cell]:
    """Each loss once, of the thing and for the kind of wallet that had the fewest turns before."""
    turns = Counter[object]()
    for _, same in groupby(cells, lambda cell: cell[1].story):
        kind, loss = min(same, key=lambda cell: (turns[cell[0]], turns[cell[1].what]))
        turns.update((kind, loss.what))
        yield kind, loss


CELLS = [(kind, loss) for loss in LOSSES for kind in KINDS if loss.survives(kind)]
if os.environ.get("ASSENT_LOSSES") != "all":
    CELLS = list(in_turn(CELLS))
if FEW:
    CELLS = [(kind, loss) for kind, loss in CELLS if f"{kind}-{loss}" == "any-two-disk home"]


@pytest.fixture(scope="session")
def made(tmp_path_factory: pytest.TempPathFactory) -> Callable[[Kind], Path]:
    """A cluster at rest for each kind of wallet, made when it is first asked for."""
    folder = tmp_path_factory.mktemp("losses")

    @cache
    def enrolled() -> Path:
        return enroll(Path(mkdtemp(dir=folder)))

    @cache
    def of(kind: Kind) -> Path:
        root = Path(mkdtemp(dir=folder))
        return make(kind, shutil.copytree(enrolled(), root, dirs_exist_ok=True))

    return of


@pytest.mark.parametrize(("kind", "loss"), CELLS, ids=str)
def test_the_coins_reach_their_owner(
    kind: Kind, loss: Loss, made: Callable[[Kind], Path], tmp_path: Path
) -> None:
    with at_rest(kind, made, tmp_path / "c") as cluster:
        desk = Operator(cluster, kind)
        loss.story(desk, loss.what)
        print(f"{loss}: {time.monotonic() - desk.lost_at:.0f} s")
