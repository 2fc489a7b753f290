"""A new store in a real PostgreSQL must be verified and durable. One that is in use works on, and `doctor` fails."""

import json

import pytest
from worlds.certificates import certificate
from worlds.homely import PASS
from worlds.postgres import new_role, postgres
from worlds.standbys import QUICK, Computers

from assent._client.keeping import uses_store
from assent.cli.commands import run
from cluster.io.state_store.config import PostgresLocation
from cluster.io.state_store.mark_file import MARK_NAME
from cluster.io.storage.files import write_private
from cluster.process.party import unseal_seed
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_state_store

UNSAFE = "state-store-unsafe"

FAR = "127.1"
"""A name of the loopback address that Assent takes for another machine's."""


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return certificate(tmp_path_factory.mktemp("tls"), FAR)


@pytest.fixture(scope="module")
def server(authority):
    with postgres() as running:
        running.serve_tls(authority)
        yield running


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    return Computers(tmp_path, monkeypatch, capsys, has_faults=False)


@pytest.fixture
def reports(capsys):
    def report(command, computer, *more):
        """Return the exit code, the JSON result and stderr."""
        capsys.readouterr()
        exit_code = run([command, "--datadir", computer, "--json", *more])
        out, err = capsys.readouterr()
        return exit_code, json.loads(out), err

    return report


def faults(reports, computer):
    exit_code, result, _ = reports("doctor", computer)
    codes = [problem["code"] for problem in result["found"] if problem["code"].startswith("state-store")]
    assert exit_code == 3 or not codes
    return codes


def far_login(server):
    url = server.login(role := new_role())
    server.passfile(role).write_text(f"*:*:*:{role}:{server.password(role)}")
    return url.replace("127.0.0.1", FAR)


def test_a_new_store_on_another_machine_must_prove_its_name(at, reports, server, authority, monkeypatch):
    for computer in ("client", "node0"):
        url = far_login(server)
        at(computer, "store", "use", f"{url}&sslmode=require", fails=UNSAFE)
        at(computer, "store", "use", f"{url}&sslmode=verify-ca&sslrootcert={authority}", fails=UNSAFE)
        with monkeypatch.context() as patch:
            patch.setenv("PGSSLMODE", "disable")
            at(computer, "store", "use", url, fails=UNSAFE)
    assert not uses_store(at.client("client"))
    assert read_config(at.home.datadir).state_store is None
    at("client", "store", "use", f"{far_login(server)}&sslrootcert={authority}")
    assert faults(reports, "client") == []
    at("client", "store", "use", f"{far_login(server)}&sslmode=require", fails=UNSAFE)


def test_an_interrupted_renewal_of_an_unverified_store_can_be_repeated(at, reports, server, authority):
    at.home.lay_down()
    url = far_login(server)
    at("node0", "store", "use", f"{url}&sslrootcert={authority}")
    store_state_store(at.home.datadir, location := PostgresLocation(f"{url}&sslmode=require"))
    for command in (("renew", "--yes"), ("use", location.url)):
        # A renewal first deletes the mark and the objects. A node with a new seed has neither yet.
        (at.home.datadir.path / MARK_NAME).unlink()
        server.sql(f"DELETE FROM {location.parsed().settings['user']}.assent_objects")
        at("node0", "store", *command)
        assert "not verified" in at.said
    assert faults(reports, "node0") == ["state-store-unverified"]


def test_an_unverified_store_in_use_serves_a_standby_and_a_takeover(at, reports, server, authority):
    url = far_login(server)
    at("client", "store", "use", f"{url}&sslrootcert={authority}")
    store_state_store(at.client("client"), PostgresLocation(f"{url}&sslmode=require"))
    index = at.index("client", "a")
    at("office", *at.hand_over())
    at.take_over("office")
    assert at.index("office", "a") == index
    for settings in ("sslmode=require", "sslmode=prefer"):  # a repeat, and a new way to the same store
        at("office", "store", "use", f"{url}&{settings}")
        assert "not verified" in at.said
    assert faults(reports, "office") == ["state-store-unverified"]
    at("office", "store", "use", f"{url}&sslrootcert={authority}")
    assert faults(reports, "office") == []


def test_an_unverified_store_in_use_is_renewed_and_recovers_a_node(at, reports, server, authority):
    at.home.lay_down()
    url = far_login(server)
    at("node0", "store", "use", f"{url}&sslrootcert={authority}")
    store_state_store(at.home.datadir, location := PostgresLocation(f"{url}&sslmode=require"))
    server.sql(f"DROP TABLE {location.parsed().settings['user']}.assent_objects")
    at("node0", "store", "renew", "--yes")
    write_private(
        at.root / "words", " ".join(unseal_seed(at.home.datadir, b"correct horse").words()).encode()
    )
    at("new", "recover", "--words-file", "words", "--from-store", location.url, *QUICK)
    at("new", "store", "check")
    assert "not verified" in at.said
    assert faults(reports, "new") == ["state-store-unverified"]


def test_without_fsync_a_replica_must_confirm_writes(at, reports):
    def has_replica():
        return reports("status", "office", *PASS)[1]["client_store"]["server"]["has_replica"]

    with postgres() as primary:
        replica = primary.replica(is_synchronous=False)
        url = primary.login("wallet", replica)
        primary.configure("fsync", "off")
        at("client", "store", "use", url, fails=UNSAFE)
        primary.wait_for_replica()
        at.with_standby(url)
        assert (has_replica(), faults(reports, "client")) == (True, [])
        assert "a replica confirms each write" in reports("doctor", "client")[2]

        primary.configure("synchronous_standby_names", "")
        at.index("client", "a")
        assert (has_replica(), faults(reports, "client")) == (False, ["state-store-not-durable"])
        primary.configure("fsync", "on")
        assert faults(reports, "client") == []
        assert "no replica confirms writes" in reports("doctor", "client")[2]
        primary.stop()
        assert has_replica() is None
