"""Clients that are not enabled take no share of a new cluster's addresses, and an older cluster keeps its lanes."""

import pytest
from msgspec.structs import replace
from worlds.counter import Counter
from worlds.homely import PASS, Homely
from worlds.paper_money import Pocket, a_home
from worlds.world import World

from assent._client.addresses.addresses import address_for_key
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._client.tokens.tokens import TokenStore
from assent.events import ignore
from assent.service.devices import DeviceRequests
from cluster.errors import Refused
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened
from cluster.protocol.requests.service.phone_requests import Result, read_result
from cluster.protocol.requests.service.wallet_payloads import GetLane
from cluster.protocol.roster.roster import PAIRED_VERSION, ROSTER_VERSION

CLIENTS = ("client", "office", "branch", "audit", "spare")


@pytest.fixture
def company(request, tmp_path, monkeypatch, capsys):
    """The first of five clients, in a roster of the given version."""
    roster_of = Homely._roster
    monkeypatch.setattr(World, "clients", CLIENTS)
    monkeypatch.setattr(Homely, "_roster", lambda world: replace(roster_of(world), version=request.param))
    return Counter(Pocket(a_home(tmp_path), monkeypatch, capsys))


@pytest.mark.parametrize(
    ("company", "indexes"),
    [(PAIRED_VERSION, range(750)), (ROSTER_VERSION, range(0, 750, 5))],
    indirect=["company"],
    ids=["new", "older"],
)
def test_a_token_of_a_company_gets_its_unpaid_addresses(company, indexes):
    secret = company.pocket("token", "create", "shop", "--scope", "receive", *PASS)["token"]
    token = TokenStore(company.datadir, company.world.keys["client"]).authenticate(secret)
    with opened(company.datadir) as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), ""))
        with open_wallet(ignore, company.datadir, known, party) as wallet, wallet.ledger.locked():
            for index in indexes:
                assert address_for_key(party, wallet, f"order-{index}", token=token)[0].index == index
                if index % 20 == 0:
                    write_snapshot(party.store, NEEDED["client"])
            with pytest.raises(Refused) as refusal:
                address_for_key(party, wallet, "one more", token=token)
    assert refusal.value.code == "too-many-unpaid"


@pytest.mark.parametrize("company", [PAIRED_VERSION], indirect=True)
def test_the_first_client_keeps_a_quarter_once_an_enabled_client_has_asked(company):
    def indexes():
        return [company.pocket("receive")["index"] for _ in range(3)]

    assert indexes() == [0, 1, 2]
    given = company(GetLane(), "branch")
    assert (given.slot, given.count, given.start) == (5, 16, 3)
    with opened(company.datadir) as party:
        write_snapshot(party.store, NEEDED["client"])
    assert indexes() == [4, 8, 12]


@pytest.mark.parametrize("company", [PAIRED_VERSION], indirect=True)
def test_a_first_client_that_allows_only_reads_still_makes_room_for_an_enabled_client(company):
    world = company.world
    company.pocket("client", "allow", "reads", *PASS)
    devices = DeviceRequests(ignore, company.datadir, world.keys["client"], lambda: world.roster)
    question = company.question(GetLane(), "branch")
    _, given = read_result(devices.submit(question).result(), question, world.roster, Result)
    assert (given.slot, given.count) == (5, 16)
    assert [company.pocket("receive")["index"] for _ in range(3)] == [0, 4, 8]
