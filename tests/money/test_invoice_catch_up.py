# tier: all
"""A program that follows "Catch up" in docs/reference/events.md credits each invoice once, after a lost database."""

import re
from pathlib import Path

import pytest
from money.test_channel_money import books, events
from worlds.channel_client import Purse, lay_down

from assent._client.payment_state.events.event_log import EventLog
from cluster.errors import StateError

STEPS = (Path(__file__).parents[2] / "docs/reference/events.md").read_text().partition("## Catch up")[2]


def test_the_steps_credit_an_invoice_whose_event_was_lost(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch)
    purse, paid = Purse(cluster, tmp_path, monkeypatch, capsys), []

    def be_paid(sats):
        made = purse("invoice", "create", f"{sats}sat")
        cluster.peer.pay(made["invoice"], cluster.blocks.tip + 147, sats * 1000)
        purse("invoice", "status", made["payment_hash"], "--wait", "1m")
        paid.append((made["payment_hash"], sats * 1000))

    be_paid(1_000)
    [handled] = events(purse)
    credited = {handled.invoice.payment_hash: handled.invoice.amount_msat}
    be_paid(2_000)
    purse.lose_database()
    be_paid(2_500)
    with purse.opened() as (_, wallet), pytest.raises(StateError) as error:
        EventLog(wallet.book).after(handled.cursor, 1)
    assert error.value.code == "cursor-expired"

    kinds = re.findall(r"redit each row of the kind `(\w+)`", STEPS)
    for row in books(purse):
        if row["kind"] in kinds:
            credited.setdefault(row["id"], int(row["channel_msat"]))
    be_paid(2_700)
    for event in events(purse):
        credited.setdefault(event.invoice.payment_hash, event.invoice.amount_msat)
    assert credited == dict(paid)
