"""The seed that a client takes once the roster lists it, and whether the present one was stolen."""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path

from msgspec import DecodeError, Struct, json

from assent._device.directory.locating import NEXT_KEY
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.party import seal_seed
from cluster.protocol.keys.sealed import cost_of
from cluster.protocol.keys.seed import Seed

__all__ = ["KeyPlan", "delete_plan", "plan_seed", "planning_client", "read_plan", "write_plan"]


class KeyPlan(Struct, frozen=True):
    """The successor's public keys.

    Args:
        stolen_ms: the time from which a thief may have had the present seed, or None.
        obstacle: why the last attempt to change the keys failed, or "".
    """

    identity: bytes
    transport: bytes
    stolen_ms: int | None = None
    obstacle: str = ""


def planning_client(device: DataDir) -> DataDir | None:
    """Return the data directory of a device's client if it has a plan."""
    return next((place for place in (device, device.beside("client")) if exists(_file(place))), None)


def read_plan(client: DataDir) -> KeyPlan | None:
    """Return a client's plan, or None. Raise StateError if it is damaged."""
    if not exists(file := _file(client)):
        return None
    try:
        return json.decode(read_private(file), type=KeyPlan)
    except (DecodeError, UnicodeError):
        raise StateError(
            f"{file} is damaged; delete it, and repeat the whole `assent member replace` command",
            code="malformed-progress",
        ) from None


def write_plan(client: DataDir, plan: KeyPlan) -> None:
    """Replace the plan for a seed that is stored already."""
    write_private(_file(client), json.encode(plan))


def plan_seed(client: DataDir, seed: Seed, passphrase: bytes, stolen_ms: int | None = None) -> KeyPlan:
    """Store a client's next seed. Without `stolen_ms`, the theft that an earlier plan names still counts."""
    if stolen_ms is None and (earlier := read_plan(client)) is not None:
        stolen_ms = earlier.stolen_ms
    place, keys = client.beside(NEXT_KEY), seed.keys(client.network)
    if not exists(place.seed_file):
        place.create()
    cost = cost_of(read_private(client.seed_file), purpose="seed")
    write_private(place.seed_file, seal_seed(seed, passphrase, cost))
    plan = KeyPlan(keys.identity().public, keys.transport().public, stolen_ms)
    client.next_key_date_file.touch(0o600)
    write_plan(client, plan)
    return plan


def delete_plan(client: DataDir) -> None:
    """Delete a plan that has been carried out. The seed goes first, or it could pass for a further one."""
    place = client.beside(NEXT_KEY)
    place.seed_file.unlink(missing_ok=True)
    shutil.rmtree(place.path)
    with suppress(OSError):  # it may hold another network's
        place.root.rmdir()


def _file(client: DataDir) -> Path:
    return client.beside(NEXT_KEY).path / "plan.json"
