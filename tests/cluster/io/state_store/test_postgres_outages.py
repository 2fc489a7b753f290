# tier: all
"""A real PostgreSQL that crashes, freezes, is restored, turns on TLS, or loses its synchronous replica."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from worlds.certificates import certificate
from worlds.postgres import Postgres, postgres
from worlds.state_stores import postgres_client
from worlds.waiting import eventually

from cluster.io.state_store import KeyValue, StoreUnavailable, VersionConflict
from cluster.io.state_store.postgres_url import parse_url

WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'client'"


@pytest.fixture
def server() -> Iterator[Postgres]:
    with postgres() as started:
        with closing(postgres_client(started.login("client"))) as store:
            store.put_objects(replacing(0))
        yield started


def replacing(version: int) -> list[KeyValue]:
    return [KeyValue("k", version, b"value")]


def test_one_store_outlives_a_crash_a_read_only_time_and_a_restore(server: Postgres) -> None:
    dump = server.dump()
    server.configure("synchronous_commit", "off")
    server.configure("wal_writer_delay", "10s")
    with closing(postgres_client(server.url("client"))) as store:
        store.put_objects(replacing(1))
        server.kill()
        with pytest.raises(StoreUnavailable, match="running"):
            store.get_object("k")
        server.start()
        assert store.get_object("k").version == 2
        server.read_only()
        with pytest.raises(StoreUnavailable, match="read-only"):
            store.put_objects(replacing(2))
        server.read_only(False)
        store.put_objects(replacing(2))
        server.restore(dump)
        with pytest.raises(VersionConflict):
            store.put_objects(replacing(3))
        store.put_objects(replacing(1))


def test_no_call_hangs_on_a_frozen_server(server: Postgres) -> None:
    with closing(postgres_client(server.url("client"), timeout_s=3)) as store:
        store.get_object("k")
        with server.frozen():
            for _connection in ("open", "new"):
                with pytest.raises(StoreUnavailable, match="in time"):
                    store.put_objects(replacing(1))
        assert store.get_object("k").value == b"value"


def test_nothing_is_confirmed_while_the_replica_is_gone(server: Postgres) -> None:
    server.sql("ALTER ROLE client SET synchronous_commit = local")
    server.sql("ALTER ROLE client SET client_min_messages = error")
    replica = server.replica()
    replica.stop()
    url = server.url("client")
    with closing(postgres_client(url)) as store, closing(postgres_client(url, timeout_s=3)) as hasty:
        with ThreadPoolExecutor() as pool:
            write = pool.submit(store.put_objects, replacing(1))
            eventually(lambda: write.done() or server.sql(f"SELECT pg_cancel_backend(pid) {WAITING}"))
        with pytest.raises(StoreUnavailable, match="warning"):
            write.result()
        assert store.get_object("k").version == 2
        # A conflict would tell the caller that its first try is safe.
        for _ in range(2):
            with pytest.raises(StoreUnavailable, match="synchronous replica"):
                hasty.put_objects(replacing(1))
        assert server.sql(f"SELECT count(*) {WAITING}") == [(1,)]
        replica.start()
        with pytest.raises(VersionConflict):
            store.put_objects(replacing(1))


def test_a_promoted_replica_is_found_and_has_every_confirmed_write(server: Postgres) -> None:
    replica = server.replica()
    with closing(postgres_client(server.url("client", replica))) as store:
        store.put_objects(replacing(1))
        server.kill()
        with pytest.raises(StoreUnavailable, match="promote"):
            store.get_object("k")
        replica.promote()
        store.put_objects(replacing(2))
        store.close()
        server.start()
        with server.frozen():
            store.put_objects(replacing(3))


def test_tls_verifies_the_server(server: Postgres, tmp_path: Path) -> None:
    right = certificate(tmp_path, "localhost")
    wrong = certificate(tmp_path, "other.example")
    server.passfile("client").write_text(f"*:*:*:client:{server.password('client')}")
    url = f"{server.url('client')}&host=localhost&hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert="
    with closing(postgres_client(f"{url}{right}")) as store:
        with pytest.raises(StoreUnavailable, match="offers no TLS"):
            store.get_object("k")
        server.serve_tls(right)
        for version, size in enumerate((8_000, 16_300, 65_600, 5_000_000), 1):
            store.put_objects([KeyValue("k", version, bytes(size))])
            assert store.get_object("k").value == bytes(size)
    with pytest.raises(StoreUnavailable, match="cannot verify"):
        postgres_client(f"{url}{wrong}").get_object("k")


def test_the_systems_authorities_count_unless_the_owner_has_named_one(server, tmp_path, monkeypatch) -> None:
    def read(settings: str) -> bytes:
        with closing(
            postgres_client(f"{server.url('client')}&host=localhost&hostaddr=127.0.0.1&{settings}")
        ) as store:
            return store.get_object("k").value

    server.passfile("client").write_text(f"*:*:*:client:{server.password('client')}")
    server.serve_tls(public := certificate(tmp_path, "localhost"))
    monkeypatch.setenv("HOME", str(tmp_path))
    assert read("sslmode=require") == b"value"
    with pytest.raises(StoreUnavailable, match="cannot verify"):
        read("sslmode=verify-full")
    monkeypatch.setenv("SSL_CERT_FILE", str(public))
    assert read("sslmode=verify-full") == b"value"
    (tmp_path / ".postgresql").mkdir()
    certificate(tmp_path, "other.example").rename(tmp_path / ".postgresql" / "root.crt")
    with pytest.raises(StoreUnavailable, match="cannot verify"):
        read("sslmode=verify-full")
    assert read("sslmode=verify-full&sslrootcert=system") == b"value"


@pytest.mark.parametrize(("mode", "lock_timeout"), [("session", b"30s"), ("transaction", b"0")])
def test_only_a_pooler_in_session_mode_keeps_the_settings(server, mode, lock_timeout) -> None:
    import psycopg

    from cluster.io.state_store.postgres_connection import PostgresConnection

    url = server.pooled("client", mode)
    with closing(PostgresConnection(parse_url(url), 60)) as ours:
        ours.open()
        with psycopg.connect(url) as other:
            other.execute("SELECT 1")  # its open transaction takes any idle connection to the server
            assert ours.run("SELECT current_setting('lock_timeout')") == [(lock_timeout,)]
