"""A Lightning invoice is paid from the dashboard, and only once. Other devices can read each of its stages."""

import pytest
from handset.reports import CONFIRMED
from money.test_invoices import fresh, home, mined, pocket, provider, shop  # noqa: F401
from msgspec.structs import replace
from ui.test_acts import Page
from worlds.waiting import eventually

from assent._client.payment_state.rules.model import InvoiceStage
from assent.phone import reports
from chain.source import ChainTx
from cluster.features.phone.device.wallet.payment_facts import payment_facts
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.payment_results import InvoiceProgress, PaymentInfo


def test_an_invoice_is_paid_once(home, pocket, provider):  # noqa: F811
    pocket("swap", "offer", fresh(), "--provider", provider.url)
    page, text = Page(DataDir(home.datadir.root.with_name("client"), "regtest")), fresh()
    assert page("read-payee", wallet="", to=text)["is_invoice"]
    assert page("fees", wallet="", to=text) == {"speeds": []}
    draft, other_tab = page("draft", wallet="", to=text), page("draft", wallet="", to=text)
    assert len(draft["invoices"]) == 1 and not pocket.node.pool
    paid = page("pay", spend=draft["spend"], secret=page.secret())
    eventually(lambda: page("payment", wallet="", payment=paid["payment"])["status"] == "broadcast")
    page("pay", spend=other_tab["spend"], secret=page.secret())
    assert [txid[::-1].hex() for txid in pocket.node.pool] == [draft["txid"]]
    assert not page("draft", wallet="", to=text).get("spend")
    pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
    assert page("payment", wallet="", payment=paid["payment"])["invoice"]["stage"] == "paid"
    for again in (False, True):
        assert not page("draft", wallet="", to=text.upper(), again=again).get("spend")
    assert [one["id"] for one in pocket("payments")["payments"]] == [paid["payment"]]
    assert page("history", wallet="")["sent_sats"] == draft["sent_sats"]


@pytest.mark.parametrize("stage", InvoiceStage)
def test_each_stage_reaches_the_page_and_the_commands_of_another_device(stage):
    info = replace(CONFIRMED, invoice=InvoiceProgress(stage, "11" * 32, None, None, None))
    arrived = decode(encode(reports.shown_info(info, "phone")), PaymentInfo)
    assert arrived.invoice.stage is stage
    assert payment_facts(arrived)["invoice"]["stage"] == stage
