# tier: all
"""A key, an invoice or a link is paid once, whether on chain, by a swap or through a channel."""

from contextlib import contextmanager
from hashlib import sha256

import pytest
from worlds.btcd import MINER
from worlds.channel_client import Purse, lay_down
from worlds.http_api import FRIEND
from worlds.nested import fresh
from worlds.paper_money import POLICY

from assent._client.datadir.records import wallet_of
from assent._client.payments.commands import command
from assent._client.payments.order import Order
from assent._client.syncing.state import KnownWallet, synced_wallet
from assent.events import ignore
from assent.phone.instructions import DeviceInstructions
from cluster.errors import Refused
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.wallet_payloads import DraftTransfer, Payee
from cluster.signer.judge.profiles import Texts
from taproot import Network, WalletPath

SATS = 2_000
FEE = ("--fee", "2sat/vB", "--wait", "0s")
ADDRESS = (MINER, f"{SATS}sat", *FEE)
PAID, PENDING = ("invoice-already-paid", "already_paid"), ("invoice-already-funded", "pending")


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("one-bill")
    with pytest.MonkeyPatch.context() as patch:
        cluster = lay_down(root, patch)
    for name in cluster.node_names:
        adopt(cluster, name)
    return cluster, root


def adopt(cluster, name):
    """Let a node sign for the savings, without the cooldown."""
    node, at_ms, wallet_id = cluster.node(name), cluster.now.wall_ms, cluster.savings.wallet_id
    record = node.policies.profiles.entry_of(Texts(POLICY), wallet_id, at_ms=at_ms, policy_ms=at_ms)
    cluster.perform(name, node.visited(lambda turn: turn.store(record, wallet_id), cluster.now, fresh()))


@pytest.fixture
def purse(made, monkeypatch, capsys):
    # The coordinator still lists the requests of earlier tests, which would hold this copy of the client.
    monkeypatch.setattr("assent._client.payments.commands.missed_requests.ask_for_missed", lambda *_: True)
    purse = Purse(*made, monkeypatch, capsys)
    cluster = purse.cluster
    cluster.peer.network.is_holding = False
    cluster.run(ms=1)  # the time makes each test's coin another one
    coin = cluster.savings.public.script(WalletPath(0, 0)), 900_000 + cluster.now.wall_ms % 10**6
    purse.node.confirm(purse.node.tx([], [coin]))
    purse.before_sats = ours_sats(cluster)
    return purse


@pytest.fixture
def invoice(purse):
    return purse.cluster.peer_invoice(1000 * SATS)[0]


def link_of(invoice):
    return f"bitcoin:{MINER}?amount=0.00002&lightning={invoice}"


def ours_sats(cluster):
    cluster.wait(lambda: cluster.peer.is_quiet)
    return cluster.channel.ours[-1].balances.ours_msat // 1000


def times_paid(purse):
    """Return the number of unconfirmed transactions, and of payments through the channel."""
    return len(purse.node.pool), (purse.before_sats - ours_sats(purse.cluster)) // SATS


def refusal(result):
    return result["error"]["code"], result["outcome"]


@contextmanager
def savings(purse):
    with purse.opened() as (client, _):
        known = KnownWallet.of(wallet_of(client.book, ""))
        with synced_wallet(ignore, purse.datadir, known, client.party) as wallet:
            yield wallet


@pytest.mark.parametrize("first", ["channel", "chain"])
def test_one_key_pays_once_whichever_way(purse, invoice, first):
    ways = {"channel": (invoice, "--max-fee", "20sat"), "chain": ADDRESS}
    purse("pay", *ways.pop(first), "--key", "bill-7")
    [second] = ways.values()
    for options in ((), ("--dry-run",)):
        assert refusal(purse("pay", *second, *options, "--key", "bill-7", fails=2)) == ("key-reused", None)
        purse.lose_database()
    assert purse("pay", "nobody", "--key", "bill-7", fails=2)["outcome"] is None
    assert sum(times_paid(purse)) == 1


def test_a_link_goes_through_the_channel_and_then_no_other_way(purse, invoice, tmp_path):
    link = link_of(invoice)
    assert purse("pay", link, "--dry-run")["via"] == purse("pay", link, "--key", "tea")["via"] == "channel"
    purse.lose_database()
    assert purse("pay", link, *FEE, "--key", "tea")["outcome"] == "already_paid"
    for options in ((), FEE, ("--again",), (*FEE, "--key", "new"), ("--dry-run",)):
        assert refusal(purse("pay", link, *options, fails=11)) == ("already-paid", "already_paid")
    assert refusal(purse("pay", link, "--via", "swap", fails=4)) == PAID
    renewed = link_of(purse.cluster.peer_invoice(1000 * SATS)[0])
    for words in (ADDRESS, (renewed,)):
        assert refusal(purse("pay", *words, fails=11)) == ("already-paid", "already_paid")
    (batch := tmp_path / "bills.csv").write_text(f"address,amount\n{FRIEND},5000 sat\n{link},2000 sat\n")
    assert refusal(purse("pay", "--batch", str(batch), *FEE, fails=4)) == (PAID[0], None)
    wish = DraftTransfer((Payee(Typed.read(link, "", Network.REGTEST).bill, SATS),), again=True)
    with savings(purse) as wallet, pytest.raises(Refused) as refused:
        DeviceInstructions().draft_payment(wallet, "phone", wish)
    assert (refused.value.code, times_paid(purse)) == (PAID[0], (0, 1))
    assert purse("pay", *ADDRESS, "--again")["outcome"] == "paid"


def test_a_link_that_went_on_chain_keeps_its_invoice_from_being_paid(purse, invoice):
    link = link_of(invoice)
    txid = purse("pay", link, *FEE)["txid"]
    purse.lose_database()
    for words in ((link, "--via", "channel"), (invoice,), (invoice, "--via", "swap", "--key", "new")):
        assert refusal(purse("pay", *words, fails=4)) == PENDING
    assert purse.queue({"new": invoice})[0].code == PENDING[0]
    assert (purse("pay", link, "--wait", "0s")["txid"], times_paid(purse)) == (txid, (1, 0))
    purse.node.confirm()
    assert refusal(purse("pay", invoice, fails=4)) == ("named-in-paid-link", None)


def test_a_link_repeats_the_payment_of_its_bare_address(purse, invoice):
    txid = purse("pay", *ADDRESS)["txid"]
    assert purse("pay", link_of(invoice), "--wait", "0s")["txid"] == txid
    assert purse("pay", link_of(invoice), "--via", "channel", fails=11)["payment"]["txid"] == txid


def test_a_cancelled_link_is_retried_on_chain_until_that_is_final(purse, invoice):
    for _ in range(2):
        paid = purse("pay", link_of(invoice), *FEE)
        purse("cancel", paid["payment"]["id"], "--fee", "9sat/vB", "--wait", "0s")
        assert refusal(purse("pay", invoice, fails=4)) == PENDING
    for _ in range(6):
        purse.node.confirm()
    assert purse("pay", link_of(invoice))["via"] == "channel"


@pytest.mark.parametrize("problem", ["no route", "another amount", "invalid"])
def test_a_link_goes_on_chain_if_channels_cannot_pay_it(purse, problem):
    payee = purse.cluster.peer.network.node() if problem == "no route" else None
    invoice = purse.cluster.peer_invoice(1000 * SATS * (2 if problem == "another amount" else 1), payee)[0]
    purse("pay", link_of(invoice[:-1] if problem == "invalid" else invoice), "--wait", "0s")
    assert times_paid(purse) == (1, 0)


def test_one_payment_cannot_have_a_link_twice(purse, invoice):
    assert purse("pay", link_of(invoice), link_of(invoice), fails=2)["error"]["code"] == "invalid-payment"


@pytest.mark.parametrize("shared", ["key", "invoice"])
def test_a_plan_is_not_stored_once_another_wallet_has_its_bill(purse, invoice, monkeypatch, shared):
    def overtaken(*args, commit=command.commit, **options):
        assert purse.queue({"bill": invoice})[0].is_new
        return commit(*args, **options)

    monkeypatch.setattr(command, "commit", overtaken)
    if shared == "key":
        assert refusal(purse("pay", *ADDRESS, "--key", "bill", fails=2)) == ("key-reused", None)
    else:
        assert refusal(purse("pay", link_of(invoice), *FEE, fails=4)) == PENDING
    assert not purse("payments")["payments"]


def test_a_key_that_an_earlier_release_stored_twice_repeats_both_payments(purse, invoice, monkeypatch):
    ways = (ADDRESS, (invoice,))
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.payments.repeats.bills.earlier_payment", lambda *_: None)
        patch.setattr("assent._client.stops.tagging.Tagger.for_channels", lambda *_: None)
        ids = [purse("pay", *way, "--key", "twice")["payment"]["id"] for way in ways]
    purse.lose_database()
    assert [purse("pay", *way, "--key", "twice")["payment"]["id"] for way in ways] == ids
    assert [purse("payments", "twice", *w)["payment"]["id"] for w in ((), ("--wallet", "channels"))] == ids
    assert times_paid(purse) == (1, 1)


def test_a_preview_knows_that_an_expired_invoice_can_still_be_paid(purse):
    cluster = purse.cluster
    invoice, cluster.peer.network.is_holding = cluster.peer_invoice(5_000, life_s=30)[0], True
    held = purse("pay", invoice, "--wait", "0s", fails=5)["payment"]["id"]
    cluster.run(ms=32_000)
    preview = purse("pay", invoice, "--dry-run", fails=4)
    assert (refusal(preview), preview["payment"]["id"]) == (PENDING, held)
    assert refusal(purse("pay", invoice, "--dry-run", "--via", "swap", fails=4)) == PENDING
    assert purse("swap", "offer", invoice, fails=4)["error"]["code"] == PENDING[0]
    cluster.peer.release()
    purse("pay", invoice)
    assert refusal(purse("pay", invoice, "--dry-run", fails=4)) == PAID


def test_a_key_does_not_pass_for_the_hash_of_another_invoice(purse, monkeypatch):
    hashed = purse("invoice", "create", "100,000 sat", "--key", "order-1")["payment_hash"]
    create = ("invoice", "create", "1sat", "--key")
    for key in (hashed, hashed.upper(), hashed[:12]):
        assert purse(*create, key, fails=2)["error"]["code"] == "invalid-key"
    assert purse(*create, "ab" * 32)["payment_hash"] == purse("invoice", "status", "ab" * 32)["payment_hash"]
    with monkeypatch.context() as patch:  # as release 13 stored it
        patch.setattr("assent._client.channels.invoices.invoices._check_hide_no_hash", lambda *_: None)
        decoy = purse(*create, hashed)
    assert purse(*create, hashed)["invoice"] == decoy["invoice"]
    assert purse("invoice", "status", hashed)["key"] == "order-1"


def test_a_key_does_not_pass_for_the_txid_of_another_payment(purse, invoice, monkeypatch):
    txid, other = purse("pay", *ADDRESS)["txid"], ("pay", MINER, "3000sat", *FEE, "--key")
    for key in (txid, txid.upper(), txid[:12]):
        assert (
            purse(*other, key, fails=2)["error"]["code"]
            == purse.queue({key: invoice})[0].code
            == "invalid-key"
        )
    with monkeypatch.context() as patch:  # as release 13 stored it
        patch.setattr("assent._client.payments.planning.once.check_hides_no_id", lambda *_: None)
        decoy = purse(*other, txid)
    assert purse(*other, txid)["txid"] == decoy["txid"]
    assert purse("payments", txid)["payment"]["txid"] == txid


def test_a_mistake_never_calls_a_paid_invoice_not_paid(purse, invoice):
    purse("pay", invoice)
    for words, exit_code in (
        ((invoice, "--offline"), 2),
        ((invoice, "5sat"), 2),
        ((link_of(invoice), "5000sat"), 2),
        ((invoice, "--via", "channel", "--wallet", "vault"), 3),
    ):
        for key in ((), ("--key", "new")):
            assert purse("pay", *words, *key, fails=exit_code)["outcome"] is None, words


def test_a_link_has_the_fields_of_a_transaction_also_through_a_channel(purse, invoice):
    for options in (("--dry-run",), ()):
        by_channel = purse("pay", link_of(invoice), *options)
        assert by_channel.keys() > purse("pay", FRIEND, "3000sat", *FEE, *options).keys()
    assert (by_channel["state"], by_channel["txid"], by_channel["sent_sats"]) == ("confirmed", "", SATS)


def test_a_failed_invoice_shows_its_retry_in_another_wallet(purse):
    invoice, preimage = purse.cluster.peer_invoice(5_000)
    del purse.cluster.peer.network.invoices[hashed := sha256(preimage).digest()]
    purse("pay", invoice, "--key", "first", fails=7)
    swap = Order(PaymentKind.INVOICE, reference=hashed).record(b"s" * 16, 1, 1_000, 2)
    with savings(purse) as wallet:
        wallet.ledger.append([swap])
    assert purse("payments", "first")["payment"]["retried_by"] == swap.id.hex()


def test_a_key_that_failed_through_a_channel_takes_no_other_invoice_and_a_new_key_pays(purse, invoice):
    cluster = purse.cluster
    unpayable = cluster.peer_invoice(1000 * SATS)[0]
    cluster.peer.network.invoices.popitem()
    failed = purse("pay", unpayable, "--key", "bill", fails=7)["payment"]
    assert (failed["status"], failed["final"]) == ("failed", True)
    assert refusal(purse("pay", invoice, "--key", "bill", fails=2)) == ("key-reused", None)
    purse("pay", invoice, "--key", "bill-2")
    assert times_paid(purse) == (0, 1)


def test_the_client_is_not_locked_while_its_owner_reads_a_channel_payments_summary(
    purse, invoice, monkeypatch
):
    monkeypatch.setattr(command.PaymentCommand, "ask_to_confirm", lambda _: purse.datadir.lock().release())
    purse("pay", invoice)
