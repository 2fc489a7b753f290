"""Create or reopen the device that is being set up: its data directory, name, seed and seed phrase."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from msgspec.structs import replace

from assent._device.directory.datadir import clear_half_made, kdf_cost, unused_datadir
from assent._device.directory.setup_progress import (
    PROGRESS_VERSION,
    Invited,
    Progress,
    load_progress,
    store_progress,
)
from assent._device.joining.device import Device
from assent._device.joining.owner import Owner
from assent._device.settings.mainnet import acknowledge_mainnet
from cluster.errors import StateError
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.features.pairing.protocol.pairing import MAX_NAME, check_name
from cluster.features.pairing.protocol.planning import TREASURER
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import COMPANION_ROLES, read_config
from cluster.protocol.keys.seed import Seed

__all__ = ["back_up_seed", "begin_setup", "device_name", "open_device", "setup_datadir", "setup_lock"]


def setup_datadir(root: Path | None, network: str) -> DataDir:
    """Return the data directory for a new or interrupted set-up. Raise StateError if a party already uses it."""
    datadir = DataDir.locate(root, network)
    if load_progress(datadir, "node", Progress) is None:
        for candidate in (datadir, *map(datadir.beside, COMPANION_ROLES)):
            if exists(candidate.config_file):
                config = read_config(candidate)
                raise StateError(
                    f"{candidate.path} already holds the {config.role} {config.name}, so nothing was changed; "
                    "choose another --datadir for a new device",
                    code="datadir-exists",
                )
        unused_datadir(root, network)
    return datadir


@contextmanager
def setup_lock(datadir: DataDir, command: str) -> Iterator[None]:
    """Lock a data directory while it is being set up, so that two set-ups cannot overwrite each other's files.

    `command` is "start" for `assent start`, or "join" for `assent join`. Raises StateError if the directory is
    already locked, or if it holds an interrupted set-up by the other command.
    """
    created = [directory for directory in (datadir.path, datadir.root) if not exists(directory)]
    try:
        for directory in (datadir.root, datadir.path):
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(datadir.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise StateError(f"cannot create {datadir.path}: {(error.strerror or '').lower()}") from None
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            raise StateError(
                f"`assent start` or `assent join` is already running in {datadir.path}", code="setup-running"
            ) from None
        _check_same_command(datadir, command)
        yield
    finally:
        os.close(descriptor)
        with suppress(OSError):  # only empty directories are removed
            for directory in created:
                directory.rmdir()


@contextmanager
def begin_setup(datadir: DataDir, command: str, owner: Owner) -> Iterator[None]:
    """Hold `setup_lock` during the block. On mainnet, enter it only once the owner has acknowledged the risk."""
    with setup_lock(datadir, command):
        if datadir.network == MAINNET:
            acknowledge_mainnet(datadir, owner.mainnet_acknowledgement)
        yield


def _check_same_command(datadir: DataDir, command: str) -> None:
    progress = load_progress(datadir, "node", Progress)
    has_invited = load_progress(datadir.beside("coordinator"), "coordinator", Invited) is not None
    other = "join" if command == "start" else "start"
    if progress is not None and (
        has_invited if other == "start" else progress.invitation and not has_invited
    ):
        raise StateError(
            f"`assent {other}` was interrupted in {datadir.path}; run it again to resume, or choose another "
            "--datadir for a new device",
            code="setup-interrupted",
        )


def device_name(datadir: DataDir, owner: Owner, suggestion: str, max_length: int = MAX_NAME) -> str:
    """Return this device's stored name, or ask for a name if it is new. Raise UsageError for an invalid name."""
    if exists(datadir.seed_file):
        return read_config(datadir).name
    return check_name(owner.device_name(suggestion), max_length)


def open_device(
    datadir: DataDir, owner: Owner, role: str, name: str, kdf_memory_mib: int | None
) -> tuple[Device, Progress]:
    """Unlock the device of an interrupted set-up, or create a new one. Return it with its progress."""
    cost, progress = kdf_cost(kdf_memory_mib), load_progress(datadir, role, Progress)
    if progress is not None and exists(datadir.seed_file):
        passphrase, seed = owner.unlock(datadir)
        return Device(datadir, read_config(datadir).role, name, seed, passphrase, cost), progress
    if progress is not None and progress.on_paper:
        raise StateError(
            f"{datadir.seed_file} is missing; restore it from its seed phrase or rebuild this device with "
            "`assent recover`, or choose another --datadir for a new device",
            code="seed-missing",
        )
    passphrase = owner.new_passphrase()
    if progress is not None:
        clear_half_made(datadir)
    datadir.create()
    progress = Progress(PROGRESS_VERSION)
    store_progress(
        datadir, role, progress
    )  # first, so that files left by an interruption are recognised as unfinished
    device = Device(datadir, role, name, Seed(os.urandom(32)), passphrase, cost)
    device.make(roles=(TREASURER,) if role == "person" else ())
    return device, progress


def back_up_seed(device: Device, progress: Progress, owner: Owner) -> Progress:
    """Have the owner write down the seed phrase, unless that is done. Return the updated progress."""
    if not progress.on_paper:
        owner.record_seed_phrase(device.name, device.seed.words())
        progress = replace(progress, on_paper=True)
        store_progress(device.datadir, device.role, progress)
    return progress
