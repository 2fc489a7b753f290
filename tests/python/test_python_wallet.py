# tier: quick
"""`assent.Wallet` on an in-memory chain: keys, results, errors and wrong arguments."""

import base64
import copy
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from money.test_invoices import SWAPS, fresh, mined, shop
from money.test_outcomes import PAYEE, mine, times_paid
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home
from worlds.provider import Provider
from worlds.served import STRANGER
from worlds.spends import payment
from worlds.waiting import PATIENCE_S

import assent
from chain.source import ChainTx
from cluster.io.storage.datadir import DataDir
from taproot import Network, address_to_script

SECRET = "correct horse"
FEE = "2sat/vB"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"), policy=SWAPS)


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(300_000, 200_000, 100_000)
    return made


@pytest.fixture
def wallet(pocket, capsys):
    with assent.Wallet.open("client", network="regtest", passphrase=SECRET) as opened:
        capsys.readouterr()
        yield opened
    assert capsys.readouterr() == ("", "")


def raised(kind, call, *arguments, **options):
    with pytest.raises(kind) as caught:
        call(*arguments, **options)
    return caught.value


def test_a_key_pays_once_and_a_new_key_pays_again(wallet, pocket):
    first = wallet.pay(MINER, 30_000, key="once", note="rent", fee=FEE)
    assert (first.outcome, first.payment.status, first.payment.note) == ("paid", "broadcast", "rent")
    mine(pocket, 6)
    repeat = wallet.pay(MINER, 30_000, key="once")
    assert (repeat.outcome, repeat.txid, repeat.payment.final) == ("already_paid", first.txid, True)
    error = raised(assent.UsageError, wallet.pay, MINER, 30_001, key="once")
    assert (error.code, error.outcome) == ("key-reused", None)
    assert wallet.pay(MINER, 30_000, key="twice", fee=FEE).outcome is assent.Outcome.PAID
    assert times_paid(pocket) == 2
    assert [found.key for found in wallet.payments(2)] == ["once", "twice"]
    assert wallet.payment("once") == wallet.payment(first.payment.id) == wallet.payment(first.txid)
    assert [entry.payment for entry in wallet.history() if entry.txid == first.txid] == [first.payment.id]
    assert wallet.balance().available_sats == sum(utxo.sats for utxo in wallet.utxos()) < 540_000


def test_many_payees_share_a_transaction(wallet, pocket):
    paid = wallet.pay([(MINER, 20_000, "Acme"), (STRANGER, 10_000)], key="many", fee=FEE)
    assert paid.payment.outputs == (
        assent.OutputInfo(MINER, 20_000, "Acme"),
        assent.OutputInfo(STRANGER, 10_000, ""),
    )
    [sent] = pocket.node.pool.values()
    assert (PAYEE, 20_000) in sent.pays and len(sent.pays) == 3


def test_a_waiting_payment_is_in_the_error_and_resumes_by_its_key(wallet, pocket):
    pocket.fault = assent.Waiting("for an owner")
    error = raised(assent.Waiting, wallet.pay, MINER, 30_000, key="waits", fee=FEE)
    assert (error.outcome, error.payment.key) == (assent.Outcome.PENDING, "waits")
    assert pickle.loads(pickle.dumps(error)).payment == error.payment
    pocket.fault = None
    assert wallet.pay(MINER, 30_000, key="waits").payment.id == error.payment.id
    assert times_paid(pocket) == 1


def test_only_a_whole_name_finds_a_payment(wallet, pocket):
    paid = wallet.pay(MINER, 30_000, key="whole", fee=FEE)
    for name in ("", paid.payment.id[:8], paid.txid[:40]):
        for call in (wallet.payment, wallet.cancel, wallet.bump_fee):
            assert raised(assent.UsageError, call, name).code == "unknown-payment"
        assert (
            raised(assent.UsageError, wallet.pay, MINER, 30_000, key="k", replaces=name).code
            == "unknown-payment"
        )
    assert wallet.payment("whole") == paid.payment


def test_a_payment_is_bumped_cancelled_and_retried(wallet, pocket):
    paid = wallet.pay(MINER, 30_000, key="slow", fee=FEE)
    bumped = wallet.bump_fee("slow", fee="9sat/vB")
    assert bumped.fee_sats > paid.fee_sats
    assert wallet.bump_fee("slow", fee="9sat/vB").txid == bumped.txid
    cancelling = wallet.cancel("slow").payment
    assert cancelling.status is assent.Status.CANCELLING
    assert "can still be mined" in cancelling.explanation
    assert times_paid(pocket) == 0
    error = raised(assent.Refused, wallet.pay, MINER, 30_000, key="slow")
    assert (error.outcome, error.payment.status, error.payment.final) == ("not_paid", "cancelled", False)
    retry = wallet.pay(MINER, 30_000, key="slow-2", replaces="slow", fee=FEE)
    assert (retry.payment.replaces, times_paid(pocket)) == (paid.payment.id, 1)
    assert raised(assent.AlreadyPaid, wallet.cancel, "slow-2").outcome is assent.Outcome.ALREADY_PAID


def test_a_payment_is_queued_only_for_a_running_service(wallet, pocket, monkeypatch):
    wallet.balance()
    error = raised(assent.StateError, wallet.queue, MINER, 30_000, key="queued")
    assert (error.code, error.outcome) == ("not-running", "not_paid")
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.paying.has_service", lambda wallet: True)
        pocket.node.away = True
        queued = wallet.queue(MINER, 30_000, key="queued", batch=True)
        assert (queued.status, wallet.queue(MINER, 30_000, key="queued")) == ("queued", queued)
        assert raised(assent.UsageError, wallet.queue, MINER, 30_001, key="queued").code == "key-reused"
        raised(TypeError, wallet.queue, MINER, 30_000, key=None)
    assert raised(assent.StateError, wallet.queue, MINER, 30_000, key="queued").outcome is None
    pocket.node.away = False
    assert raised(assent.ClusterError, wallet.pay, MINER, 30_000, key="queued").outcome == "pending"
    assert (wallet.cancel("queued").payment.status, pocket.asked) == ("withdrawn", 0)


def test_an_invoice_gives_its_receipt(wallet, pocket):
    with Provider(lambda: pocket.node.follow().height) as provider:
        text = fresh()
        error = raised(assent.Waiting, wallet.pay_invoice, text, key="ln", provider=provider.url, fee=FEE)
        assert (error.code, error.outcome) == ("awaiting-receipt", "pending")
        pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
        receipt = wallet.pay_invoice(text, key="ln")
    assert (receipt.preimage, receipt.provider_fee_sats) == (shop(text).hex(), 400)
    assert wallet.pay_invoice(text, key="ln") == receipt
    assert (receipt.payment.invoice.stage, pocket.asked) == ("paid", 1)


def test_a_psbt_is_signed_in_any_encoding_and_not_broadcast(wallet, pocket):
    psbt = payment(pocket.wallet)
    signed = wallet.sign_psbt(psbt)
    assert ChainTx.read(bytes.fromhex(signed.transaction)).txid[::-1].hex() == signed.txid
    assert len(base64.b64decode(signed.psbt)) != len(psbt) and signed.waits_for == ()
    assert wallet.sign_psbt(base64.b64encode(psbt).decode()).transaction == signed.transaction
    assert (pocket.asked, pocket.node.pool) == (1, {})
    for bad in ("text", "\ud800", psbt[:-9]):
        assert raised(assent.UsageError, wallet.sign_psbt, bad).code == "invalid-psbt"


def test_wrong_arguments_change_nothing(wallet, pocket):
    before = wallet.payments()
    good = {"to": MINER, "sats": 30_000, "key": "wrong", "fee": FEE}
    wrong_types = [
        *({"sats": sats} for sats in (30_000.0, True, "30000")),
        *({"key": key} for key in (None, 7, b"wrong")),
        *(
            {"to": to, "sats": None}
            for to in ({MINER: 30_000}, [MINER], [(MINER, 3e4)], [(MINER, None)], [(MINER,)])
        ),
        *({"to": to} for to in (MINER.encode(), None, [(MINER, 30_000)])),
        *({"note": b""}, {"fee": 2}, {"within": 1.0}, {"replaces": 1}, {"wait_s": "1m"}),
    ]
    for change in wrong_types:
        raised(TypeError, wallet.pay, **good | change)
    for change in ({"wait_s": -1}, {"wait_s": float("nan")}, {"within": 0}):
        raised(ValueError, wallet.pay, **good | change)
    for change, code in [
        ({"key": ""}, "invalid-key"),
        ({"key": "\ud800"}, "invalid-key"),
        ({"sats": None}, "invalid-amount"),
        ({"sats": -1}, "invalid-amount"),
        ({"sats": 2**64}, "invalid-amount"),
        ({"sats": 1}, "dust-output"),
        ({"to": "alice"}, "invalid-address"),
        ({"to": f"bitcoin:{MINER}?amount=0.0004"}, "amounts-differ"),
        ({"to": [], "sats": None}, "no-payee"),
        ({"fee": "2"}, "invalid-fee-rate"),
        ({"sats": 10**9}, "insufficient-funds"),
    ]:
        error = raised(assent.ClusterError, wallet.pay, **good | change)
        assert (error.code, error.payment, "--" in str(error)) == (code, None, False)
    assert error.outcome is assent.Outcome.NOT_PAID
    assert (wallet.payments(), pocket.asked) == (before, 0)


def test_without_the_passphrase_nothing_is_spent(pocket):
    wallet = assent.Wallet.open(Path("client"))
    assert wallet.balance().ready_sats == 600_000
    for call in (
        lambda: wallet.pay(MINER, 30_000, key="k"),
        lambda: wallet.cancel("k"),
        lambda: wallet.sign_psbt(""),
    ):
        assert raised(assent.UsageError, call).code == "passphrase-required"
    raised(assent.WrongPassphrase, assent.Wallet.open, "client", passphrase="wrong")
    assert SECRET not in str(raised(TypeError, assent.Wallet.open, "client", passphrase=SECRET.encode()))
    assert raised(assent.ConfigError, assent.Wallet.open, "node0").code == "wrong-role"
    assert raised(assent.ConfigError, assent.Wallet.open, "client", name="other").code == "unknown-wallet"
    assert "--" not in str(raised(assent.StateError, assent.Wallet.open, "nowhere"))
    raised(ValueError, assent.Wallet.open, "")
    raised(ValueError, assent.Wallet.open, ".", network="client/regtest")


def test_a_wallet_gives_no_secret_away_and_stops_when_closed(wallet):
    assert SECRET not in repr(wallet) + repr(vars(wallet))
    raised(TypeError, pickle.dumps, wallet)
    raised(TypeError, copy.deepcopy, vars(wallet)["_keys"])
    wallet.close()
    for call in (
        wallet.balance,
        wallet.new_address,
        wallet.watch,
        lambda: wallet.pay(MINER, 30_000, key="k"),
    ):
        raised(ValueError, call)


def test_old_figures_are_given_only_on_request(wallet, pocket):
    assert raised(assent.ChainError, wallet.balance, sync=False).code == "never-synced"
    known = wallet.balance()
    pocket.node.away = True
    assert raised(assent.ChainError, wallet.balance).code == "backend-unreachable"
    assert raised(assent.ChainError, list, wallet.watch(follow=False)).code == "backend-unreachable"
    assert wallet.balance(sync=False) == known


def test_watch_reports_a_keyed_deposit_and_holds_no_lock(wallet, pocket):
    cursor, new = wallet.latest_cursor(), wallet.new_address(key="order-1", label="chair")
    assert wallet.new_address(key="order-1") == new != wallet.new_address(label="other")
    pocket.node.confirm(pocket.node.tx([], [(address_to_script(new.address, Network.REGTEST), 5_000)]))
    events = wallet.watch(after=cursor, every_s=0)
    event = next(events)
    assert (event.type, event.deposit.key, event.deposit.label) == ("deposit.confirmed", "order-1", "chair")
    DataDir(Path("client"), "regtest").lock().release()
    pocket.node.undo(1)
    pocket.node.mine([])
    pocket.node.mine([])
    reverted = next(events)
    assert (reverted.type, reverted.deposit.txid) == ("deposit.reverted", event.deposit.txid)
    events.close()
    assert list(wallet.watch(after=event.cursor, follow=False)) == [reverted]
    assert raised(assent.StateError, next, wallet.watch(after=f"{'0' * 16}-1")).code == "cursor-expired"


def test_closing_ends_a_watch_that_has_lost_the_backend(pocket):
    lost, pocket.node.away = threading.Event(), True
    wallet = assent.Wallet.open(
        "client", progress=lambda event: isinstance(event, assent.BackendLost) and lost.set()
    )
    with ThreadPoolExecutor(1) as pool:
        watching = pool.submit(list, wallet.watch(every_s=3600))
        has_reported = lost.wait(PATIENCE_S)
        wallet.close()
        watching.result(PATIENCE_S)
    assert has_reported
