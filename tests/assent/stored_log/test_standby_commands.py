"""`client standby` gives another computer only the client, and `client take-over` goes on there with all it knew."""

import pytest
from worlds.damage import altered
from worlds.standbys import Computers
from worlds.stored_clients import Faults

from assent._client.settings.service_config import read_service_config, service_file
from assent._client.stored_log.unsettled import Act, ActKind, write_acts
from assent._client.tokens.tokens import TokenStore
from assent._device.stores.client_store import ClientStore
from assent._device.stores.takeover import take_over_client
from assent.events import ignore
from assent.service.standby import WriterWatch
from cluster.io.state_store import StoreUnavailable
from cluster.io.storage.files import write_private
from cluster.process.party import unseal_seed
from cluster.protocol.records.client.moves import Retirement, RetirementRecord
from cluster.protocol.records.table import note

SECRET = "whsec_" + "A" * 32
SERVICE = f"""\
http: 18733
batch_every: 5min
notify:
  - command: [/usr/local/bin/page]
webhooks:
  - url: https://shop.example/hooks
    secret: {SECRET}
"""


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    return Computers(tmp_path, monkeypatch, capsys)


def test_a_standby_goes_on_with_the_same_token_keys_and_settings(at):
    write_private(service_file(at.client("client")), SERVICE.encode())
    at.with_standby()
    token = at("client", "token", "create", "shop", "--scope", "read")["token"]
    indexes = [at.index("client", key) for key in "ab"]
    at("office", "receive", fails="not-writer")
    took = at.take_over("office")
    assert (took["held"], took["has_node"], "no node beside" in at.said) == ([], False, True)
    assert at.index("office", "b") == indexes[1]
    assert TokenStore(at.client("office"), at.home.world.keys["client"]).authenticate(token).name == "shop"
    settings = read_service_config(at.client("office"))
    assert (settings.http.port, settings.batch_every_s, settings.notify) == (18733, 300, ())
    assert settings.webhooks == read_service_config(at.client("client")).webhooks
    assert at.take_over("office")["previous"] is None
    at("client", "receive", fails="not-writer")


def test_the_file_is_sealed_and_bad_input_leaves_nothing(at):
    at("client", "client", "standby", "--out", "file", fails="no-state-store")
    at("client", "store", "use", "store")
    words, file = at.hand_over(), at.root / "handover"
    assert unseal_seed(at.client("client"), b"correct horse").expose() not in file.read_bytes()
    at("client", *words, fails="datadir-exists")
    at("office", *words, "--store", "other", fails="store-empty")
    at("office", "client", "standby", fails="conflicting-options")
    at("office", *words, "--code-file", "bad", fails="wrong-standby-code")
    at("office", "client", "standby", "pass", "--code-file", "code", fails="not-a-standby-file")
    file.write_bytes(altered(file.read_bytes(), 100))
    at("office", *words, fails="wrong-standby-code")
    assert not (at.root / "office").exists()
    at.take_over("node0", fails="wrong-role")


def test_a_standby_beside_a_node_shares_its_passphrase(at):
    at.home.lay_down()
    at("client", "store", "use", "store")
    words = at.hand_over()
    at("node0", *words, passphrase=("--passphrase-file", "bad"), fails="wrong-passphrase")
    assert at("node0", *words) == at("node0", *words)
    at("node0", "passphrase", "--new-passphrase-file", "bad", "--kdf-memory", "19")
    assert at("node0", "client", "take-over", passphrase=("--passphrase-file", "bad"))["has_node"]


@pytest.mark.parametrize("name", ["client", "office"])
def test_a_takeover_needs_no_local_log(at, name):
    at.with_standby()
    indexes = [at.index("client", key) for key in "ab"]
    at.client(name).database.write_bytes(b"damaged" * 1000)
    assert not at.take_over(name)["held"]
    assert at.index(name, "b") == indexes[1]


def test_a_store_that_lacks_what_the_standby_has_seen_is_taken_only_with_a_hold(at):
    at("client", "store", "use", "store")
    at.copy("store", "old")
    at.index("client", "a")
    at("office", *at.hand_over())
    at.copy("old", "store")
    at.take_over("office", fails="store-stale")
    assert at.take_over("office", "--accept-loss")["held"][0]["reason"] == "records-set-aside"
    assert "address" in at.unsettled("office")[0]["text"]


def test_of_two_takeovers_at_once_the_loser_stays_a_standby(at):
    at.with_standby()("branch", *at.hand_over())
    branch = ClientStore(at.client("branch"), lambda datadir: unseal_seed(datadir, b"correct horse"))
    at.faults.before_writes.append(lambda: take_over_client(branch, ignore))
    at.take_over("office", fails="takeover-lost")
    at("office", "receive", fails="not-writer")
    at("branch", "receive")


def test_a_client_with_its_own_seed_phrase_is_recovered_as_a_standby(at):
    at("client", "store", "use", "store")
    indexes = [at.index("client", key) for key in "ab"]
    write_private(
        at.root / "words", " ".join(unseal_seed(at.client("client"), b"correct horse").words()).encode()
    )
    words = ("recover", "--role", "client", "--words-file", "words", "--kdf-memory", "19", "--from-store")
    at("new", *words, "other", fails="store-empty")
    assert at("new", *words, "store")["wallets"] == [at.home.wallet.charter.name]
    at("new", "receive", fails="not-writer")
    assert not at.take_over("new")["held"]
    assert at.index("new", "b") == indexes[1]


@pytest.mark.parametrize("datadir", ["node0", "node0/client"])
def test_preparing_a_standby_again_gives_it_the_passphrase_of_its_node(at, datadir):
    at.home.lay_down()
    at("client", "store", "use", "store")
    words = at.hand_over()
    at("office", *words, passphrase=("--passphrase-file", "bad"))
    at.copy("office", "node0/client")  # as after the recovery of only the node, with a new passphrase
    at(datadir, *words)
    assert unseal_seed(at.client("node0"), b"correct horse")


def test_a_standby_of_a_store_that_the_writer_has_left_is_warned(at):
    at("client", "store", "use", "store")
    words = at.hand_over()
    at("client", "store", "use", "other")
    for command in (words, ("store", "use", "store")):
        at("office", *command)
        assert "has left" in at.said
    at("office", "store", "use", "other")
    assert "has left" not in at.said


def test_a_writer_keeps_its_log_if_the_store_fails_during_a_needless_takeover(at):
    at("client", "store", "use", "store")
    at.faults.lost_answers = 1
    at.take_over("client", fails=StoreUnavailable.code)
    assert at.take_over("client")["previous"] is None


def test_a_backup_from_before_the_store_catches_up_by_the_advised_command(at):
    at.copy("client", "backup")
    at("client", "store", "use", "store")
    assert "earlier backups" in at.said
    first = at.index("client", "order-1")
    at.copy("backup", "client")
    assert at("client", "store", "use", "store")["role"] == "standby"
    at.take_over("client")
    assert at.index("client", "order-1") == first != at.index("client", "order-2")


def test_a_limit_on_devices_says_when_a_recovery_would_lose_it(at):
    at("client", "client", "allow", "reads")
    assert "after a recovery" in at.said
    at("client", "store", "use", "store")
    at("client", "client", "allow", "reads")
    assert "after a recovery" not in at.said


def test_a_standby_sees_the_writer_stop_and_blames_it_for_no_outage_of_the_store(at, monkeypatch):
    at.with_standby()
    watch = WriterWatch(ignore, at.client("office"), at.home.world.keys["client"])
    faults = Faults().install(monkeypatch)

    def sees(now_s):
        watch.step(now_s)
        return bool(watch.contact.trouble), watch.contact.is_writer_silent

    assert [sees(0), sees(45), sees(60)] == [(False, None), (False, None), (False, True)]
    at.index("client", "a")
    assert sees(75) == (False, False)
    faults.is_down = True
    assert sees(90) == (True, None)
    faults.is_down = False
    assert [sees(900), sees(960)] == [(False, None), (False, True)]


def test_retiring_a_wallet_at_a_standby_is_listed_and_outlasts_a_takeover(at):
    at.with_standby()
    at("office", "wallet", "retire", "--wallet", at.home.wallet.charter.name, fails="not-writer")
    assert [act["kind"] for act in at.unsettled("office")] == ["revocation"]
    at.index("client", "a")
    at.take_over("office")
    at("office", "receive", "--key", "b", fails="wallet-moved")


def test_a_takeover_repeats_no_retirement_of_a_wallet_that_the_log_lacks(at):
    at.with_standby()
    record = note(RetirementRecord(0, Retirement.BY_OWNER), b"w" * 32)
    write_acts(at.client("office"), [Act(ActKind.REVOCATION, "retired a wallet", 0, record)])
    at.take_over("office")
    assert at("office", "receive", "--key", "a")["address"]
