"""Turns PostgreSQL's failures into one line with the cause and the next step.

The server's own text is never repeated: a server that was sent the password could quote it.
"""

from __future__ import annotations

import re

from cluster.errors import ClusterError
from cluster.io.state_store.protocol import StoreDamaged, StoreLoginRefused, StoreUnavailable

__all__ = ["StatementFailed", "connect_error", "statement_error"]

_READ_ONLY = "the server is read-only; make it writable, promote it, or add the primary to the URL"

_LOGIN_CAUSES = {
    r"no password supplied": (
        "the password file has no password for this login; add the line HOST:PORT:DATABASE:USER:PASSWORD for "
        "each host to the URL's passfile or ~/.pgpass, with mode 600"
    ),
    r"authentication failed": "the server rejected the user or password; correct the URL or the password file",
    r"role .* does not exist|not permitted to log in": "the role cannot log in; create it with LOGIN",
    r"pg_hba\.conf": "the server does not admit this login from here; allow it in pg_hba.conf",
    r"permission denied for database": "the role may not use the database; grant it CONNECT",
    r"requires a valid client cert": "the server needs a client certificate; set sslcert and sslkey in the URL",
}

_CONNECT_CAUSES = {
    r"database .* does not exist": "the database does not exist; create it, or correct the URL",
    r"too many|slots are reserved": "the server has no free connection; raise its limit of connections",
    r"No space left": "the server's disk is full; free some space",
    r"does not support SSL": "the server offers no TLS; turn on its `ssl`, or reach it through a local tunnel",
    r"private key": "cannot use the client's TLS key; sslkey must name an unencrypted key with mode 600",
    r"certificate": "cannot verify the TLS certificate; check the host name, and name its CA with sslrootcert",
    r"channel binding|requirement": "the server's login method is not the one that the URL requires; align them",
    r"invalid .*(option|value)": "libpq rejects a setting; check the URL and PG* variables, or update libpq",
    r"is read-only|is in hot standby": _READ_ONLY,
    r"database system is": "the server is starting or stopping; try again shortly",
    r"translate host name": "cannot resolve the host name; check the URL and DNS",
    r"timeout expired|timed out": "the server did not answer in time; check it and the network",
    r"refused|No such file|unreachable|No route|closed the conn": "cannot reach the server; is it running?",
}

_STATEMENT_CAUSES: dict[str, tuple[type[ClusterError], str]] = {
    r"25006": (StoreUnavailable, _READ_ONLY),
    r"53100": (StoreUnavailable, "the server's disk is full; free some space"),
    r"53...": (StoreUnavailable, "the server is out of memory or another resource; see its log"),
    r"42501": (
        StoreLoginRefused,
        "the role lacks a privilege; give it a schema of its own with CREATE SCHEMA AUTHORIZATION and its "
        "name, and all privileges in that schema",
    ),
    r"55P03": (
        StoreUnavailable,
        "an earlier write or a lock blocks the store; check that the synchronous replica is running",
    ),
    r"57014": (StoreUnavailable, "the server cancelled the request; check its load, and try again"),
    r"57...|08...|": (StoreUnavailable, "the connection was lost; is the server running?"),
    r"42P01|3F000": (StoreUnavailable, "the store's table was removed; run `assent store check`"),
    r"XX00[12]|42703|42804|42883|42P10": (
        StoreDamaged,
        "the table assent_objects is corrupt or was altered; restore or drop it",
    ),
}


class StatementFailed(Exception):
    """A statement failed. `sqlstate` is PostgreSQL's error code, or "" if the connection was lost."""

    def __init__(self, sqlstate: bytes | None = None) -> None:
        self.sqlstate = sqlstate.decode() if sqlstate and re.fullmatch(rb"[0-9A-Z]{5}", sqlstate) else ""
        super().__init__(self.sqlstate)


def connect_error(where: str, message: str) -> ClusterError:
    """Return the error for libpq's `message` about a failed connection, for which libpq has no error codes."""
    for kind, causes in ((StoreLoginRefused, _LOGIN_CAUSES), (StoreUnavailable, _CONNECT_CAUSES)):
        for pattern, text in causes.items():
            if re.search(pattern, message[:4096]):
                return kind(f"{where}: {text}")
    return StoreUnavailable(f"{where}: cannot connect or log in; run psql with the same URL to see why")


def statement_error(where: str, sqlstate: str) -> ClusterError:
    """Return the error for a statement that failed with `sqlstate`."""
    for pattern, (kind, text) in _STATEMENT_CAUSES.items():
        if re.fullmatch(pattern, sqlstate):
            return kind(f"{where}: {text}")
    return StoreUnavailable(f"{where}: the server reported error {sqlstate}; see its log")
