"""Shows, verifies, chooses, rewrites and leaves the state store of a client."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

from msgspec import Struct
from msgspec.structs import replace

from assent._client.keeping import uses_store
from assent._client.stored_log.downloading import writers_in
from assent._client.stored_log.faults import explained
from assent._client.stored_log.former import close_former, forget_former
from assent._client.stored_log.remote import Remote, has_head, last_writer, local_log
from assent._client.stored_log.role import Role, read_role
from assent._client.stored_log.unsettled import ActKind, read_acts, write_acts
from assent._client.stored_log.uploading import Uploads
from assent._client.takeover.choosing import leave_store, renew_store, use_store
from assent._device.stores.events import Caution
from assent._device.stores.logins import check_client_login
from assent._device.stores.server_checks import check_server
from assent._device.stores.state_store import StoreCheck, StoreContents, StoreFinding, StoreSummary
from assent.events import Progress
from cluster.errors import ConfigError, Refused, StateError
from cluster.io.state_store.batches import Batch, Position
from cluster.io.state_store.checking import take_inventory
from cluster.io.state_store.config import StoreLocation
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.protocol import VersionConflict
from cluster.io.state_store.reading import read_chain
from cluster.io.storage.datadir import DataDir
from cluster.process.party import DEVICE_LOCK_TIMEOUT_S, opened, read_own_part
from cluster.process.settings.config import read_config
from cluster.process.state_mirror import where_of
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.client.writers import NO_TERM
from cluster.protocol.records.log import Head

__all__ = ["ClientStore", "Unsettled", "need_client", "unsettled_acts", "warn_if_left"]

_OLD_BACKUPS = Caution(
    "earlier backups of the client's folder do not know of this store, so make a new one; "
    "after restoring an older one, run this command again before you start anything"
)


class Unsettled(Struct, frozen=True):
    """Something that this computer did, and that the store's log lacked."""

    kind: ActKind
    at_ms: int
    text: str


def need_client(datadir: DataDir) -> None:
    """Raise ConfigError unless the directory is a client's."""
    if read_config(datadir).role != "client":
        raise ConfigError(
            f"{datadir.path}: this device has no client that pays, and is no standby; see `assent client standby`",
            code="wrong-role",
        )


def unsettled_acts(datadir: DataDir, *, clears: bool) -> list[Unsettled]:
    """Return the list. Clearing it only ends the reminders: a takeover here still applies each act."""
    need_client(datadir)
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S):
        acts = read_acts(datadir)
        if clears:
            write_acts(datadir, [replace(act, is_settled=True) for act in acts])
    return [Unsettled(act.kind, act.at_ms, act.text) for act in acts if not act.is_settled]


def warn_if_left(remote: Remote, progress: Progress) -> None:
    """Warn a standby that has just taken a store's log if it could not take over there."""
    with local_log(remote.datadir) as log:
        writer = last_writer(log)
    if writer is not None and writer.term == NO_TERM:
        progress(Caution(_left_text(remote)))


class ClientStore:
    """A client with the keys of its state store. Its wallet service may be running."""

    def __init__(self, datadir: DataDir, open_seed: Callable[[DataDir], Seed]) -> None:
        need_client(datadir)
        self.datadir = datadir
        self.seed = open_seed(datadir)
        self.keys = self.seed.keys(datadir.network)
        if self.keys.identity().public != read_own_part(datadir, read_config(datadir)).identity:
            raise StateError(f"the seed in {datadir.seed_file} is not this client's", code="wrong-seed")

    @contextmanager
    def connected(self, location: StoreLocation | None = None, cluster_id: bytes = b"") -> Iterator[Remote]:
        """Open a store, by default that of config.yaml, and explain what goes wrong with it."""
        with closing(Remote.open(self.datadir, self.keys, location, cluster_id)) as remote:
            try:
                with explained(remote.store.where):
                    yield remote
            except VersionConflict:
                raise StateError(
                    f"another computer has written to {remote.store.where} meanwhile; run this command again",
                    code="state-store-changed",
                ) from None

    def use(self, location: StoreLocation, progress: Progress) -> StoreSummary:
        """Test a store, and keep the client's log there from now on."""
        cluster_id = read_role(self.datadir).cluster_id
        if is_new := not uses_store(self.datadir):
            with opened(self.datadir, "client") as party:
                cluster_id = party.need_roster().cluster_id
        check_server(self.datadir, location, self.keys, progress)
        with self.connected(location, cluster_id) as remote:
            check_client_login(remote)
            use_store(remote, progress)
        if is_new and read_role(self.datadir).role is Role.WRITER:
            progress(_OLD_BACKUPS)
        warn_if_left(remote, progress)
        self._close_former(progress)
        return StoreSummary(*_summary(remote, remote.marks.read().head))

    def leave(self, progress: Progress) -> list[str]:
        """Go on without the store. Return the former stores that could not be told; a repeat tries those again."""
        if uses_store(self.datadir):
            leave_store(self.datadir)
        return self._close_former(progress)

    def forget(self, confirm: Callable[[str], bool], progress: Progress) -> list[str]:
        """Try the former stores once more. Give up and return the silent ones that the owner confirms."""
        untold = close_former(self.datadir, self.keys, progress)
        gone = list(filter(confirm, untold))
        if untold and not gone:
            raise Refused("not confirmed, so no store was forgotten", code="not-confirmed")
        forget_former(self.datadir, gone)
        return gone

    def contents(self) -> StoreContents:
        """Summarize the store, without comparing it with the local log."""
        with self.connected() as remote:
            inventory = take_inventory(remote.store, remote.writer.sealer)
            position, _ = remote.look(Head())
        return StoreContents(
            *_summary(remote, position.end),
            head_version=position.head_version,
            batches=position.batches,
            objects=len(inventory.own),
            foreign_objects=inventory.foreign,
            cluster_id=remote.writer.cluster_id.hex(),
        )

    def check(self, progress: Progress) -> StoreCheck:
        """Verify every record in the store, and compare it with what this directory has written or seen.

        The writer also writes once.
        """
        position, behind, finding = Position(), 0, None
        with self.connected() as remote:
            inventory = take_inventory(remote.store, remote.writer.sealer)
            try:
                with explained(remote.store.where):
                    position = _verified(remote)
                behind = _behind(remote, position)
                check_client_login(remote)
                if read_role(self.datadir).role is Role.WRITER:
                    with explained(remote.store.where):
                        Uploads(self.datadir).upload(remote)  # a full or read-only store can still be read
            except (ConfigError, StateError) as error:
                if error.code not in {"store-left", "state-store-shared", *(code.value for code in Code)}:
                    raise
                finding = StoreFinding(error.code, f"{error.code}: {error}")
        self._close_former(progress)
        return StoreCheck(
            *_summary(remote, position.end),
            good=finding is None,
            finding=finding,
            batches=position.batches,
            objects=len(inventory.own),
            foreign_objects=inventory.foreign,
            behind=behind,
            compared_with="disk",
        )

    def renew(self, confirm: Callable[[int], bool], progress: Progress) -> StoreSummary:
        """Rewrite the store from the writer's log, unless the store has a record that this log lacks."""
        with self.connected() as remote:
            renew_store(remote, confirm, progress)
        self._close_former(progress)
        return StoreSummary(*_summary(remote, remote.marks.read().head))

    def _close_former(self, progress: Progress) -> list[str]:
        untold = close_former(self.datadir, self.keys, progress)
        for where in untold:
            progress(
                Caution(
                    f"{where} could not be told that the writer has left it. The wallet service keeps trying; "
                    "until then, take over on no standby that still names it. "
                    "If it is gone for good, run `assent store forget`"
                )
            )
        return untold


def _summary(remote: Remote, head: Head) -> tuple[str, str, str, int, str]:
    location = remote.location
    return location.kind, where_of(location), remote.writer.sealer.store_id, head.height, head.hash.hex()


def _verified(remote: Remote) -> Position:
    seen, terms = remote.marks.read().head, list[bytes]()
    if not remote.look(seen)[1]:
        raise StoreFault(Code.STALE, f"it lacks some of the {seen.height:,} records that it had")

    def take(batch: Batch) -> None:
        terms.extend(writer.term for writer in writers_in(batch.records))

    position = read_chain(remote.store, remote.writer.sealer, take, is_live=True).position
    if terms[-1:] == [NO_TERM]:
        raise StateError(_left_text(remote), code="store-left")
    return position


def _left_text(remote: Remote) -> str:
    return f"the writer has left state store {remote.store.where}; name its new one with `assent store use WHERE`"


def _behind(remote: Remote, position: Position) -> int:
    """Return how many of the writer's records the store lacks."""
    if read_role(remote.datadir).role is not Role.WRITER:
        return 0
    with local_log(remote.datadir) as log:
        if has_head(log, position.end):
            return log.height - position.end.height
    raise StateError(
        f"state store {remote.store.where} has records that this log lacks; use the computer that wrote them, "
        "or run `assent client take-over` here",
        code="store-ahead",
    )
