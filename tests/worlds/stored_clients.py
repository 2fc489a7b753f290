"""Gives a client a real directory store that can fail, and makes standbys and copies of it."""

import shutil
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from assent._client.keeping import unlock_store
from assent._client.stored_log.publishing import publish
from assent._client.stored_log.remote import Remote
from assent._client.stored_log.uploader import forget_uploader
from assent._client.takeover import taking
from assent._client.takeover.completing import complete_log
from assent.events import ignore
from cluster.io.state_store import StoreUnavailable
from cluster.io.state_store.checking import take_inventory
from cluster.io.state_store.config import DirectoryLocation
from cluster.io.storage.datadir import DataDir
from cluster.process import state_mirror
from cluster.process.party import opened
from cluster.process.settings.config_edit import store_state_store


@dataclass
class Faults:
    """What goes wrong with every store. Each write first calls the next of `before_writes`."""

    is_down: bool = False
    lost_answers: int = 0
    writes: int = 0
    before_writes: list[Callable[[], object]] = field(default_factory=list)

    def install(self, monkeypatch):
        real = state_mirror.open_store
        monkeypatch.setattr(state_mirror, "open_store", lambda *given: _Failing(real(*given), self))
        return self


class _Failing:
    def __init__(self, store, faults):
        self._store, self._faults = store, faults
        self.where, self.close = store.where, store.close

    def __getattr__(self, name):
        if self._faults.is_down:
            raise StoreUnavailable(f"{self.where}: it is down")
        return self._put if name == "put_objects" else getattr(self._store, name)

    def _put(self, *items):
        if self._faults.before_writes:
            self._faults.before_writes.pop(0)()
        self._store.put_objects(*items)
        self._faults.writes += 1
        if self._faults.lost_answers:
            self._faults.lost_answers -= 1
            raise StoreUnavailable(f"{self.where}: the answer was lost")


def restart(datadir, keys):
    """Make this process forget what the store has confirmed to it."""
    forget_uploader(datadir)
    unlock_store(datadir, keys)


def turn_on(datadir, keys, cluster_id, folder: Path):
    """Write the whole log to a store in `folder`. The client's lock must be free."""
    folder.mkdir(mode=0o700, exist_ok=True)
    store_state_store(datadir, DirectoryLocation(folder))
    with opened(datadir, "client") as party:
        complete_log(party, keys)
    with closing(Remote.open(datadir, keys, cluster_id=cluster_id)) as remote:
        publish(remote, take_inventory(remote.store, remote.writer.sealer), ignore)
    restart(datadir, keys)


def standby_of(datadir, keys, root: Path):
    """Return a standby that was given only the seed and the settings."""
    standby = DataDir(root, datadir.network)
    standby.create()
    for name in ("config.yaml", "public.json", "seed.sealed"):
        if (datadir.path / name).exists():
            shutil.copy(datadir.path / name, standby.path)
    with closing(Remote.open(standby, keys)) as remote:
        taking.take_log(remote, ignore)
    restart(standby, keys)
    return standby


def copy_of(datadir, keys, root: Path):
    """Copy a directory to `root`, in place of what is there."""
    copy = DataDir(root, datadir.network)
    shutil.rmtree(copy.path, ignore_errors=True)
    shutil.copytree(datadir.path, copy.path, ignore=shutil.ignore_patterns("*.sock"))
    restart(copy, keys)
    return copy


def take_over(datadir, keys):
    with closing(Remote.open(datadir, keys)) as remote:
        taking.take_over(remote, ignore)
    restart(datadir, keys)
