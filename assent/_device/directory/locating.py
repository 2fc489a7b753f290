"""Find the data directory that a command is meant for."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from cluster.errors import StateError, UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import NEXT_KEY, DataDir
from cluster.io.storage.files import fsync_directory

__all__ = [
    "NETWORKS",
    "NEXT_KEY",
    "RETIRED",
    "SUCCESSOR",
    "find_datadir",
    "find_lone_oracle",
    "find_oracle",
    "finish_exchange",
]

NETWORKS = ("regtest", "signet", "testnet4", "mainnet")

SUCCESSOR, RETIRED = "successor", "retired"
"""The subdirectories of a node's new seed phrase before it counts, and of its old one afterwards."""


def find_datadir(
    root: Path | None, network: str | None, role: str = "", *, any_release: bool = False
) -> DataDir:
    """Find and return the data directory that a command should use.

    Args:
        root: the `--datadir` value, or None for the default location.
        network: the network's name. May be None if `root` holds only one network.
        role: `coordinator` or `client`, to select that subdirectory on a device that ran `assent start`.
        any_release: accept a newer release's directory too, to stop or freeze the processes that run on it.

    Raises:
        StateError: there is no data directory.
        UsageError: `root` holds several networks, and `network` is None.
    """
    for name in NETWORKS:
        finish_exchange(DataDir.locate(root, name))
    _refuse_oracle(root, network)
    datadir = DataDir.locate(root, network or _only_network(root))
    datadir.open(any_release=any_release)
    companion = datadir.beside(role)
    if not role or not exists(companion.config_file):
        return datadir
    companion.open()
    return companion


def find_oracle(root: Path | None, network: str | None) -> DataDir | None:
    """Return the data directory of a standalone oracle in `root` or in its subdirectory `oracle`, if there is one."""
    places = [DataDir.locate(root, name) for name in ((network,) if network else NETWORKS)]
    places += [place.beside("oracle") for place in places]
    found = [place for place in places if os.path.exists(place.oracle_settings_file)]
    if len(found) > 1:
        names = ", ".join(place.network for place in found)
        raise UsageError(
            f"{found[0].root} has oracles for several networks ({names})", code="ambiguous-network"
        )
    return next(iter(found), None)


def find_lone_oracle(root: Path | None, network: str | None) -> DataDir | None:
    """Like `find_oracle`, but return None if `root` also holds a cluster member, which most commands then mean."""
    places = [DataDir.locate(root, name) for name in ((network,) if network else NETWORKS)]
    return None if any(os.path.exists(place.config_file) for place in places) else find_oracle(root, network)


def finish_exchange(datadir: DataDir) -> None:
    """Move a node's successor to the place that the old node has left, even if a crash came in between."""
    successor = datadir.beside(SUCCESSOR)
    if os.path.exists(datadir.beside(RETIRED).seed_file) and not os.path.exists(datadir.path):
        with suppress(OSError):  # another process may have been quicker
            successor.path.rename(datadir.path)
            fsync_directory(datadir.root)
            successor.root.rmdir()


def _refuse_oracle(root: Path | None, network: str | None) -> None:
    places = [DataDir.locate(root, name) for name in ((network,) if network else NETWORKS)]
    if any(os.path.exists(place.config_file) for place in places):
        return
    if any(
        os.path.exists(at.oracle_settings_file) for place in places for at in (place, place.beside("oracle"))
    ):
        raise StateError(
            f"{places[0].root} is a standalone oracle's directory, and has no wallet; start the oracle with "
            "`assent oracle run`; `oracle key`, `status`, `health`, `doctor`, `metrics`, `passphrase` and `stop` "
            "also work here",
            code="no-datadir",
        )


def _only_network(root: Path | None) -> str:
    root = DataDir.locate(root, NETWORKS[0]).root
    networks = [name for name in NETWORKS if exists(root / name / "config.yaml")]
    if not networks:
        raise StateError(
            f"no data directory in {root}; create a wallet with `assent start` or `assent join`",
            code="no-datadir",
        )
    if len(networks) > 1:
        raise UsageError(f"{root} has several networks ({', '.join(networks)})", code="ambiguous-network")
    return networks[0]
