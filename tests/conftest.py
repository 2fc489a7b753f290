"""Fixtures that all tests share, and the order in which test files run.

`ASSENT_HYPOTHESIS` selects the Hypothesis profile: ci (the same examples every time), random or long.
"""

from __future__ import annotations

import faulthandler
import gc
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from zlib import crc32

import pytest
from e2e.terminals import Person
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers
from worlds import once, shared
from worlds.ports import free_port

from cluster.protocol.roster.roster import WORDS_MEMORY_BYTES

pytest_plugins = ["tiers.selection", "tiers.summary", "worlds.last_error"]

HERE = Path(__file__).parent
WAITING = {"chain", "e2e", "faults", "lightning", "losses", "money", "phone", "service", "stored", "ui"}
LONGEST = {
    "test_crashes", "test_phone_in_hand", "test_simulator", "test_tour", "test_losses",
    "test_payments_with_lnd", "test_bad_day_with_lnd", "test_new_nodes", "test_stored_devices",
    "test_demo", "test_unattended", "test_dashboard", "test_stored_clusters",
}  # fmt: skip

os.environ["ASSENT_DISK_RESERVE_MIB"] = "0"  # no test may depend on this machine's free space

EVERYWHERE = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow], print_blob=True)

settings.register_profile("random", EVERYWHERE, max_examples=50)
settings.register_profile("ci", EVERYWHERE, max_examples=50, derandomize=True)
settings.register_profile("long", EVERYWHERE, max_examples=2000)
settings.load_profile(os.environ.get("ASSENT_HYPOTHESIS", "ci"))
# Hypothesis also draws the constants of all loaded modules, which depend on what a worker has run before.
# Neither the usual examples nor those of a soak's seed could then be repeated.
providers.is_local_module_file = lambda _: False


@pytest.fixture(autouse=True)
def _no_timeout_when_patient(request: pytest.FixtureRequest) -> None:
    """Cancel `faulthandler_timeout` for tests marked `patient`."""
    if request.node.get_closest_marker("patient"):
        faulthandler.cancel_dump_traceback_later()


@pytest.fixture(scope="session", autouse=True)
def _keep_core_dumps() -> Iterator[None]:
    """Stop in-process commands from disabling core dumps for the rest of the test run."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent.cli.common.call.conceal_process", lambda: None)
        yield


@pytest.fixture(scope="session", autouse=True)
def _local_clusters_keep_their_ports() -> Iterator[None]:
    """Give local clusters reserved ports: a roster fixes its port, which the OS could reuse during a restart."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent.demo.local_cluster.free_port", free_port)
        patch.setattr("assent.demo.lightning.free_port", free_port)
        yield


@pytest.fixture(scope="session", autouse=True)
def _cache_pure_work(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[None]:
    """Cache repeated pure work. This is a fixture because the benchmarks share the harnesses and must not cache."""
    with pytest.MonkeyPatch.context() as patch:
        own = tmp_path_factory.getbasetemp()
        patch.setattr(
            shared, "folder", (own.parent if "PYTEST_XDIST_WORKER" in os.environ else own) / "results"
        )
        shared.folder.mkdir(exist_ok=True)
        for share in (once.addresses, once.signatures, once.texts, once.commands):
            share(patch)
        if pytestconfig.option.tier in {"quick", "ci"}:  # the later tiers run the same tests without this
            once.primitives(patch)
        patch.setattr(Person, "is_warm", True)
        yield


@pytest.fixture(scope="session", autouse=True)
def _cheap_fingerprints() -> Iterator[None]:
    """Make fingerprints cheap in this process and in warm workers; a real one takes a second to compute."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 8 * 1024)
        yield


@pytest.fixture
def real_words() -> Iterator[None]:
    """Restore the real fingerprint cost, for comparisons with known values or with a newly started process."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", WORDS_MEMORY_BYTES)
        yield


def pytest_configure() -> None:
    """Run the garbage collector less often: collection creates a million objects and little garbage."""
    gc.set_threshold(50_000)


def pytest_sessionstart() -> None:
    """Handle Ctrl-C also in a background job, which inherits an ignored SIGINT and would pass that on to commands."""
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_collection_finish() -> None:
    """Exclude the objects created by collection from later garbage collections."""
    gc.freeze()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Order the test files for parallel workers, which take whole files.

    The longest files go first. Files that mostly wait are spread among the first 70% of the CPU-bound ones.
    """
    files = list(dict.fromkeys(item.path for item in items))
    waiting = [file for file in files if file.parent.parent == HERE and file.parent.name in WAITING]
    computing = [file for file in files if file not in waiting]
    # shuffle: files of one directory wait for similar times
    waiting.sort(key=lambda file: crc32(file.name.encode()))
    places = {file: at / len(computing) for at, file in enumerate(computing)}
    places |= {file: 0.7 * at / len(waiting) for at, file in enumerate(waiting)}
    places |= {file: -1 for file in files if file.stem in LONGEST}
    items.sort(key=lambda item: places[item.path])


def pytest_runtest_teardown() -> None:
    """Keep a `--log-format` that a test gave in this process from reaching the processes of later tests."""
    os.environ.pop("ASSENT_LOG_FORMAT", None)
