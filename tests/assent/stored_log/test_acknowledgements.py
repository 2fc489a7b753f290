"""A command or a program shows an address, a label or a revocation only once the store has it."""

import shutil
from functools import partial
from pathlib import Path

import pytest
from msgspec import convert
from worlds.control_sockets import answering
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home
from worlds.stored_clients import Faults, copy_of, standby_of, take_over, turn_on

import assent
from assent._client.stored_log.uploader import KeepRequest, Uploader, forget_uploader
from assent.cli.commands import _assent
from assent.cli.common.stored_client import _FOR_THE_WRITER
from cluster.io.storage.datadir import DataDir


class Desk:
    """A client with a store. Each command starts without keys, as a new process does."""

    def __init__(self, root: Path, monkeypatch, capsys):
        home = a_home(root)
        self.root, self.datadir = root, DataDir(root / "client", "regtest")
        self.keys, self.faults = home.world.keys["client"], Faults().install(monkeypatch)
        self._pocket = Pocket(home, monkeypatch, capsys)
        turn_on(self.datadir, self.keys, home.world.roster.cluster_id, root / "store")
        forget_uploader(self.datadir)

    def __call__(self, *words, fails=0, passphrase=PASS):
        forget_uploader(self.datadir)
        result = self._pocket(*words, *passphrase, fails=fails)
        return result["error"]["code"] if fails else result

    def lose_machine(self):
        standby = standby_of(self.datadir, self.keys, self.root / "standby")
        copy_of(standby, self.keys, self.datadir.root)
        shutil.rmtree(standby.root)
        take_over(self.datadir, self.keys)

    def depose(self):
        take_over(standby_of(self.datadir, self.keys, self.root / "standby"), self.keys)


@pytest.fixture
def desk(tmp_path, monkeypatch, capsys):
    return Desk(tmp_path, monkeypatch, capsys)


def test_each_command_that_compares_first_exists():
    for name in _FOR_THE_WRITER:
        command = _assent
        for word in name.split():
            command = command.get_command(None, word)
        assert command is not None, name


def test_addresses_and_labels_survive_the_machine(desk):
    first = desk("receive", "--key", "order-1", "--label", "rent")
    desk.lose_machine()
    assert desk("receive", "--key", "order-1")["address"] == first["address"]
    assert desk("receive")["index"] > first["index"]
    assert "rent" in str(desk("labels"))


def test_nothing_is_shown_while_the_store_is_down_or_after_a_takeover(desk):
    address = desk("receive")["address"]
    acts = [("receive",), ("receive", "--key", "k"), ("address",), ("address", "--index", "9")]
    desk.faults.is_down = True
    for words in [*acts, ("label", address, "rent"), ("address", "--used", "20")]:
        assert desk(*words, fails=5) == "store-pending"
    desk.faults.is_down = False
    desk.depose()
    for words in acts:
        assert desk(*words, fails=3) == "not-writer"


def test_a_restored_folder_hands_out_no_address_again(desk):
    backup = copy_of(desk.datadir, desk.keys, desk.root / "backup")
    first = desk("receive")
    copy_of(backup, desk.keys, desk.datadir.root)
    assert desk("receive")["index"] > first["index"]


def test_without_the_passphrase_the_service_uploads(desk):
    receive = partial(desk, "receive", passphrase=())
    assert receive(fails=5) == "store-pending"
    service = Uploader(desk.datadir)
    service.unlock(desk.keys)
    with answering(desk.datadir, lambda request: service.answer(convert(request, KeepRequest))):
        shown = receive()
        desk.faults.is_down = True
        assert receive(fails=5) == "store-pending"
    desk.faults.is_down = False
    desk.lose_machine()
    assert desk("address")["index"] == shown["index"]


def test_a_wrong_passphrase_is_named(desk):
    assert desk("receive", passphrase=("--passphrase-file", "bad"), fails=7) == "wrong-passphrase"


def test_a_revocation_acts_at_once_but_is_reported_only_when_kept(desk):
    desk("token", "create", "shop", "--scope", "read")
    desk.faults.is_down = True
    assert desk("token", "revoke", "shop", fails=5) == "store-pending"
    desk.faults.is_down = False
    assert not desk("token", "revoke", "shop")["is_new"]
    desk.lose_machine()
    assert not desk("token", "revoke", "shop")["is_new"]


def test_a_closed_wallet_leaves_no_keys_for_the_store(desk):
    with assent.Wallet.open(desk.datadir.root, passphrase="correct horse") as wallet:
        wallet.new_address()
    with pytest.raises(assent.Waiting), assent.Wallet.open(desk.datadir.root) as wallet:
        wallet.new_address()


def test_a_token_that_the_store_lacks_is_not_shown_and_leaves_its_name_free(desk):
    create = partial(desk, "token", "create", "shop", "--scope", "read")
    desk.faults.is_down = True
    assert create(fails=5) == "store-pending"
    desk.faults.is_down = False
    create()
    desk.lose_machine()
    assert create(fails=2) == "token-exists"


def test_a_webhooks_secret_is_shown_only_once_it_is_kept(desk):
    add = partial(desk, "service", "configure", "--webhook", "http://127.0.0.1:9/hooks")
    desk.faults.is_down = True
    assert add(fails=5) == "store-pending"
    desk.faults.is_down = False
    secret = add()["secret"]
    desk.lose_machine()
    assert secret in (desk.datadir.path / "service.yaml").read_text()
