"""The data directory of one party on one network: its file names, its permissions and its process lock."""

from __future__ import annotations

import fcntl
import os
import re
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from types import TracebackType

from cluster.errors import StateError
from cluster.io.presence import exists, is_dir
from cluster.io.storage.files import (
    check_private_directory,
    environment_path,
    fsync_directory,
    read_file,
    write_private,
)
from cluster.protocol.messages.release import RELEASE, newer_data_text, release_name

__all__ = ["NEXT_KEY", "DataDir", "DataDirLock"]

NEXT_KEY = "next-key"
"""The subdirectory of a client's new seed before it counts."""

_FIRST_RETRY_S, _RETRY_S = 0.005, 0.05
"""The interval between attempts to take a lock that another process holds."""

_MOST_WAITS = 6
_MARK_BYTES = 8
_VERSION = re.compile(rb"0\.([0-9]{1,6})")


class DataDirLock:
    """An exclusive lock on a data directory. The system releases it when the process exits, even by a crash."""

    __slots__ = ("_descriptor",)

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def release(self) -> None:
        """Release the lock. Safe to call twice."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def __enter__(self) -> DataDirLock:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.release()


class DataDir:
    """One party's data directory for one network, and the paths of the files in it.

    Only `assent init` calls `create`. Other commands call `open`, which requires an existing, private
    directory.
    """

    __slots__ = ("network", "path", "root")

    def __init__(self, root: Path, network: str) -> None:
        self.root = root
        self.network = network
        self.path = root / network

    @classmethod
    def locate(cls, datadir: Path | None, network: str, environ: Mapping[str, str] | None = None) -> DataDir:
        """Choose the data directory: `datadir` if given, else `$XDG_DATA_HOME/assent`, else
        `~/.local/share/assent`.

        No file is accessed. Raise ConfigError if the environment variable holds a relative path.
        """
        environ = os.environ if environ is None else environ
        if datadir is not None:
            return cls(Path(os.path.abspath(datadir.expanduser())), network)
        data_home = environ.get("XDG_DATA_HOME", "")
        if data_home:
            return cls(environment_path("XDG_DATA_HOME", data_home) / "assent", network)
        home = environ.get("HOME", "")
        base = environment_path("HOME", home) if home else Path.home()
        return cls(base / ".local" / "share" / "assent", network)

    def beside(self, role: str) -> DataDir:
        """Return the subdirectory for a `coordinator` or `client` that runs on the same device as this node."""
        return DataDir(self.root / role, self.network)

    @property
    def seed_file(self) -> Path:
        """The file with the passphrase-encrypted seed."""
        return self.path / "seed.sealed"

    @property
    def database(self) -> Path:
        """The SQLite file of the record log."""
        return self.path / "records.sqlite3"

    @property
    def roster_file(self) -> Path:
        """The file that contains the current roster, in the exact encoding that is hashed."""
        return self.path / "roster"

    @property
    def config_file(self) -> Path:
        """The owner's configuration file."""
        return self.path / "config.yaml"

    @property
    def headers_file(self) -> Path:
        """The cache of Bitcoin block headers, which can be downloaded again."""
        return self.path / "headers.sqlite3"

    @property
    def oracle_file(self) -> Path:
        """An oracle's database of filter hashes, which can be computed again from the blocks."""
        return self.path / "oracle.sqlite3"

    @property
    def oracle_settings_file(self) -> Path:
        """The settings of a standalone oracle, whose directory has no config.yaml."""
        return self.path / "oracle.yaml"

    @property
    def books_dir(self) -> Path:
        """The directory in which the host of channel wallets keeps their books, which are public."""
        return self.path / "books"

    @property
    def gossip_file(self) -> Path:
        """The file in which the host of channel wallets keeps the public Lightning channels. It is a cache."""
        return self.path / "gossip.sqlite3"

    def coins_file(self, wallet_id: bytes) -> Path:
        """Return the path of a wallet's database of UTXOs, labels and pending payments."""
        return self.path / f"coins-{wallet_id.hex()[:16]}.sqlite3"

    def proven_files(self, wallet_id: bytes) -> tuple[Path, Path]:
        """Return the paths of a wallet's coins as block proofs show them, and of the headers fetched for those."""
        name = f"proven-{wallet_id.hex()[:16]}"
        return self.path / f"{name}.coins", self.path / f"{name}-headers.sqlite3"

    @property
    def metrics_token_file(self) -> Path:
        """The bearer token that `assent metrics` demands unless it is given another."""
        return self.path / "metrics.token"

    @property
    def shown_file(self) -> Path:
        """The file of request ids that an approver's device has displayed."""
        return self.path / "shown-ids"

    @property
    def joining_file(self) -> Path:
        """The progress of a node's or an approver's unfinished `assent start` or `assent join`."""
        return self.path / "joining"

    @property
    def pending_file(self) -> Path:
        """The file that exists while this party has been invited to a cluster, but is not a member yet."""
        return self.path / "pending"

    @property
    def carrier_file(self) -> Path:
        """The file with the address of a coordinator that is used for changes of the roster until its link counts."""
        return self.path / "new-coordinator"

    @property
    def next_key_date_file(self) -> Path:
        """An empty file whose time says when the owner last asked for the client's next key."""
        return self.beside(NEXT_KEY).path / "proposed"

    @property
    def store_role_file(self) -> Path:
        """The file that says whether a client with a state store is the writer or a standby."""
        return self.path / "state-store.role"

    @property
    def backup_dir(self) -> Path:
        """The directory of recovery data and descriptors, which the owner should copy elsewhere."""
        return self.path / "backup"

    def backup_file(self, wallet_name: str) -> Path:
        """Return the file in which set-up or recovery stores a wallet's backup."""
        return self.backup_dir / f"{wallet_name}.json"

    @property
    def control_socket(self) -> Path:
        """The Unix socket on which the running process accepts the owner's commands."""
        return self.path / "control.sock"

    @property
    def lock_file(self) -> Path:
        """The lock file that keeps two processes from using this directory at once."""
        return self.path / "lock"

    @property
    def release_file(self) -> Path:
        """The file with the version of the last release that locked this directory, such as `0.16`."""
        return self.path / "release"

    def create(self) -> None:
        """Create the private directory and its parents. Raise StateError if it already holds a seed or a database."""
        self._checked_release()
        try:
            for directory in (self.root, self.path, self.backup_dir):
                directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            for file in (self.seed_file, self.database):
                if exists(file):
                    raise StateError(f"{file}: already exists; nothing was changed", code="datadir-exists")
            check_private_directory(self.path)
            fsync_directory(self.path)
            fsync_directory(self.root)
        except OSError as error:
            raise StateError(
                f"{self.path}: cannot create the directory ({(error.strerror or '').lower()})",
                code="not-writable",
            ) from None

    def open(self, *, any_release: bool = False) -> None:
        """Raise StateError unless the directory exists, is private, and is not a newer release's.

        `any_release` drops the last check, for a caller that only reaches the running processes.
        """
        if not is_dir(self.path):
            raise StateError(
                f"{self.path}: no data directory here; create one with `assent init`", code="no-datadir"
            )
        check_private_directory(self.path)
        if not any_release:
            self._checked_release()

    def is_readable(self) -> bool:
        """Return False if `release_file` names a newer release or is damaged."""
        try:
            self._checked_release()
        except StateError:
            return False
        return True

    def _checked_release(self) -> int:
        """Return the release in `release_file`, or 0 without one. Raise StateError if it is newer or unreadable."""
        if not exists(self.release_file):
            return 0
        version = _VERSION.fullmatch(read_file(self.release_file).strip())
        if version is None:
            raise StateError(
                f"{self.release_file}: is damaged; write the version that last ran here into it, "
                f"such as {release_name(RELEASE)}",
                code="unsupported-version",
            )
        if (release := int(version[1])) > RELEASE:
            raise StateError(newer_data_text(str(self.path), release), code="newer-version")
        return release

    def contention_stamp(self) -> int:
        """Return a number that changes whenever another process waits for the lock."""
        return self.lock_file.stat().st_mtime_ns

    def lock(self, patience_s: float = 0, *, file: Path | None = None) -> DataDirLock:
        """Lock the directory, or only `file`. Raise StateError if another process keeps it for `patience_s` seconds.

        Whoever holds a lock may write, so this also checks and updates `release_file`.
        """
        self._checked_release()
        lock = self._locked(file or self.lock_file, patience_s)
        try:
            if self._checked_release() < RELEASE:  # a newer release may have had the lock meanwhile
                with suppress(StateError):  # a full disk must not keep a reader out; the log has its own mark
                    write_private(self.release_file, f"{release_name(RELEASE)}\n".encode())
        except BaseException:
            lock.release()
            raise
        return lock

    def _locked(self, file: Path, patience_s: float) -> DataDirLock:
        try:
            descriptor = os.open(file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
        except OSError as error:
            raise StateError(f"{file}: {(error.strerror or '').lower()}") from None
        if _try_lock(descriptor) or _await_lock(descriptor, patience_s):
            return DataDirLock(descriptor)
        os.close(descriptor)
        advice = "wait until it has finished" if patience_s else "stop it, or query it with `assent status`"
        raise StateError(f"{self.path}: is in use by another Assent process; {advice}", code="datadir-in-use")


def _try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        return False
    return True


def _await_lock(descriptor: int, patience_s: float) -> bool:
    """Poll for the lock, and return False on timeout.

    A waiter that gets the lock writes random bytes into the file. The others then know that the lock is busy and not
    stuck, as with many commands on a slow machine, and wait again.
    """
    pause_s = _FIRST_RETRY_S
    for _ in range(_MOST_WAITS):
        mark = os.pread(descriptor, _MARK_BYTES, 0)
        deadline = time.monotonic() + patience_s
        while time.monotonic() < deadline:
            os.utime(descriptor)
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, _RETRY_S)
            if _try_lock(descriptor):
                with suppress(OSError):  # a full disk must not keep a reader out
                    os.pwrite(descriptor, os.urandom(_MARK_BYTES), 0)
                return True
        if os.pread(descriptor, _MARK_BYTES, 0) == mark:
            break
    return False
