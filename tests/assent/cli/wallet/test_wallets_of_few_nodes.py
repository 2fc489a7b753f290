"""A wallet that few nodes acknowledged comes only from its backup file, to a client or an approver."""

import json
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.homely import PASS, Home, Homely
from worlds.paper_money import POLICY

from assent._client.datadir.records import wallets_of_client
from assent._client.new_wallets import wallet_import
from assent.cli.commands import run
from cluster.devices.approver.approver_records import ApproverRecords
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.roster.public_part import entry_of


@pytest.fixture
def home(tmp_path, monkeypatch, capsys):
    """Return a cluster of three nodes. `copy.json` is the backup of its wallet, which node0 holds alone."""

    def alone(world):
        whole = world.charter()
        world.charter = lambda *_: replace(whole, t=1, members=whole.members[:1])

    def with_ann(world):
        with opened(DataDir(tmp_path / "ann", "regtest")) as party:
            return replace(roster_of(world), people=(entry_of(party.part),))

    monkeypatch.chdir(tmp_path)
    (tmp_path / "pass").touch(0o600)
    (tmp_path / "pass").write_text("correct horse\n")
    assert (
        run(["init", "--role", "person", "--name", "ann", "--datadir", "ann", "--kdf-memory", "19", *PASS])
        == 0
    )
    roster_of = Homely._roster
    monkeypatch.setattr(Homely, "_roster", with_ann)
    home = Home.make(tmp_path, POLICY, before_wallet=alone)
    with home.running():
        capsys.readouterr()
        assert run(["backup", "show", "--datadir", "node0", "--json"]) == 0
    (tmp_path / "copy.json").write_text(json.loads(capsys.readouterr().out)["backup"])
    return home


def enrolled(home, name):
    datadir = DataDir(home.datadir.root.parent / name, "regtest")
    with opened(datadir) as party:
        party.append_records(RosterRecord(home.world.now.wall_ms, encode(home.world.roster)))
    return datadir


def test_wallet_take_names_it_and_asks_nothing(home, monkeypatch):
    world, datadir, events = home.world, enrolled(home, "client"), []
    line = SimpleNamespace(
        client=world.seats["client"].machine,
        send=lambda step: world.perform("client", step),
        wait=lambda is_done, seconds: world.run(is_done),
    )
    monkeypatch.setattr(wallet_import, "now", lambda: world.now)
    monkeypatch.setattr(wallet_import, "fetch_lanes", lambda client: True)

    def take():
        with opened(datadir) as party:
            book = wallets_of_client(party)
            client = SimpleNamespace(
                party=party, book=book, progress=events.append, line=lambda: nullcontext(line)
            )
            return wallet_import.import_wallets(client, "", lambda wallets: pytest.fail("it was offered"))

    result = take()
    assert (result.imported, len(result.skipped)) == ((), 1)
    assert [type(event) for event in events] == [wallet_import.WalletUnproven]
    assert run(["backup", "check", "copy.json", "--datadir", "client"]) == 0
    assert take().skipped == ()


def test_an_approver_imports_it_once(home):
    datadir = enrolled(home, "ann")
    for _ in range(2):
        assert run(["backup", "check", "copy.json", "--datadir", "ann"]) == 0
    with opened(datadir) as party:
        assert [record.kind for record in party.records].count("wallet") == 1
        assert list(ApproverRecords.of(party.records).wallets.values()) == [home.wallet]
