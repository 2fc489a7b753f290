"""A restored client pays with no revoked token, withdrawn payment or used key, and no tag blocks a cancellation."""

import shutil
import time

import pytest
from msgspec import structs
from service.test_restored_client import NOW, address, make
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_queue import submission
from worlds.paper_service import ServedPocket
from worlds.two_offices import PAID, Offices

from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.stops.present import _PAGE, confirming_withdrawal
from assent._client.stops.sending import unsigned_stops
from assent._client.stops.tagging import Tagger
from assent._client.tokens.tokens import read_tokens
from assent.cli.commands import run
from assent.events import ignore
from assent.service.stops import StopKeeper
from cluster.process.party import opened
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.signer.clocks import ClockRecord

NODES = ["node0", "node1", "node2"]


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    return make(tmp_path, monkeypatch, capsys)


def keep_stops(pocket):
    """Take a step of the service's thread for stops."""
    StopKeeper(pocket.events.append, pocket.datadir, pocket.world.keys["client"]).step()


def revoked(pocket):
    with opened(pocket.datadir, "client") as party:
        return [token.record.name for token in read_tokens(party) if token.revoked_ms is not None]


def keep_stops_from_the_client(pocket):
    divert = pocket.world.hook
    pocket.world.hook = lambda e: [] if (e.kind, e.addressee) == (Kind.BOARD, "client") else divert(e)
    return divert


@pytest.mark.parametrize("signer", ["service", "passphrase", "next payment"])
def test_a_revoked_token_stays_revoked(pocket, signer):
    pocket.queue_and_copy()
    nodes = pocket("token", "revoke", "shop", *(PASS if signer == "passphrase" else ()))["nodes"]
    if signer != "passphrase":
        assert nodes == {"is_signed": False, "confirmed": [], "unconfirmed": NODES}
        keep_stops(pocket) if signer == "service" else pocket("pay", MINER, "9_000sat", *NOW)
        nodes = pocket("token", "revoke", "shop")["nodes"]
    assert nodes == {"is_signed": True, "confirmed": NODES, "unconfirmed": []}
    pocket.restore()
    pocket.submit(submission(1, pocket.shop))
    pocket.work()
    assert (1 in pocket.payees(mined=True), revoked(pocket)) == (False, ["shop"])
    assert pocket.held()[0][0] is not None


def test_only_the_nodes_with_a_receipt_have_confirmed(pocket):
    pocket.world.stop("node2")
    nodes = pocket("token", "revoke", "shop", *PASS)["nodes"]
    assert (nodes["confirmed"], nodes["unconfirmed"]) == (NODES[:2], ["node2"])


def test_a_wrong_passphrase_still_revokes(pocket, tmp_path):
    (tmp_path / "wrong").touch(0o600)
    (tmp_path / "wrong").write_text("not the passphrase")
    assert not pocket("token", "revoke", "shop", "--passphrase-file", "wrong")["nodes"]["is_signed"]
    assert revoked(pocket) == ["shop"]


def test_a_withdrawn_payment_stays_withdrawn_and_the_others_wait_for_the_owner(pocket):
    pocket.queue_and_copy(1, 2)
    assert pocket("cancel", "w1")["outcome"] == "not_paid"
    pocket.restore()
    pocket.work()
    assert (pocket.payees(mined=True), pocket.held()) == ([], [("unrecorded-stop", 2)])
    pocket.resume("--pay-unmatched")
    pocket.work()
    assert (pocket.payees(mined=True), pocket.statuses(1), pocket.held()) == ([2], ["withdrawn"], [])


@pytest.mark.parametrize("stop", [("cancel", "w1"), ("token", "revoke", "shop", *PASS)])
def test_the_nodes_refuse_even_if_the_client_does_not_get_its_stop_back(pocket, stop):
    pocket.queue_and_copy(1)
    pocket(*stop)
    pocket.restore()
    keep_stops_from_the_client(pocket)
    pocket.work()
    assert pocket.count_requests() > 0
    assert (pocket.payees(mined=True), pocket.held()) == ([], [])


def test_a_batch_of_an_old_copy_goes_on_without_the_withdrawn_member(pocket):
    pocket.configure("batch_every: 1s")
    pocket.queue_and_copy(1, 2, 3, batch=True)
    pocket("cancel", "w2")
    pocket.restore()
    divert = keep_stops_from_the_client(pocket)
    pocket.work(0)
    assert pocket.count_requests() > 0
    pocket.world.hook = divert
    keep_stops(pocket)
    pocket.resume("--pay-unmatched")
    pocket.work()
    assert (pocket.payees(mined=True), pocket.statuses(2)) == ([1, 3], ["withdrawn"])


def test_the_key_of_a_withdrawn_payment_that_the_copy_never_had_holds_once_and_pays_nothing(pocket):
    pocket.queue_and_copy()
    pocket.submit(submission(1, pocket.shop))
    pocket("cancel", "w1")
    pocket.restore()
    keep_stops(pocket)
    assert pocket.held() == [("unrecorded-stop", 0)]
    pocket.resume()
    pocket.submit(submission(1, pocket.shop), submission(2, pocket.shop))
    pocket.work()
    assert (pocket.payees(mined=True), pocket.statuses(1), pocket.held()) == ([2], ["withdrawn"], [])


def test_a_client_with_a_store_applies_its_stops_and_is_not_held(pocket, monkeypatch):
    pocket.queue_and_copy(1, 2)
    pocket("cancel", "w1")
    pocket.restore()
    monkeypatch.setattr("assent._client.payments.commands.returned_stops.uses_store", lambda _: True)
    pocket.work()
    assert (pocket.payees(mined=True), pocket.statuses(1), pocket.held()) == ([2], ["withdrawn"], [])


def test_a_client_that_has_lost_only_its_statements_is_not_held(pocket):
    pocket("token", "revoke", "shop")
    shutil.copytree("client", "copy")
    keep_stops(pocket)
    pocket.restore()
    keep_stops(pocket)
    assert pocket.held() == []


def test_a_new_key_signs_the_revocations_and_withdrawals_again(pocket):
    pocket.submit(submission(1, pocket.shop))
    pocket("cancel", "w1")
    pocket("token", "revoke", "shop", *PASS)
    with pocket.program() as (wallet, _):
        party, ledger = wallet.ledger.party, wallet.ledger
        old = ClientSession(ignore, party, pocket.world.keys["client"], wallets_of_client(party))
        assert unsigned_stops(old, [ledger]) == []
        party.part = structs.replace(party.part, identity=pocket.world.seats["node0"].identity.public)
        new = ClientSession(ignore, party, pocket.world.keys["node0"], old.book)
        tag = Tagger.of(new.keys).tag(b"", "w1")
        assert [stop.tag for stop in unsigned_stops(new, [ledger])] == [pocket.shop.id, tag]


def test_a_payment_with_a_wrong_date_hides_no_earlier_payments_withdrawal(pocket, monkeypatch):
    pocket.submit(submission(1, pocket.shop))
    first = bytes.fromhex(pocket.info(1).id)
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda now=time.time: now() - 30 * 86_400)
        patch.setattr("assent._client.payment_state.clock._FAR_BEHIND_MS", 2**62)
        pocket.submit(submission(2, pocket.shop))
    pocket.submit(*(submission(3 + n, pocket.shop) for n in range(_PAGE - 1)))
    for number in range(2, 2 + _PAGE):
        pocket("cancel", f"w{number}")
    pocket("cancel", "w1")
    with pocket.program() as (wallet, _):
        assert len(confirming_withdrawal(wallet.ledger, first)) == len(NODES)


def test_a_revocation_blocks_neither_the_owners_bump_nor_a_cancellation(pocket):
    pocket.submit(submission(1, pocket.shop))
    pocket.work(0)
    first = pocket.info(1).txid
    assert pocket("token", "revoke", "shop", *PASS)["nodes"]["confirmed"] == NODES
    assert pocket("bump", "w1", "--fee", "5sat/vB")["payment"]["txid"] != first
    pocket("cancel", "w1", "--fee", "9sat/vB")
    pocket(
        "bump", "w1", "--fee", "15sat/vB"
    )  # of the cancellation, now that the payment's tag is stopped too
    pocket.work()
    assert (pocket.payees(mined=True), pocket.statuses(1), pocket.held()) == ([], ["cancelled"], [])


def test_a_key_does_not_pay_again_after_the_hold_has_ended(pocket):
    pocket.queue_and_copy()
    pay = ("pay", address(1), "10_000sat", *NOW, "--key", "w1")
    pocket(*pay)
    pocket.work()
    pocket.restore()
    pocket.work(1)
    pocket.resume()
    assert pocket(*pay, fails=5)["outcome"] == "pending"
    pocket.work()
    assert pocket.payees(mined=True) == [1]


def test_pay_does_not_repeat_a_key_while_a_coordinator_is_silent(tmp_path, monkeypatch, capsys):
    offices = Offices(tmp_path, monkeypatch, capsys, clients=("client",), pocket=ServedPocket)
    monkeypatch.setattr("assent._client.requests.node_activity.node_beside", lambda _: None)
    pocket = offices.pocket
    pocket("balance")
    shutil.copytree("client", "copy")
    pay = ("pay", MINER, "30000sat", *NOW, "--key", "bill-19")
    offices.world.stop("relay")
    assert pocket(*pay)["outcome"] == "paid"
    shutil.rmtree("client")
    shutil.move("copy", "client")
    offices.world.stop("coord")
    offices.world.restart("relay")
    offices.world.run(ms=15_000)
    pocket.earn(30_500)  # a deposit changes the choice of coins
    run([*pay, "--datadir", "client", *PASS, "--json"])
    pocket.node.confirm()
    paid = [
        sats for _, block in pocket.node.made for tx in block for script, sats in tx.pays if script == PAID
    ]
    assert paid == [30_000]


def test_a_connection_does_not_keep_the_clients_lock_for_statements(pocket):
    """Its command may next prompt, or deal a book for minutes, and the service must claim coins meanwhile."""
    pocket("token", "revoke", "shop")
    with opened(pocket.datadir, "client") as party:
        client = ClientSession(ignore, party, pocket.world.keys["client"], wallets_of_client(party))
        [stop] = unsigned_stops(client, ())
        party.leave()
        with client.line() as connection:
            assert party.left is not None
            connection.send(connection.client.sign_stops([stop], pocket.world.now, bytes(32))[1])
            assert party.left is not None
            assert connection.wait(lambda: bool(stop.confirming_nodes(connection.client.board)), 0.9)
            assert party.left is not None


def test_the_service_opens_the_whole_directory_only_after_a_record_that_may_be_a_stop(pocket, monkeypatch):
    keeper, openings = StopKeeper(pocket.events.append, pocket.datadir, pocket.world.keys["client"]), []
    for _ in range(2):
        keeper.step()
    monkeypatch.setattr(
        "assent.service.stops.opened", lambda *where: openings.append(where) or opened(*where)
    )
    with opened(pocket.datadir, "client") as party:
        party.append_records(ClockRecord(1, 1))
    keeper.step()
    assert not openings
    monkeypatch.setattr("assent.service.stops._KINDS", {"clock"})
    with opened(pocket.datadir, "client") as party:
        party.append_records(ClockRecord(2, 2))
    for _ in range(2):
        keeper.step()
    assert len(openings) == 1
