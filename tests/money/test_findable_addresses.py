"""No peer can make a device hand out or confirm an address that a recovery from the seed phrases would not find."""

import json
import shutil
from contextlib import nullcontext
from pathlib import Path

import pytest
from worlds.counter import Counter
from worlds.homely import AT_NODE, PASS, Home
from worlds.paper_money import Pocket, a_home
from worlds.spends import STRANGER

from assent._client.addresses import lane_request
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent.cli.commands import run
from assent.node import Node
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened
from cluster.protocol.records.journal import AddressRecord, UsedRecord
from cluster.protocol.requests.service.wallet_payloads import GetToken, LaneGiven, TakeAddress
from taproot import OWN_INDEXES, RECEIVE, Coin, OutPoint, Payment, WalletPath, build_psbt

CLIENT = DataDir(Path("client"), "regtest")
FAR = 20_000
POLICY = """\
schema: 1
name: any
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: approve}
"""


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("findable"))


@pytest.fixture
def pocket(home, tmp_path, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    shutil.copytree(".", tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    return pocket


def store(pocket, *records):
    with opened(CLIENT) as party:
        party.append_records(*records, wallet_id=pocket.wallet.wallet_id)


def deposit(pocket, *indexes):
    for index in indexes:
        pocket.node.confirm(pocket.node.tx([], [(pocket.own(index), 10_000)]))
        pocket("balance")


def address_of(wallet, index):
    return wallet.public.address(WalletPath(RECEIVE, index))


def refusal(pocket, *words, fails=2):
    return pocket(*words, fails=fails)["error"]["code"]


@pytest.mark.parametrize("reported", [999, 2_500])
def test_indexes_that_peers_report_neither_move_nor_use_up_a_clients_gap(pocket, reported):
    store(pocket, UsedRecord(1, reported, reported))  # as from the nodes, or with a lane
    assert pocket("receive")["index"] == 0
    assert pocket("receive", "--key", "order")["index"] == 1
    assert refusal(pocket, "address", "--index", "1000") == "index-beyond-gap"
    far = address_of(pocket.wallet, 1_000)
    assert refusal(pocket, "address", far, fails=4) == "foreign-address"
    assert refusal(pocket, "address", far, "--index", "1000", fails=4) == "index-beyond-gap"


def take_lane(start, used):
    with opened(CLIENT) as party:
        entry = wallet_of(wallets_of_client(party), "")
        lane_request._store(party, entry, LaneGiven(1, 4, start, used, 0, 0))


def test_a_lane_that_starts_far_away_gives_no_address(pocket):
    take_lane(1_500, 1_501)
    assert refusal(pocket, "receive") == "index-beyond-gap"
    pocket("address", "--used", "1500")  # as copied from the first device for a manual start
    assert refusal(pocket, "receive") == "index-beyond-gap"


def test_a_later_answer_of_the_first_client_cannot_end_a_lane(pocket):
    take_lane(10, 0)
    take_lane(FAR, 0)
    assert pocket("receive")["index"] == 13


def test_a_deposit_counts_only_if_a_scan_from_the_start_reaches_it(pocket):
    store(pocket, UsedRecord(1, 2_000, 0))
    deposit(pocket, 1_999)
    assert len(pocket("coins")["coins"]) == 1
    assert pocket("receive")["index"] == 0
    deposit(pocket, 998)
    assert refusal(pocket, "address", "--index", "1999") == "index-beyond-gap"
    deposit(pocket, 999)
    assert pocket("receive")["index"] == 2_000
    assert pocket("address", address_of(pocket.wallet, 2_999))["index"] == 2_999
    assert refusal(pocket, "address", "--index", "3000") == "index-beyond-gap"


def test_the_owners_word_outlasts_a_snapshot_and_adopts_no_reported_index(pocket):
    store(pocket, UsedRecord(1, 3_000, 3_000))
    pocket("address", "--used", "1500")
    with opened(CLIENT) as party:
        write_snapshot(party.store, NEEDED["client"])
    assert pocket("receive", "--no-sync")["index"] == 1_500
    assert refusal(pocket, "address", "--index", "2500") == "index-beyond-gap"


def test_a_distant_address_that_was_handed_out_once_is_not_shown_again(pocket):
    store(pocket, UsedRecord(1, 1_500, 0), AddressRecord(1, 1_500))
    assert refusal(pocket, "address") == "index-beyond-gap"


def test_a_device_without_a_chain_gets_an_old_address_once_the_first_thousand_are_gone(pocket):
    counter = Counter(pocket)
    counter.datadir = CLIENT
    counter.restart()

    def take(label=""):
        taken = counter(TakeAddress(counter(GetToken()).token, label, OWN_INDEXES))
        return taken.index, taken.is_reused

    assert pocket("receive", "--key", "order")["index"] == 0
    assert take("salary") == (1, False)
    deposit(pocket, 0, 1, 7, 5, 998)
    assert take() == (999, False)
    assert take("gift") == (7, True)
    assert take() == (7, True), "it got no label"
    deposit(pocket, 7)
    assert take() == (5, True)
    assert pocket("receive")["index"] == 1_000


@pytest.fixture
def misled(tmp_path, monkeypatch):
    """A cluster whose nodes have signed a payment of an invented coin at a distant index."""
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, POLICY)
    coin = Coin(OutPoint(b"c" * 32, 0), 3_000, WalletPath(RECEIVE, FAR))
    psbt = build_psbt(home.wallet.public, coins=[coin], payments=[Payment(STRANGER, 2_500)], fee_sats=500)
    view = home.world.request(home.wallet, psbt)
    assert home.world.run(lambda: view.final is not None)
    assert home.world.node("node0").keygen.wallets[home.wallet.wallet_id].next_receive == FAR + 1
    return home


def at_node(capsys, *words):
    capsys.readouterr()
    run([*words, *AT_NODE, "--json"])
    result = json.loads(capsys.readouterr().out)
    return result["error"]["code"] if "error" in result else result["index"]


def test_an_invented_input_does_not_move_what_a_node_or_phone_shows(misled, capsys):
    with misled.running():
        assert at_node(capsys, "address") == 0
        assert at_node(capsys, "address", "--index", str(FAR + 1)) == "index-beyond-gap"
        node = Node(misled.datadir)  # a phone's page makes the same call
        assert node.address().index == 0
        assert node.address(index=999).address == address_of(misled.wallet, 999)
        for index in (1_000, FAR + 1):
            with pytest.raises(UsageError):
                node.address(index=index)
        assert run(["address", "--used", "1200", *AT_NODE, *PASS]) == 0
        assert (at_node(capsys, "address"), node.address().index) == (1_200, 1_200)
        assert at_node(capsys, "address", "--index", "2200") == "index-beyond-gap"


@pytest.mark.parametrize("is_running", [True, False])
def test_an_invented_input_does_not_move_what_a_node_confirms(misled, capsys, is_running):
    far, secret = address_of(misled.wallet, FAR + 1), () if is_running else PASS
    if not is_running:
        misled.lay_down()
    with misled.running() if is_running else nullcontext():
        assert at_node(capsys, "address", far, *secret) == "foreign-address"
        assert at_node(capsys, "address", far, "--index", str(FAR + 1), *secret) == "index-beyond-gap"
        assert at_node(capsys, "address", address_of(misled.wallet, 999), *secret) == 999


def test_an_invented_input_does_not_move_what_an_air_gapped_signer_shows(misled, capsys):
    misled.lay_down()
    command = ("offline", "address", *PASS)
    assert at_node(capsys, *command) == 0
    assert at_node(capsys, *command, "--index", str(FAR + 1)) == "index-beyond-gap"
    assert at_node(capsys, *command, address_of(misled.wallet, FAR + 1)) == "foreign-address"
    assert at_node(capsys, *command, address_of(misled.wallet, 999)) == 999
