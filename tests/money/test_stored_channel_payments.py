# tier: all
"""With a state store, a payment through channels and an invoice survive the loss of the machine that made them."""

# ruff: noqa: F811

import json
import shutil
from contextlib import closing, suppress
from functools import partial, partialmethod
from itertools import count
from types import SimpleNamespace

import pytest
from money.test_channel_money import LARGE_MSAT, books, events
from money.test_deleted_client_history import DAY_MS, sweep
from money.test_links_keep_their_way import TWO_TREASURERS, adopt, request_of
from money.test_one_bill_one_payment import SATS, invoice, ours_sats, purse, refusal, times_paid  # noqa: F401
from money.test_paying_sources import server, shop  # noqa: F401
from worlds import channel_members, channels
from worlds.channel_client import lay_down
from worlds.homely import PASS
from worlds.policed import PolicedWorld
from worlds.stored_channels import Machines
from worlds.unstored import sell

from assent._client.channels.accounting import history
from assent._client.channels.invoices.handing_out import create_and_keep
from assent._client.channels.invoices.wish import InvoiceWish
from assent._client.keeping import NotKept, keep_all
from assent._client.stored_log.remote import Remote
from assent._client.takeover.choosing import leave_store, use_store
from assent.cli.commands import run
from assent.events import ignore
from cluster.features.channels.protocol.clients.payments import AddInvoices, ConfirmBooked, PayInvoices
from cluster.io.state_store import StoreUnavailable
from cluster.io.state_store.config import DirectoryLocation
from cluster.io.state_store.mark_file import marked_height
from cluster.process.settings.config_edit import store_keep_history, store_state_store

PENDING = "store-pending", "pending"
MOMENTS = "commit", "before-write", "after-write"


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """A cluster whose large payments need two treasurers."""
    root = tmp_path_factory.mktemp("stored-channels")
    people = dict.fromkeys(("ann", "ben"), ("treasurer",))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(PolicedWorld, "__init__", partialmethod(PolicedWorld.__init__, people=people))
        patch.setattr(channels, "made", channel_members.made.__wrapped__)
        cluster = lay_down(root, patch)
    ready = cluster.node("node0").policies.profiles.in_force(cluster.wallet.wallet_id).text
    adopt(cluster, cluster.wallet, ready.replace("then: ask", TWO_TREASURERS))
    return cluster, root


@pytest.fixture
def machines(purse, monkeypatch, tmp_path):
    made = Machines(purse, monkeypatch, tmp_path)
    yield made
    made.stop()


def attempt(purse, results, *words):
    """Run a command that may fail, and add its JSON to `results`."""
    purse.capsys.readouterr()
    run([*words, "--json", "--datadir", "client", *PASS])
    results.append(json.loads(purse.capsys.readouterr().out))


def serve_for(purse, ms):
    end_ms = purse.cluster.now.monotonic_ms + ms
    purse.serve(lambda wallet: purse.cluster.now.monotonic_ms >= end_ms)


def has_ended(wallet):
    index = wallet.ledger.index.channels
    return not index.requested() and not list(index.waiting_tokens())


def serve_to_the_end(machines):
    machines.purse.serve(lambda wallet: keep_all(machines.purse.datadir) or has_ended(wallet))


def held(purse, invoice):
    purse.cluster.peer.network.is_holding = True
    purse("pay", invoice, "--key", "held", "--wait", "0s", fails=5)


@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.parametrize("way", ["invoice", "offer", "address"])
def test_a_key_pays_once_wherever_the_writer_dies(purse, machines, shop, server, way, moment):
    for number in count():
        before, results = ours_sats(purse.cluster), []
        source = shop.offer() if way == "offer" else server.address
        bill = purse.cluster.peer_invoice(100_000)[:1] if way == "invoice" else (source, "100sat")
        words = "pay", *bill, "--key", f"bill-{number}"
        has_died = machines.dies(moment, number, partial(attempt, purse, results, *words))
        assert all(result["outcome"] in {"paid", "pending"} for result in results)
        purse.cluster.run(ms=2_000)
        machines.replace_writer()
        assert purse(*words)["preimage"]
        assert before - ours_sats(purse.cluster) == 100
        if not has_died:
            break
    assert number >= 3


@pytest.mark.parametrize("moment", MOMENTS)
def test_a_key_pays_once_wherever_the_service_dies(purse, machines, moment):
    def queue_and_serve(bills):
        with suppress(NotKept):
            purse.queue(bills)
            serve_to_the_end(machines)

    for number in count():
        before = ours_sats(purse.cluster)
        text, preimage = purse.cluster.peer_invoice(100_000)
        bills = {f"bill-{number}": text}
        has_died = machines.dies(moment, number, partial(queue_and_serve, bills))
        purse.cluster.run(ms=2_000)
        machines.replace_writer()
        queue_and_serve(bills)
        result = purse("pay", text, "--key", *bills)
        assert (result["outcome"], result["preimage"]) == ("already_paid", preimage.hex())
        assert before - ours_sats(purse.cluster) == 100
        if not has_died:
            break
    assert number >= 3


def test_leaving_the_store_holds_an_order_that_had_waited_for_it(purse, machines, invoice):
    """Another writer may have paid its key meanwhile, with another invoice."""
    held(purse, invoice)
    machines.faults.is_down = True
    purse.queue({"tea": purse.cluster.peer_invoice(1000 * SATS)[0]})
    serve_for(purse, 3_000)
    leave_store(purse.datadir)
    purse.cluster.peer.network.is_holding = False
    purse.cluster.peer.release()
    purse.serve(has_ended)
    assert times_paid(purse) == (0, 1)
    assert purse("pay", invoice, "--key", "held")["outcome"] == "already_paid"
    purse(
        "service", "resume", "--wallet", "channels", "--next-index", "0", "--forget-keys", "--unpaid", "tea"
    )
    purse.serve(has_ended)
    assert times_paid(purse) == (0, 2)


@pytest.mark.parametrize("is_served", [True, False], ids=["served", "unserved"])
def test_the_books_name_who_approved_before_and_after_a_takeover(purse, machines, is_served):
    cluster = purse.cluster
    cluster.be_paid(cluster.invoice(LARGE_MSAT))
    asked = purse("pay", cluster.peer_invoice(LARGE_MSAT)[0], "--key", "big", "--wait", "0s", fails=5)
    cluster.says("ann", request_of(asked), True)
    serve_for(purse, 1_000)
    machines.keep()
    machines.replace_writer()
    cluster.says("ben", request_of(asked), True)
    if not is_served:
        cluster.run(ms=5_000)
    serve_for(purse, 5_000)
    assert [event.type for event in events(purse) if event.payment][-1] == "payment.final"
    machines.keep()
    machines.replace_writer()
    [approvers] = (row["approvers"] for row in books(purse) if row["key"] == "big")
    assert "ann" in approvers and "ben" in approvers


def test_a_log_with_deleted_history_is_taken_over(purse, machines, invoice):
    store_keep_history(purse.datadir, DAY_MS)
    preimage = purse("pay", invoice, "--key", "tea")["preimage"]
    assert sweep(purse, 2) == ["payment-channel-request"]
    machines.keep()
    machines.replace_writer()
    assert sweep(purse, 0) == ["payment-channel-request"]
    assert purse("pay", invoice, "--key", "tea")["preimage"] == preimage


def test_the_service_sends_no_order_until_the_store_holds_it(purse, machines, invoice):
    purse.queue({"tea": invoice})
    with machines.hanging() as waits:
        serve_for(purse, 3_000)
    assert (waits, machines.messages(PayInvoices)) == ([], [])
    serve_to_the_end(machines)
    assert times_paid(purse) == (0, 1)


@pytest.mark.parametrize("is_replaced", [False, True], ids=["deleted", "restored-from-before-the-store"])
def test_no_order_leaves_when_the_folder_is_lost_under_the_service(purse, machines, invoice, is_replaced):
    """The next writer would not know this order, and would pay its key with another invoice."""
    datadir, rounds = purse.datadir, count()

    def loses_folder(wallet):
        if not wallet.ledger.index.channels.requested():
            return False
        if (number := next(rounds)) == 5:
            store_state_store(datadir, None) if is_replaced else datadir.config_file.unlink()
            datadir.store_role_file.unlink()
        return number == 10

    purse.queue({"tea": invoice})
    with machines.hanging():
        purse.serve(loses_folder)
    assert not machines.messages(PayInvoices)


def test_a_backup_restored_under_the_service_pays_no_key_again(purse, machines, tmp_path):
    folder = purse.datadir.path
    shutil.copytree(folder, tmp_path / "backup")
    for key in ("tea", "cake"):
        purse.queue({key: purse.cluster.peer_invoice(1000 * SATS)[0]})
        serve_to_the_end(machines)
    machines.keep()
    shutil.rmtree(folder)
    shutil.copytree(tmp_path / "backup", folder)
    machines.faults.is_down = True
    purse.queue({"tea": purse.cluster.peer_invoice(1000 * SATS)[0]})
    serve_for(purse, 4_000)
    assert times_paid(purse) == (0, 2)


def test_the_new_writer_finishes_a_queued_payment_and_one_in_flight(purse, machines, invoice):
    held(purse, invoice)
    purse.queue({"tea": purse.cluster.peer_invoice(1000 * SATS)[0]})
    machines.keep()
    machines.replace_writer()
    purse.cluster.peer.network.is_holding = False
    purse.cluster.peer.release()
    serve_to_the_end(machines)
    assert purse("pay", invoice, "--key", "held")["outcome"] == "already_paid"
    assert times_paid(purse) == (0, 2)


def test_a_service_that_starts_without_the_store_learns_results(purse, machines, invoice):
    held(purse, invoice)
    purse.cluster.peer.release()
    assert times_paid(purse) == (0, 1)
    purse.cluster.run(ms=2_000)
    with machines.hanging():
        purse.serve(has_ended)


def test_a_deposed_writer_orders_nothing_and_does_not_say_withdrawn(purse, machines, invoice):
    purse.queue({"tea": invoice, "cake": purse.cluster.peer_invoice(1000 * SATS)[0]})
    machines.keep()
    machines.depose()
    assert purse("cancel", "cake", "--wallet", "channels", fails=5)["outcome"] == "pending"
    serve_for(purse, 3_000)
    assert not machines.messages(PayInvoices)


@pytest.mark.parametrize("is_deposed", [False, True])
def test_a_withdrawal_leaves_before_anybody_waits_for_the_store(purse, machines, invoice, is_deposed):
    held(purse, invoice)
    purse.lose_database()
    purse.cluster.lie = lambda news: None
    if is_deposed:
        machines.depose()
        with pytest.raises(NotKept):
            machines.keep()
    with machines.hanging() as waits:
        result = purse("cancel", "held", "--wallet", "channels", "--wait", "1s", fails=5)
    purse.cluster.lie = None
    purse.cluster.peer.release(fail=True)
    assert result["outcome"] == "pending"
    assert any(getattr(asks, "are_withdrawn", False) for asks in machines.sent[: waits[0]])


def test_a_withdrawal_does_not_reveal_an_order_that_the_store_lacks(purse, machines, invoice):
    machines.faults.is_down = True
    assert refusal(purse("pay", invoice, "--key", "tea", fails=5)) == PENDING
    assert refusal(purse("cancel", "tea", "--wallet", "channels", fails=5)) == PENDING
    assert not machines.messages(PayInvoices)
    machines.faults.is_down = False
    assert purse("cancel", "tea", "--wallet", "channels")["outcome"] == "not_paid"
    assert times_paid(purse) == (0, 0)


def test_the_host_may_delete_a_result_only_once_the_store_holds_it(purse, machines, monkeypatch):
    text = purse("invoice", "create", "5sat", "--key", "order")["invoice"]
    monkeypatch.setattr(history, "WAIT_MS", 0)
    with machines.hanging() as waits:
        purse.cluster.be_paid(SimpleNamespace(invoice=text))
        serve_for(purse, 3_000)
        assert purse("invoice", "status", "order")["status"] == "paid"
    assert (waits, machines.messages(ConfirmBooked)) == ([], [])
    machines.keep()
    purse.serve(lambda wallet: machines.messages(ConfirmBooked))


@pytest.mark.parametrize("moment", MOMENTS)
def test_an_invoice_that_was_shown_is_followed_wherever_the_writer_dies(purse, machines, moment):
    for number in count():
        words, results = ("invoice", "create", "5sat", "--key", f"order-{number}"), []
        has_died = machines.dies(moment, number, partial(attempt, purse, results, *words))
        machines.replace_writer()
        text = purse(*words)["invoice"]
        assert all(result.get("invoice", text) == text for result in results)
        purse.cluster.be_paid(SimpleNamespace(invoice=text))
        if not has_died:
            break
    assert number and [it["status"] for it in purse("invoice", "list")["invoices"]] == ["paid"] * (number + 1)
    locks = [new.lock.lock for asks in machines.messages(AddInvoices) for new in asks.invoices]
    assert len(set(locks)) == len(locks)


def test_no_command_shows_an_invoice_that_the_store_lacks(purse, machines):
    purse("invoice", "create", "5sat", "--key", "old")
    machines.faults.is_down = True
    for words in (("create", "5sat", "--key", "new"),) * 2 + (("status", "new"),):
        assert "lnbcrt" not in purse.printed("invoice", *words, "--json", fails=5)
    assert [it["key"] for it in purse("invoice", "list")["invoices"]] == ["old"]


def test_a_deposed_writer_makes_no_invoice_but_cancels_one(purse, machines):
    purse("invoice", "create", "5sat", "--key", "old")
    machines.depose()
    with purse.opened() as (client, wallet), pytest.raises(NotKept):
        create_and_keep(client, wallet, InvoiceWish(5_000))
    purse("invoice", "cancel", "old", fails=5)
    machines.replace_writer()
    assert purse("invoice", "status", "old")["status"] == "cancelled"


def test_the_new_writer_books_an_unstored_invoice_that_was_paid_without_the_store(purse, machines):
    machines.faults.is_down = True
    sell(purse.cluster)
    serve_for(purse, 8_000)
    [receipt] = purse("invoice", "list")["invoices"]
    machines.replace_writer()
    serve_for(purse, 8_000)
    assert [it["preimage"] for it in purse("invoice", "list")["invoices"]] == [receipt["preimage"]]


def test_leaving_a_half_filled_store_forgets_no_order_that_was_sent(purse, machines, invoice, tmp_path):
    held(purse, invoice)
    machines.replace_writer()
    (tmp_path / "next").mkdir()
    faults = machines.faults
    faults.before_writes += [lambda: setattr(faults, "is_down", not marked_height(purse.datadir.path))] * 9
    remote = Remote.open(purse.datadir, purse.keys, DirectoryLocation(tmp_path / "next"))
    with closing(remote), pytest.raises(StoreUnavailable):
        use_store(remote, ignore)
    leave_store(purse.datadir)
    purse.cluster.peer.network.is_holding = False
    purse.cluster.peer.release()
    purse.serve(has_ended)
    assert purse("payments", "held")["payment"]["status"] == "confirmed"
