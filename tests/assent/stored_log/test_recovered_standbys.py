"""A node's recovery brings its client back as a standby, and nothing in that client's store can prevent it."""

from contextlib import closing
from dataclasses import replace

import pytest
from worlds.standbys import QUICK, Computers

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import uses_store
from assent._client.stored_log.remote import Remote
from assent._device.recover import companions
from cluster.io.state_store import StoreLoginRefused
from cluster.io.storage.files import write_private
from cluster.process import state_mirror
from cluster.process.party import opened, unseal_seed
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import NO_WALLET, Head, Record

RECOVER = ("recover", "--words-file", "words", "--from-store", "store", *QUICK)


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    """The node and the client share a store, and the node's seed gives the client's, as after `assent start`."""
    at = Computers(tmp_path, monkeypatch, capsys)
    node, client = (unseal_seed(place, b"correct horse") for place in (at.home.datadir, at.client("client")))
    derive = Seed.beside
    monkeypatch.setattr(
        Seed, "beside", lambda seed, role: client.copy() if role == "client" else derive(seed, role)
    )
    write_private(at.root / "words", " ".join(node.words()).encode())
    at.home.lay_down()
    for name in ("node0", "client"):
        at(name, "store", "use", "store")
    return at


def test_a_repeated_recovery_finishes_the_standby_and_deposes_nobody(at, monkeypatch):
    def killed(*_):
        raise SystemExit

    with monkeypatch.context() as patch:
        patch.setattr(companions, "become_standby", killed)
        with pytest.raises(SystemExit):
            at("new", *RECOVER)
    assert at("new", *RECOVER)["beside"] == ["client"]
    assert "client take-over" in at.said
    indexes = [at.index("client", key) for key in "ab"]
    assert not at.take_over("new")["held"]
    assert at.index("new", "b") == indexes[1]


def test_a_store_that_admits_only_the_node_restores_it_with_a_held_client(at, monkeypatch):
    connect, client = state_mirror.open_store, at.home.world.keys["client"].identity().public

    def only_for_the_node(location, keys):
        if keys.identity().public == client:
            raise StoreLoginRefused("the server does not know this key")
        return connect(location, keys)

    monkeypatch.setattr(state_mirror, "open_store", only_for_the_node)
    at("new", *RECOVER)
    assert not uses_store(at.client("new"))
    with opened(at.client("new"), "client") as party:
        assert wallets_of_client(party).has_forgotten


def test_a_ruined_log_of_the_client_is_named_and_stops_no_recovery(at):
    with closing(Remote.open(at.client("client"), at.home.world.keys["client"])) as remote:
        remote.append(remote.look(Head())[0], [Record(kind="writer", wallet_id=NO_WALLET, body=b"ruined")])
    at("new", *RECOVER)
    assert "could not be read" in at.said
    at("new", "store", "check", "--only", "client", fails="store-damaged")
    at.take_over("new", fails="store-damaged")


def test_a_client_with_its_own_seed_phrase_gets_the_settings_that_its_node_kept(at, monkeypatch):
    kept = replace(read_config(at.client("client")), socks="127.0.0.1:9")
    monkeypatch.setattr("assent._device.recover.from_store.configs_in", lambda _: {"client": kept})
    monkeypatch.setattr(Seed, "beside", lambda seed, _: seed.copy())
    assert not at("new", *RECOVER)["beside"]
    words = unseal_seed(at.client("client"), b"correct horse").words()
    write_private(at.root / "words", " ".join(words).encode())
    at("new/client", *RECOVER, "--role", "client")
    config = read_config(at.client("new"))
    assert (config.chain, config.socks) == (kept.chain, kept.socks)
