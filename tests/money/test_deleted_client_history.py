"""A client deletes old requests and unpaid invoices, and keeps its accounts and its guards against paying twice."""

from types import SimpleNamespace

import pytest
from money.test_channel_money import CHANNELS, books, cluster, made, purse  # noqa: F401
from worlds.channel_members import HOST
from worlds.deleted_history import delete_history

from assent._client.channels.accounting import history
from cluster.features.channels.host.status.bookings import invoice_key
from cluster.io.settings.strict_yaml import SettingsError
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.settings.config import parse_config, read_config, write_config
from cluster.process.settings.config_edit import store_keep_history
from lightning.log import deltas

# ruff: noqa: F811 -- fixtures


DAY_MS = 86_400_000


def sweep(purse, days):
    """Delete with a clock that is ahead, and return the kinds of the records that have lost their data."""
    with purse.opened() as (client, wallet), wallet.ledger.locked():
        write_snapshot(client.party.store, NEEDED["client"])
        wallet.ledger.now_ms = lambda: purse.cluster.now.wall_ms + days * DAY_MS
        history.delete_old(wallet.ledger)
        return sorted(record.kind for record in client.party.records if record.names_side and not record.side)


def test_only_final_requests_and_expired_unpaid_invoices_go(purse, cluster, monkeypatch):
    monkeypatch.setattr("assent._client.channels.invoices.receiving.LATE_MS", 0)
    lives = {"unpaid": "1m", "paid": "1h", "open": "1h"}
    texts = {
        k: purse("invoice", "create", "5000sat", "--key", k, "--expires", s)["invoice"]
        for k, s in lives.items()
    }
    cluster.be_paid(SimpleNamespace(invoice=texts["paid"]))
    bill, preimage = cluster.peer_invoice(4_000_000)
    purse("pay", bill, "--key", "bill", "--yes")
    cluster.run(ms=61_000)
    shown = {key: purse("invoice", "status", key) for key in lives}
    assert sweep(purse, 9_999) == []
    store_keep_history(purse.datadir, 30 * DAY_MS)
    assert sweep(purse, 29) == []
    with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):  # noqa: PT012
        patch.setattr(history, "_delete_copies", lambda *_: 1 / 0)
        sweep(purse, 31)
    assert sweep(purse, 31) == ["invoice", "payment-channel-request"]
    with purse.opened() as (_, wallet):
        locked = [key for key in lives if wallet.ledger.index.invoices.with_key(key).record.lock]
    assert locked == ["paid", "open"]
    shown["unpaid"]["invoice"], balances = "", cluster.peer.balances
    for _ in ("as it is", "rebuilt"):
        assert {key: purse("invoice", "status", key) for key in lives} == shown
        assert purse("invoice", "status", texts["unpaid"]) == shown["unpaid"]
        assert not purse("invoice", "create", "5000sat", "--key", "unpaid")["is_new"]
        assert purse("pay", bill, "--key", "bill", "--yes")["preimage"] == preimage.hex()
        purse.lose_database()
    assert cluster.peer.balances == balances


def test_the_accounts_are_the_same_after_every_machine_has_deleted(purse, cluster, monkeypatch):
    def accounts():
        purse("channel", "list")
        funds = purse("balance", *CHANNELS)["in_channels"]
        sums = {name: sats for name, sats in funds.items() if name.endswith("sats")}
        return sums, *(purse.printed(command, *CHANNELS) for command in ("export", "history", "payments"))

    monkeypatch.setattr("assent._client.channels.invoices.receiving.LATE_MS", 0)
    monkeypatch.setattr(history, "WAIT_MS", 0)
    monkeypatch.setattr(deltas, "WHOLE_EVERY", 2)
    cluster.be_paid(SimpleNamespace(**purse("invoice", "create", "5000sat", "--key", "sold")))
    purse("invoice", "status", "sold")
    purse("pay", cluster.peer_invoice(4_000_000)[0], "--yes")
    purse("invoice", "create", "6000sat", "--key", "unsold", "--expires", "1m")
    cluster.run(ms=61_000)
    purse("invoice", "status", "unsold")
    before = accounts()
    assert sorted(row["kind"] for row in books(purse)) == ["invoice", "received"]
    store_keep_history(purse.datadir, DAY_MS)
    assert sweep(purse, 2) == ["invoice", "payment-channel-request"]
    for name in (HOST, *cluster.node_names):
        delete_history(cluster, name)
        assert any(record.names_side and not record.side for record in cluster.seats[name].disk)
    assert accounts() == before
    purse.lose_database()
    assert accounts() == before


def test_the_request_of_an_open_payment_stays(purse, cluster):
    store_keep_history(purse.datadir, DAY_MS)
    cluster.peer.network.is_holding = True
    purse.queue({"held": cluster.peer_invoice(4_000_000)[0]})
    purse.serve(lambda _: cluster.peer.network.held)
    assert sweep(purse, 9) == []
    cluster.peer.release()
    purse.serve(lambda wallet: not wallet.ledger.index.channels.requested())
    assert sweep(purse, 11) == ["payment-channel-request"]


@pytest.mark.parametrize("has_service", [True, False])
def test_the_host_hears_later_what_is_booked(purse, cluster, monkeypatch, has_service):
    invoice = SimpleNamespace(**purse("invoice", "create", "5000sat"))
    cluster.be_paid(invoice)
    purse("invoice", "status", invoice.payment_hash)
    bookings, key = cluster.hosted().money.bookings, invoice_key(bytes.fromhex(invoice.payment_hash))
    assert not bookings.has(key)
    monkeypatch.setattr(history, "WAIT_MS", 0)
    if has_service:
        purse.serve(lambda wallet: not wallet.book.rows("SELECT 1 FROM untold_booking"))
    else:
        purse("invoice", "create", "5000sat")
    assert bookings.has(key)


def test_the_setup_offers_30_days_without_a_question(purse):
    purse("channel", "setup")
    assert "--keep-history 30d" in purse.said and not read_config(purse.datadir).keep_channel_history_ms
    assert purse("channel", "setup", "--keep-history", "6m", fails=2)["error"]["code"] == "invalid-duration"
    for text, keep_ms in (("30d", 30 * DAY_MS), ("forever", 0)):
        purse("channel", "setup", "--keep-history", text)
        config = read_config(purse.datadir)
        assert config.keep_channel_history_ms == keep_ms and f"keep_channel_history: {text}" in purse.said
        assert "each other device" in purse.said
        assert parse_config(write_config(config).decode(), "") == config


@pytest.mark.parametrize("value", ["30", "0d", "-1d", "6m", "0.5s", "99999d", "never", "[30d]", "true", ""])
def test_an_invalid_time_is_refused(value):
    with pytest.raises(SettingsError, match="keep_channel_history"):
        parse_config(
            f"version: 1\nrole: node\nname: a\nnetwork: regtest\nkeep_channel_history: {value}\n", "f"
        )
