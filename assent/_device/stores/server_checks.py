"""Checks that a PostgreSQL server proves its name, and keeps what it confirms. Only a new store is refused."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress

from assent._device.problems import Problem, ProblemCode
from assent._device.stores.events import Caution
from assent.events import Event, Progress
from cluster.errors import ClusterError, ConfigError, one_line
from cluster.io.presence import exists
from cluster.io.state_store.config import PostgresLocation, StoreLocation
from cluster.io.state_store.findings import Seen, StoreFault
from cluster.io.state_store.reading import look
from cluster.io.storage.datadir import DataDir
from cluster.process import state_mirror
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Keys
from cluster.protocol.records.log import Head

__all__ = ["StoreServer", "check_server", "server_of", "server_problems", "warn_of_server"]

_BRIEF_S = 2.0
"""How long a report waits for each answer of the server."""


class StoreServer(Event, frozen=True):
    """The safety of a store in PostgreSQL. `has_replica` and `has_fsync` are None if the server was not reached."""

    where: str
    is_verified: bool
    has_replica: bool | None = None
    has_fsync: bool | None = None

    def describe(self) -> str:
        """Return whether a replica confirms writes."""
        state = {
            True: "a replica confirms each write",
            False: "no replica confirms writes, so a failover can lose the newest",
            None: "cannot ask whether a replica confirms writes",
        }[self.has_replica]
        return one_line(f"state store {self.where}: {state}")

    def problems(self) -> Iterator[Problem]:
        """Yield each setting under which a confirmed write can be lost. A missing replica alone is none."""
        if not self.is_verified:
            yield Problem(
                ProblemCode.STORE_UNVERIFIED,
                f"state store {self.where} is on another machine and its certificate is not verified, so an "
                "impostor could confirm writes",
                "give `assent store use` a URL with sslmode=verify-full, or that of a local socket or tunnel",
            )
        if self.has_fsync is False and not self.has_replica:
            yield Problem(
                ProblemCode.STORE_NOT_DURABLE,
                f"state store {self.where} has fsync = off and no replica confirms writes, so a power cut can "
                "lose them",
                "set fsync = on in the server's postgresql.conf",
            )


def server_of(datadir: DataDir, *, asks: bool = True) -> StoreServer | None:
    """Describe the server of a node's or client's store, if that is PostgreSQL. This needs no passphrase."""
    location = read_config(datadir).state_store if exists(datadir.config_file) else None
    if not isinstance(location, PostgresLocation):
        return None
    server = None
    # Whoever uses the store reports why it fails.
    with suppress(ClusterError), closing(state_mirror.open_postgres(location, "", _BRIEF_S)) as store:
        server = StoreServer(store.where, store.is_verified)
        if asks:
            server = StoreServer(store.where, store.is_verified, *store.durability())
    return server


def server_problems(datadir: DataDir, progress: Progress) -> Iterator[Problem]:
    """Yield the findings of `assent doctor`, and report whether a replica confirms writes."""
    if (server := server_of(datadir)) is not None:
        progress(server)
        yield from server.problems()


def warn_of_server(datadir: DataDir, progress: Progress) -> None:
    """Report the same as warnings."""
    for problem in server_problems(datadir, progress):
        progress(_caution(problem))


def check_server(datadir: DataDir, location: StoreLocation, keys: Keys, progress: Progress) -> None:
    """Raise ConfigError if `location` is unsafe and would be a new store. Only warn of one that is in use."""
    if not isinstance(location, PostgresLocation):
        return
    store_id = state_mirror.sealer_of(location, keys).store_id
    with closing(state_mirror.open_postgres(location, store_id)) as store:
        server = StoreServer(store.where, store.is_verified)
        # The mark would not do: an interrupted renewal has deleted it, and a new seed has none yet.
        is_in_use = read_config(datadir).state_store == location
        try:
            server = StoreServer(store.where, store.is_verified, *store.durability())
            if any(server.problems()) and not is_in_use:  # it may have a new address, or this disk may be old
                seen, _ = look(store, state_mirror.sealer_of(location, keys), Head())
                is_in_use = isinstance(seen, Seen)
        except (ClusterError, StoreFault):
            if is_in_use or not any(server.problems()):
                raise
    for problem in server.problems():
        if not is_in_use:
            raise ConfigError(f"{problem.text}; {problem.do}", code="state-store-unsafe")
        progress(_caution(problem))
    progress(server)


def _caution(problem: Problem) -> Caution:
    return Caution(f"{problem.text}; {problem.do}")
