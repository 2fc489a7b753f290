"""The nodes sign an idempotency key once, whatever copy of the client asks. Honest retries are never refused."""

import shutil

import pytest
from msgspec.structs import replace
from service.test_restored_client import NOW, address, make
from worlds.paper_queue import submission

from assent._client.payments.fees import Fee
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.payments.programs.token_changes import change_payment
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.client.payments import Role
from cluster.protocol.records.table import read


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    return make(tmp_path, monkeypatch, capsys)


def tags_seen(pocket):
    disk = pocket.world.seats["coord"].disk
    return [stored_message(read(record).request).body.tags for record in disk if record.kind == "request"]


def drop(pocket, kind):
    divert = pocket.world.hook
    pocket.world.hook = lambda envelope: [] if envelope.kind is kind else divert(envelope)


def repeat_a_forgotten_key(pocket):
    """Pay w1, restore a copy from before, end the hold, and submit w1 again. Return the first txid."""
    pocket.queue_and_copy()
    pocket.submit(submission(1, pocket.shop))
    pocket.work()
    txid = pocket.info(1).txid
    pocket.restore()
    pocket.work(1)
    pocket.resume()
    assert pocket.codes(submission(1, pocket.shop)) == ["new"]
    pocket.work()
    return txid


def test_a_forgotten_key_is_held_until_its_owner_calls_it_paid(pocket):
    txid = repeat_a_forgotten_key(pocket)
    assert (pocket.payees(mined=True), pocket.outcomes(1), pocket.held()) == ([1], ["pending"], [(None, 1)])

    assert len(pocket.resume("--pay-unmatched")["undecided"]) == 1
    assert pocket.resume("--unpaid", "w1", fails=2)["error"]["code"] == "invalid-payment"
    pocket.datadir.coins_file(pocket.wallet.wallet_id).unlink()
    assert len(pocket.resume("--accept-matches")["paid"]) == 1
    pocket.work()
    assert (pocket.payees(mined=True), pocket.info(1).txid, pocket.held()) == ([1], txid, [])


def test_its_owner_can_pay_a_forgotten_key_again(pocket):
    repeat_a_forgotten_key(pocket)
    pocket.resume("--unpaid", "w1", "--again")
    pocket.work()
    assert (pocket.payees(mined=True), pocket.held()) == ([1, 1], [])


def test_a_refusal_without_the_earlier_request_neither_fails_the_payment_nor_holds_the_client(pocket):
    drop(pocket, Kind.EARLIER_REQUEST)
    repeat_a_forgotten_key(pocket)
    assert (pocket.payees(mined=True), pocket.outcomes(1), pocket.held()) == ([1], ["pending"], [])


def test_a_spend_that_no_coordinator_lists_holds_the_client_and_bars_other_coins(pocket):
    pocket.queue_and_copy()
    pay = ("pay", address(1), "10_000sat", *NOW, "--key", "w1")
    pocket(*pay)
    pocket.restore()
    pocket.node.pool.clear()
    pocket.earn(10_900)
    drop(pocket, Kind.ACTIVITY)
    assert pocket(*pay, fails=5)["outcome"] == "pending"
    assert (pocket.payees(), pocket.held()) == ([], [("unrecorded-request", 1)])
    assert pocket.resume("--unpaid", "w1", fails=2)["error"]["code"] == "invalid-payment"


def test_one_member_of_a_forgotten_batch_does_not_free_the_others(pocket):
    pocket.configure("batch_every: 1s")
    shutil.copytree("client", "copy")
    pocket.submit(*(submission(number, pocket.shop, batch=True) for number in (1, 2)))
    pocket.work()
    pocket.restore()
    pocket.work(1)
    pocket.resume()
    for number in (1, 2):
        pocket.submit(submission(number, pocket.shop))
        pocket.work()
        assert pocket.held() == [(None, 1)]
        pocket.resume("--unpaid", f"w{number}", "--again")
        pocket.work()
    assert pocket.payees(mined=True) == [1, 1, 2, 2]


def test_a_tokens_bump_names_the_earlier_spend_and_the_owners_acts_have_no_tags(pocket):
    pocket.submit(submission(1, pocket.shop))
    pocket.work(0)
    first = pocket.info(1)
    with pocket.program() as (wallet, authority):
        wallet.sync()
        planner = ReplacementPlanner(wallet, bytes.fromhex(first.id), Role.BUMP, Fee(5_000))
        change_payment(planner, authority, pocket.shop)
    pocket.work(0)
    assert pocket.info(1).txid != first.txid
    pocket("bump", "w1", "--fee", "8sat/vB")
    pocket("cancel", "w1", "--fee", "14sat/vB")

    paid, bumped, *owners = tags_seen(pocket)
    assert (paid.token, len(paid.payments), paid.earlier) == (pocket.shop.id, 1, ())
    assert bumped == replace(paid, earlier=(bytes.fromhex(first.txid)[::-1],))
    assert (owners, pocket.payees(), pocket.held()) == ([None, None], [], [])


def test_a_batch_that_replaces_a_signed_one_is_signed(pocket):
    pocket.configure("batch_every: 1s")
    pocket.submit(*(submission(number, pocket.shop, batch=True) for number in (1, 2, 3)))
    divert = pocket.world.hook
    drop(pocket, Kind.PARTIAL_SIGNATURES)
    pocket.work(0)
    assert any(record.kind == "tags-signed" for record in pocket.world.seats["node0"].disk)
    pocket("cancel", "w2")
    pocket.world.hook = divert
    pocket.work()
    assert (pocket.payees(mined=True), pocket.held()) == ([1, 3], [])
    assert [(len(tags.payments), len(tags.earlier)) for tags in tags_seen(pocket)] == [(3, 0), (2, 1)]
