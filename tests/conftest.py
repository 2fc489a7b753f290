"""What all tests share, and their order.

How hard Hypothesis searches: `ASSENT_HYPOTHESIS` is default, ci (the same examples every time) or long.
"""

from __future__ import annotations

import faulthandler
import gc
import os
from collections.abc import Iterator
from pathlib import Path
from zlib import crc32

import pytest
from e2e.terminals import Person
from hypothesis import HealthCheck, settings
from worlds import once
from worlds.ports import free_port

from cluster.roster.roster import WORDS_MEMORY_BYTES

pytest_plugins = ["worlds.skipped", "worlds.last_error"]

HERE = Path(__file__).parent
WAITING = {"chain", "e2e", "lightning", "losses", "money", "phone", "stored"}
LONGEST = {"test_crashes", "test_phone_in_hand", "test_simulator", "test_tour", "test_losses"}

EVERYWHERE = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow], print_blob=True)

settings.register_profile("default", EVERYWHERE, max_examples=50)
settings.register_profile("ci", EVERYWHERE, max_examples=50, derandomize=True)
settings.register_profile("long", EVERYWHERE, max_examples=2000)
settings.load_profile(os.environ.get("ASSENT_HYPOTHESIS", "default"))


@pytest.fixture(autouse=True)
def _until_it_ends(request: pytest.FixtureRequest) -> None:
    """A test marked `patient` is not ended by the clock that ends one that hangs (`faulthandler_timeout`)."""
    if request.node.get_closest_marker("patient"):
        faulthandler.cancel_dump_traceback_later()


@pytest.fixture(scope="session", autouse=True)
def _commands_conceal_only_themselves() -> Iterator[None]:
    """A command that is run inside this process must not take core dumps from all tests after it, for good."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent.cli.call.conceal_process", lambda: None)
        yield


@pytest.fixture(scope="session", autouse=True)
def _local_clusters_keep_their_ports() -> Iterator[None]:
    """A roster names its port for a whole run; the system would give that port to others in between."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent.demo.local_cluster._free_port", free_port)
        yield


@pytest.fixture(scope="session", autouse=True)
def _nothing_is_done_twice() -> Iterator[None]:
    """Only for tests: the bench uses the same worlds and people, and measures all of their work."""
    with pytest.MonkeyPatch.context() as patch:
        for share in (once.addresses, once.signatures, once.texts, once.commands):
            share(patch)
        patch.setattr(Person, "is_warm", True)
        yield


@pytest.fixture(scope="session", autouse=True)
def _twelve_words_are_cheap() -> Iterator[None]:
    """In this process and the warm ones. The real ones take a second for each roster, charter and wallet."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("cluster.roster.roster.WORDS_MEMORY_BYTES", 8 * 1024)
        yield


@pytest.fixture
def real_words() -> Iterator[None]:
    """For tests that compare twelve words with known ones, or with those of a process that starts from nothing."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("cluster.roster.roster.WORDS_MEMORY_BYTES", WORDS_MEMORY_BYTES)
        yield


def pytest_configure() -> None:
    """Collecting makes a million objects and little garbage."""
    gc.set_threshold(50_000)


def pytest_collection_finish() -> None:
    """What is there now stays to the end."""
    gc.freeze()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Workers take whole files. Those that wait are spread among those that compute, and none comes late."""
    files = list(dict.fromkeys(item.path for item in items))
    waiting = [file for file in files if file.parent.parent == HERE and file.parent.name in WAITING]
    computing = [file for file in files if file not in waiting]
    waiting.sort(key=lambda file: crc32(file.name.encode()))  # neighbours wait alike
    places = {file: at / len(computing) for at, file in enumerate(computing)}
    places |= {file: 0.7 * at / len(waiting) for at, file in enumerate(waiting)}
    places |= {file: -1 for file in files if file.stem in LONGEST}
    items.sort(key=lambda item: places[item.path])
