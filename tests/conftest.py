"""How hard Hypothesis searches: `ASSENT_HYPOTHESIS` is default, ci (the same examples every time) or long."""

from __future__ import annotations

import faulthandler
import os
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, settings
from worlds.ports import free_port

from taproot import Leaf, WalletKey, WalletPath
from taproot.wallet import Child, _Derived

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
        patch.setattr("cluster.cli.call.conceal_process", lambda: None)
        yield


@pytest.fixture(scope="session", autouse=True)
def _local_clusters_keep_their_ports() -> Iterator[None]:
    """A roster names its port for a whole run; the system would give that port to others in between."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("cluster.demo.local_cluster._free_port", free_port)
        yield


@pytest.fixture(scope="session", autouse=True)
def _an_address_is_derived_once_for_all_machines() -> Iterator[None]:
    """Machines of one wallet share what follows from its public keys: deriving it is most of the time of a story."""
    known: dict[object, dict[WalletPath, Child]] = {}
    begin = _Derived.__init__

    def beginning(
        derived: _Derived, key: WalletKey, quorum: tuple[Leaf, ...], recovery: tuple[Leaf, ...]
    ) -> None:
        begin(derived, key, quorum, recovery)
        derived._children = known.setdefault((key, quorum, recovery), derived._children)
        while len(known) > 16:
            del known[next(iter(known))]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_Derived, "__init__", beginning)
        yield
