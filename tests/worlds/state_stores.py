"""State stores for tests: a directory, a client of an in-process VSS server, and one of a real PostgreSQL.

With `ASSENT_VSS=http://127.0.0.1:8080/vss` the client uses the real server at that URL instead.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from worlds.postgres import new_role, shared_postgres
from worlds.vss_double import vss_double

from cluster.io.state_store import DirectoryStore, StateStore
from cluster.io.state_store.config import address_of
from cluster.io.state_store.http_connection import HttpConnection
from cluster.io.state_store.vss import VssStore, signature_login
from curve import SecretScalar

KINDS = ("directory", "vss")
ALL_KINDS = (*KINDS, "postgres")
SECRET = SecretScalar.from_bytes(bytes(31) + b"\x05")
NOW_S = 1_800_000_000


def vss_client(
    url: str, store_id: str = "store", timeout_s: float = 5.0, ca_file: Path | None = None
) -> VssStore:
    line = HttpConnection(address_of(url), timeout_s=timeout_s, ca_file=ca_file)
    return VssStore(line, store_id, signature_login(SECRET, lambda: NOW_S))


def postgres_client(url: str, store_id: str = "store", timeout_s: float = 60.0):
    from cluster.io.state_store.postgres import PostgresStore  # needs libpq, which the quick tier does not

    return PostgresStore(url, store_id, timeout_s=timeout_s)


@contextmanager
def made_store(kind: str, folder: Path) -> Iterator[StateStore]:
    if kind == "directory":
        store: StateStore = DirectoryStore(folder, "store")
        yield store
        store.close()
        return
    if kind == "postgres":
        with closing(postgres_client(shared_postgres().login(new_role()))) as store:
            yield store
        return
    real = os.environ.get("ASSENT_VSS")
    if real:
        line = HttpConnection(address_of(real), timeout_s=10)
        store = VssStore(line, f"test-{time.time_ns()}", signature_login(SECRET, lambda: int(time.time())))
        yield store
        store.close()
        return
    with vss_double() as double:
        store = vss_client(double.url)
        yield store
        store.close()
