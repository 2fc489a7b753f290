"""Concurrency, logins and the separation of roles, on a real PostgreSQL."""

from __future__ import annotations

import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest
from worlds.postgres import ADMIN, Postgres, new_role, shared_postgres
from worlds.state_stores import postgres_client

from cluster.errors import ConfigError
from cluster.io.state_store import (
    KeyValue,
    StoreDamaged,
    StoreLoginRefused,
    StoreUnavailable,
    VersionConflict,
    list_all,
)
from cluster.io.state_store.postgres_url import parse_url

FIRST = [KeyValue("k", 0, b"first")]
SECOND = [KeyValue("k", 1, b"second")]


@pytest.fixture
def server() -> Postgres:
    return shared_postgres()


@pytest.fixture
def role(server: Postgres) -> str:
    """A role whose store holds `FIRST`."""
    name = new_role()
    write(server.login(name), FIRST)
    return name


def write(url: str, items: list[KeyValue]) -> None:
    with closing(postgres_client(url)) as store:
        store.put_objects(items)


def test_of_concurrent_writers_exactly_one_wins_each_version(server: Postgres) -> None:
    url = server.login(f"Odd-{new_role()}")

    def race(writer: int) -> list[int]:
        won = []
        with closing(postgres_client(url)) as store:
            for version in range(15):
                items = [KeyValue(key, version, bytes([writer])) for key in ("ab", "ba")[writer % 2]]
                with suppress(VersionConflict):
                    store.put_objects([KeyValue(f"won {version} {writer}", 0, b""), *items])
                    won.append(version)
        return won

    with ThreadPoolExecutor(4) as pool:
        assert sorted(version for won in pool.map(race, range(4)) for version in won) == list(range(15))
    with closing(postgres_client(url)) as store:
        assert len(list_all(store, "won")) == 15
        assert store.get_object("a").value == store.get_object("b").value


def test_a_write_is_one_statement(server: Postgres, role: str) -> None:
    server.sql(f"ALTER ROLE {role} SET log_statement = 'all'")
    with closing(postgres_client(server.url(role))) as store:
        store.get_object("k")
        before = server.log.read_text().count("LOG:  execute")
        store.put_objects([*SECOND, KeyValue("other", 0, b"")])
    assert server.log.read_text().count("LOG:  execute") == before + 1


def test_a_standbys_login_reaches_no_nodes_copy(server: Postgres, role: str) -> None:
    from psycopg.errors import InsufficientPrivilege

    standby = new_role()
    with closing(postgres_client(server.login(standby))) as store:
        assert (list_all(store), store.store_ids()) == ((), ())
        store.put_objects(FIRST)
        store.put_objects(SECOND)
        assert (store.store_ids(), store.reaches_other_roles()) == (("store",), False)
    for verb in ("TABLE", "DELETE FROM", "TRUNCATE", "DROP TABLE", "BEGIN; LOCK"):
        with pytest.raises(InsufficientPrivilege):
            server.sql(f"{verb} {role}.assent_objects", standby)
    write(server.url(role), SECOND)


@pytest.mark.parametrize(
    "grant",
    [
        "ALTER ROLE {client} SUPERUSER",
        "ALTER ROLE {client} CREATEROLE",
        "ALTER ROLE {client} NOINHERIT; GRANT {node} TO {client}",
        "GRANT pg_write_all_data TO {client}",
        "GRANT DELETE ON {node}.assent_objects TO {client}",
    ],
)
def test_a_login_that_reaches_other_roles_is_recognised(server: Postgres, role: str, grant: str) -> None:
    client = new_role()
    with closing(postgres_client(server.login(client))) as store:
        server.sql(grant.format(node=role, client=client))
        assert store.reaches_other_roles()


def test_a_role_that_may_create_its_schema_needs_no_other_set_up(server: Postgres, role: str) -> None:
    server.sql(f"DROP SCHEMA {role} CASCADE; GRANT CREATE ON DATABASE assent TO {role}")
    write(server.url(role), FIRST)


def test_store_ids_of_one_role_are_separate(server: Postgres, role: str) -> None:
    with closing(postgres_client(server.url(role), "another")) as store:
        assert list_all(store) == ()
        store.put_objects(FIRST)
        store.put_objects(SECOND)
        assert store.store_ids() == ("another", "store")
    write(server.url(role), SECOND)


@pytest.mark.parametrize(
    ("fault", "kind", "cause"),
    [
        ("ALTER ROLE {0} PASSWORD 'another'", StoreLoginRefused, "rejected the user or password"),
        ("ALTER ROLE {0} NOLOGIN", StoreLoginRefused, "cannot log in"),
        ("ALTER ROLE {0} CONNECTION LIMIT 0", StoreUnavailable, "no free connection"),
        ("ALTER ROLE {0} SET default_transaction_read_only = on", StoreUnavailable, "read-only"),
        ("DROP SCHEMA {0} CASCADE", StoreLoginRefused, "CREATE SCHEMA AUTHORIZATION"),
        ("REVOKE UPDATE ON {0}.assent_objects FROM {0}", StoreLoginRefused, "lacks a privilege"),
        ("ALTER SCHEMA {0} OWNER TO " + ADMIN, StoreLoginRefused, "another role owns"),
        ("ALTER TABLE {0}.assent_objects SET UNLOGGED", StoreDamaged, "logged table"),
        ("ALTER TABLE {0}.assent_objects DROP version", StoreDamaged, "altered"),
    ],
)
def test_a_fault_gets_one_line_without_the_password(server, role, capfd, fault, kind, cause) -> None:
    server.sql(fault.format(role))
    with pytest.raises(kind, match=cause) as refusal:
        write(server.url(role), SECOND)
    assert "; " in str(refusal.value)
    assert capfd.readouterr() == ("", "")
    shown = "".join(traceback.format_exception(refusal.value)) + server.log.read_text()
    assert server.password(role) not in shown


def test_a_warning_at_login_is_not_printed(server: Postgres, role: str, capfd) -> None:
    server.sql(f"ALTER ROLE {role} SET default_text_search_config = 'absent'")
    write(server.url(role), SECOND)
    assert 'WARNING:  invalid value for parameter "default_text_search_config"' in server.log.read_text()
    assert capfd.readouterr() == ("", "")


def test_a_full_store_is_read_and_later_written(server: Postgres, role: str) -> None:
    with closing(postgres_client(server.url(role))) as store:
        with server.full(role):
            with pytest.raises(StoreUnavailable, match="disk is full"):
                store.put_objects(SECOND)
            assert store.get_object("k").value == b"first"
        store.put_objects(SECOND)


def test_a_missing_database_is_named(server: Postgres, role: str) -> None:
    with pytest.raises(StoreUnavailable, match="database does not exist"):
        write(f"{server.url(role)}&dbname=absent", SECOND)


def test_an_unusable_password_file_is_named(server: Postgres, role: str) -> None:
    url = server.url(role)
    file = server.passfile(role)
    file.write_text(server.password(role))
    with pytest.raises(StoreLoginRefused, match="HOST:PORT:DATABASE:USER:PASSWORD"):
        write(url, SECOND)
    file.chmod(0o644)
    with pytest.raises(ConfigError, match="chmod 600"):
        write(url, SECOND)
    file.unlink()
    with pytest.raises(ConfigError, match="cannot read"):
        write(url, SECOND)


@pytest.mark.parametrize("change", ["version = -1", r"key = '\xff'", "value = repeat('x', 10485761)::bytea"])
def test_an_invalid_row_is_damage(server: Postgres, role: str, change: str) -> None:
    server.sql(f"UPDATE {role}.assent_objects SET {change} WHERE key = 'k'")
    with closing(postgres_client(server.url(role))) as store, pytest.raises(StoreDamaged):
        store.get_object(list_all(store)[0].key)


@pytest.mark.usefixtures("server")
def test_another_machine_must_prove_its_name_by_default(monkeypatch: pytest.MonkeyPatch) -> None:
    from cluster.io.state_store.postgres_connection import settings_of

    monkeypatch.delenv("PGSSLMODE", raising=False)
    for rest, mode in {
        "localhost,db.example/d": "verify-full",
        "localhost/d?hostaddr=192.0.2.1": "verify-full",
        "db.example/d?sslmode=require": "require",
        "localhost,%2Fsockets/d": None,
    }.items():
        assert settings_of(parse_url(f"postgresql://u@{rest}")).get("sslmode") == mode


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    ("rest", "environment", "is_verified"),
    [
        ("db.example/d", {}, True),
        ("db.example/d?sslmode=require", {}, False),
        ("db.example/d?sslmode=verify-ca", {}, False),
        ("localhost,[::1],%2Fsockets/d?sslmode=disable", {}, True),
        ("localhost,db.example/d?sslmode=require", {}, False),
        ("localhost/d?host=db.example&sslmode=require", {}, False),
        ("localhost/d?hostaddr=192.0.2.1&sslmode=require", {}, False),
        ("db.example/d?hostaddr=127.0.0.1", {}, True),
        ("localhost,db.example/d?hostaddr=127.0.0.1,&sslmode=require", {}, False),
        ("db.example/d", {"PGSSLMODE": "require"}, False),
        ("db.example/d?sslmode=verify-full", {"PGSSLMODE": "disable"}, True),
        ("localhost/d", {"PGHOSTADDR": "192.0.2.1"}, False),
        ("localhost/d", {"PGSERVICE": "far"}, False),
        ("db.example/d", {"PGSERVICE": "far", "PGSSLMODE": "verify-full"}, False),
        ("db.example/d", {"PGSERVICE": "far"}, True),
    ],
)
def test_a_server_is_verified_by_what_libpq_would_use(rest, environment, is_verified, monkeypatch, tmp_path):
    """Nothing connects here."""
    (tmp_path / "services").write_text("[far]\nhostaddr=192.0.2.1\nsslmode=disable\n")
    for name, value in {"PGSERVICEFILE": str(tmp_path / "services"), **environment}.items():
        monkeypatch.setenv(name, value)
    assert postgres_client(f"postgresql://u@{rest}").is_verified == is_verified
