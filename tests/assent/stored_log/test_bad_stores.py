"""With a real PostgreSQL, each fault gets one line with its cause, and nothing is lost or paid twice."""

from contextlib import contextmanager

import pytest
from worlds.postgres import ADMIN, new_role, postgres
from worlds.standbys import Computers

from assent._client.keeping import uses_store
from cluster.io.state_store import StoreLoginRefused, StoreUnavailable

DOWN = StoreUnavailable.code


@pytest.fixture(scope="module")
def server():
    with postgres() as running:
        yield running


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    return Computers(tmp_path, monkeypatch, capsys, has_faults=False)


@contextmanager
def down(server, role):
    server.stop()
    yield DOWN, "running"
    server.start()


@contextmanager
def read_only(server, role):
    server.read_only()
    yield DOWN, "read-only"
    server.read_only(is_on=False)


@contextmanager
def full(server, role):
    with server.full(role):
        yield DOWN, "full"


@contextmanager
def wrong_password(server, role):
    server.sql(f"ALTER ROLE {role} PASSWORD 'changed'")
    yield StoreLoginRefused.code, "password"
    server.sql(f"ALTER ROLE {role} PASSWORD '{server.password(role)}'")


@pytest.mark.parametrize("fault", [down, read_only, full, wrong_password])
def test_a_failing_store_changes_nothing(at, server, fault):
    url = server.login(role := new_role())
    at.with_standby(url).pocket.earn(100_000, 100_000)
    txid = at.pay("client", "invoice-19")["txid"]
    with fault(server, role) as (code, cause):
        results = [
            at("client", "store", "use", url, fails=code),
            at("client", "store", "renew", fails=code),
            at("client", "store", "check", fails=code),
            at("client", "receive", fails="store-pending"),
            at.take_over("office", fails=code),
        ]
    for result in results:
        assert cause in result["error"]["text"]
        assert server.password(role) not in str(result)
    at("office", "receive", fails="not-writer")
    at.take_over("office")
    assert (at.pay("office", "invoice-19")["txid"], at.pocket.asked) == (txid, 1)


def test_a_restored_store_stops_payments_until_it_is_renewed(at, server):
    url = server.login(new_role())
    at.with_standby(url).pocket.earn(100_000, 100_000)
    dump = server.dump()
    txid = at.pay("client", "invoice-19")["txid"]
    server.restore(dump)
    at.pay("client", "invoice-20", fails="store-stale")
    at("client", "store", "use", url, fails="store-stale")
    at("client", "store", "renew")
    at.take_over("office")
    assert (at.pay("office", "invoice-19")["txid"], at.pocket.asked) == (txid, 1)


def test_a_client_gets_no_login_that_reaches_other_records(at, server):
    at.home.lay_down()
    nodes, own = server.login(new_role()), server.login(new_role())
    at("node0", "store", "use", nodes)
    for url in (nodes, server.url(ADMIN)):
        at("client", "store", "use", url, fails="state-store-shared")
    at("client", "store", "use", server.url(new_role()), fails=StoreLoginRefused.code)
    assert not uses_store(at.client("client"))
    at.copy("client", "node0/client")
    assert not at("node0", "store", "use", own)["node"]
    at("node0", "store", "use", own, "--only", "node", fails="state-store-shared")
    at("office", *at.hand_over("node0"), "--store", nodes, fails="state-store-shared")


def test_another_clusters_store_is_refused(at, server, tmp_path_factory, monkeypatch, capsys):
    url = server.login(new_role())
    at("client", "store", "use", url)
    with monkeypatch.context() as patch:
        other = Computers(tmp_path_factory.mktemp("other"), patch, capsys, has_faults=False)
        other("client", "store", "use", url, fails="state-store-shared")
    at("client", "store", "check")


def test_writer_and_standby_follow_a_promoted_replica(at):
    with postgres() as primary:
        at.with_standby(primary.login("wallet"))
        replica = primary.replica()
        at.index("client", "a")
        primary.kill()
        replica.promote()
        assert at("client", "store", "use", replica.url("wallet"))["role"] == "writer"
        index = at.index("client", "b")
        at("office", "store", "use", replica.url("wallet"))
        assert not at.take_over("office")["held"]
        assert at.index("office", "b") == index


def test_a_node_elsewhere_that_takes_the_clients_login_is_reported_on_both_computers(at, server):
    at.home.lay_down()
    url = server.login(new_role())
    at("client", "store", "use", url)
    at("node0", "store", "use", url)
    assert "other records" in at.said
    at("client", "store", "check", fails="state-store-shared")
    at("node0", "store", "use", server.login(new_role()))
    assert "other records" not in at.said
