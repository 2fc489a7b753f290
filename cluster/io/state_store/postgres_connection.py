"""A connection to PostgreSQL on which each statement is one transaction, takes one round trip and has a deadline.

It uses psycopg's libpq layer. The layer above waits without a deadline, and cancels a statement when it is
interrupted, which makes a write visible before the synchronous replica has it.
"""

from __future__ import annotations

import os
import select
import threading
import time
from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path
from queue import Empty, SimpleQueue

from psycopg import Error, pq
from psycopg.pq.abc import PGconn, PGresult

from cluster.errors import ConfigError
from cluster.io.presence import exists, is_file
from cluster.io.state_store.config import is_loopback
from cluster.io.state_store.postgres_errors import StatementFailed, connect_error
from cluster.io.state_store.postgres_url import PostgresUrl
from cluster.io.state_store.protocol import MAX_PAGE, StoreUnavailable

__all__ = ["PostgresConnection", "Row", "is_verified", "settings_of"]

Row = tuple[bytes, ...]
"""The columns of one row in PostgreSQL's binary format. NULL is empty."""

SLOWEST_BYTES_S = 32 * 1024
"""The slowest rate tolerated. A statement's deadline grows with its size."""

MAX_COLUMNS = 4

_DEFAULTS = {
    "connect_timeout": "4",
    "target_session_attrs": "primary",  # a replica that lags would look like a store that was rolled back
    "fallback_application_name": "assent",
    "client_encoding": "UTF8",
    "keepalives_idle": "30",
    "keepalives_interval": "10",
    "keepalives_count": "3",
    "sslpassword": "none",  # without one, OpenSSL would prompt for an encrypted key's passphrase
}

_CA_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem")

# With `lock_timeout`, retries do not use up the server's connections behind a write that waits for a replica.
# The keepalives release the locks of a machine that died in the middle of a write.
_SESSION = """SELECT pg_catalog.set_config(name, value, false) FROM (VALUES
    ('search_path', 'pg_catalog'), ('default_transaction_isolation', 'read committed'),
    ('client_min_messages', 'warning'), ('lock_timeout', $1::pg_catalog.text), ('tcp_keepalives_idle', '30'),
    ('tcp_keepalives_interval', '10'), ('tcp_keepalives_count', '3')) AS setting (name, value)"""


def settings_of(url: PostgresUrl) -> dict[str, str]:
    """Return libpq's settings for `url`. Another machine must prove its name, unless the owner chose an `sslmode`."""
    settings = _DEFAULTS | url.settings
    if not all(map(_is_local, url.hosts)) and not os.environ.get("PGSSLMODE"):
        settings.setdefault("sslmode", "verify-full")
    effective = _with_environment(settings)
    # Under a weaker mode, a bundle would make libpq check the issuer, and so refuse a server that works today.
    if effective["sslmode"] == "verify-full" and _wants_system_cas(effective["sslrootcert"]):
        bundles = (os.environ.get("SSL_CERT_FILE", ""), *_CA_BUNDLES)  # libpq knows `system` only from 16 on
        if bundle := next(filter(os.path.isfile, bundles), ""):
            settings["sslrootcert"] = bundle
    return settings


def is_verified(url: PostgresUrl) -> bool:
    """Return True if every host that libpq may try is on this machine, or must prove its name."""
    effective = _with_environment(settings_of(url))
    hosts = zip_longest(effective["hostaddr"].split(","), effective["host"].split(","), fillvalue="")
    return effective["sslmode"] == "verify-full" or all(_is_local(address or name) for address, name in hosts)


def _is_local(host: str) -> bool:
    return host.startswith(("/", "@")) or is_loopback(host)


def _with_environment(settings: dict[str, str]) -> dict[str, str]:
    """Add what libpq takes from PG* variables and from a service file about the server's address and certificate."""
    return {
        option.keyword.decode(): os.fsdecode(option.val or b"")
        for option in pq.Conninfo.get_defaults()
        if option.keyword in {b"hostaddr", b"sslmode", b"sslrootcert"}
    } | settings


def _wants_system_cas(sslrootcert: str) -> bool:
    if sslrootcert:
        return sslrootcert == "system"
    try:
        return not exists(Path.home() / ".postgresql" / "root.crt")
    except OSError:  # the owner's own CA may be there, and libpq reports that it cannot read it
        return False


class PostgresConnection:
    """Runs one statement at a time, and never repeats one."""

    def __init__(self, url: PostgresUrl, timeout_s: float) -> None:
        """Prepare a connection without connecting. Raise ConfigError if a file that `url` names is unusable."""
        _check_files(url)
        self._url = url
        self._timeout_s = timeout_s
        self._connection: PGconn | None = None
        self._has_warned = False

    @property
    def is_open(self) -> bool:
        """True if the connection can take a statement. A server writes to an idle one when it closes it."""
        return self._connection is not None and not _is_ready(self._connection, select.POLLIN, 0)

    def open(self) -> None:
        """Connect anew, to the first suitable host. Raise StoreUnavailable or StoreLoginRefused if there is none."""
        self.close()
        settings = settings_of(self._url)
        bound_s = self._timeout_s + int(settings["connect_timeout"]) * len(self._url.hosts)
        connection = _connect(settings, bound_s)
        if connection is None:
            raise connect_error(self._url.where, "timeout expired")
        if connection.status != pq.ConnStatus.OK:
            error = connect_error(self._url.where, connection.error_message.decode(errors="replace"))
            connection.finish()
            raise error
        connection.nonblocking = 1
        connection.notice_handler = self._note_warning
        self._connection = connection
        self.run(_SESSION, [b"%d" % (self._timeout_s * 1000 / 2)])

    def run(self, statement: str, values: Sequence[bytes] = (), reply_bytes: int = 0) -> list[Row]:
        """Run and commit a statement with binary `values`. `reply_bytes` allows time for a large reply.

        Raise StatementFailed if it failed, and StoreUnavailable if its outcome is unknown.
        """
        bound_s = self._timeout_s + (sum(map(len, values)) + reply_bytes) / SLOWEST_BYTES_S
        self._has_warned = False
        try:
            results = self._exchange(statement.encode(), values, time.monotonic() + bound_s)
        except Error:
            raise StatementFailed from None
        for result in results:
            if result.status not in {pq.ExecStatus.TUPLES_OK, pq.ExecStatus.COMMAND_OK}:
                raise StatementFailed(result.error_field(pq.DiagnosticField.SQLSTATE))
        # A cancelled wait for the replica ends in success with a warning, which has no code of its own.
        if self._has_warned:
            raise StoreUnavailable(
                f"{self._url.where}: the server answered with a warning, so nothing is confirmed; "
                "check its log, and that the synchronous replica is running"
            )
        return [row for result in results for row in _rows(result)]

    def close(self) -> None:
        """Close the connection, if it is open."""
        if self._connection is not None:
            self._connection.finish()
            self._connection = None

    def _exchange(self, statement: bytes, values: Sequence[bytes], deadline: float) -> list[PGresult]:
        connection = self._connection
        assert connection is not None  # the caller has opened it
        binary = pq.Format.BINARY
        connection.send_query_params(statement, values, None, [binary] * len(values), binary)
        while connection.flush():
            self._receive(connection, select.POLLIN | select.POLLOUT, deadline)
        # The statement's result comes before the commit, whose failure is a second result.
        results: list[PGresult] = []
        while len(results) < 2:
            while connection.is_busy():
                self._receive(connection, select.POLLIN, deadline)
            if (result := connection.get_result()) is None:
                break
            results.append(result)
        has_failed = any(result.status == pq.ExecStatus.FATAL_ERROR for result in results)
        if not has_failed and connection.transaction_status != pq.TransactionStatus.IDLE:
            raise StatementFailed
        return results

    def _receive(self, connection: PGconn, events: int, deadline: float) -> None:
        left_s = deadline - time.monotonic()
        if left_s <= 0 or not _is_ready(connection, events, left_s):
            raise StoreUnavailable(
                f"{self._url.where}: the server did not answer in time; "
                "check that it and its synchronous replica are running"
            )
        connection.consume_input()

    def _note_warning(self, notice: PGresult) -> None:
        if notice.error_field(pq.DiagnosticField.SEVERITY_NONLOCALIZED) in {b"WARNING", None}:
            self._has_warned = True


def _check_files(url: PostgresUrl) -> None:
    for name, path in url.files.items():
        if not os.access(path, os.R_OK):
            raise ConfigError(
                f"{path}: cannot read the store's {name}; create it, or correct the URL",
                code="file-unreadable",
            )
        if name == "passfile" and (not is_file(path) or path.stat().st_mode & 0o077):
            raise ConfigError(
                f"{path}: the password file must be a private file; run chmod 600 on it",
                code="insecure-permissions",
            )


def _connect(settings: dict[str, str], bound_s: float) -> PGconn | None:
    """Return libpq's connection, or None after `bound_s`. A thread waits, since libpq cannot time out on DNS."""
    escaped = {name: value.replace("\\", "\\\\").replace("'", "\\'") for name, value in settings.items()}
    conninfo = " ".join(f"{name}='{value}'" for name, value in escaped.items()).encode()
    outcome: SimpleQueue[PGconn] = SimpleQueue()
    threading.Thread(target=lambda: outcome.put(_connect_silently(conninfo)), daemon=True).start()
    try:
        return outcome.get(timeout=bound_s)
    except Empty:
        return None


def _connect_silently(conninfo: bytes) -> PGconn:
    """Connect without libpq's printing of the server's warnings at login, which could quote the password.

    psycopg turns that off once it has the connection's object, which `connect_start` returns before the server
    speaks. Unlike polling, the blocking `reset` then keeps `connect_timeout` for each host and address.
    """
    connection = pq.PGconn.connect_start(conninfo)
    if connection.status != pq.ConnStatus.BAD:
        connection.reset()
    return connection


def _is_ready(connection: PGconn, events: int, wait_s: float) -> bool:
    poller = select.poll()
    poller.register(connection.socket, events)
    return bool(poller.poll(wait_s * 1000))


def _rows(result: PGresult) -> list[Row]:
    if result.ntuples > MAX_PAGE + 1 or result.nfields > MAX_COLUMNS:
        raise StatementFailed
    columns = range(result.nfields)
    return [
        tuple(result.get_value(row, column) or b"" for column in columns) for row in range(result.ntuples)
    ]
