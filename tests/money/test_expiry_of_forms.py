# tier: all
"""A form chooses how long its payment waits for approvals, and a policy's delay still extends that."""

import base64
import time

import pytest
from msgspec import structs
from worlds.counter import Counter
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket
from worlds.suppliers import ACME

from assent.ui.dashboard import Dashboard
from cluster.errors import UsageError
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee

DAY_MS = 86_400_000
TRANSFER = DraftTransfer((Payee(ACME, 9_000),), rate_kvb=2_000)
FORMS = {
    "draft": {"to": ACME, "amount": "9000 sat"},
    "draft-batch": {"file": base64.b64encode(f"{ACME},9000 sat".encode()).decode(), "file_name": "pay.csv"},
}


@pytest.fixture
def under(tmp_path, monkeypatch, capsys):
    def make(action):
        assert "then: approve" in POLICY
        home = a_home(tmp_path, policy=POLICY.replace("then: approve", f"then: {action}"))
        pocket = QueuePocket(home, monkeypatch, capsys)
        pocket.earn(9_000_000)
        pocket("balance")
        return pocket

    return make


def start(pocket, days):
    counter = Counter(pocket)
    return counter(ConfirmDraft(counter(structs.replace(TRANSFER, days=days)).token)).payment.id


def test_both_forms_of_the_dashboard_set_the_deadline_up_to_what_nodes_keep(under):
    dashboard = Dashboard(under("ask").datadir, print)
    for act, form in FORMS.items():
        order = {"act": act, "wallet": "", "rate": "2", **form}
        for chosen, days in (({}, 1), ({"days": 4}, 4), ({"days": 7}, 7)):
            draft = dashboard.act(order | chosen)["reply"]
            assert round(draft["deadline_ms"] / DAY_MS - time.time() / 86_400) == days
        assert "error" in dashboard.act(order | {"days": 8})


def test_a_payment_is_approved_after_a_weekend(under):
    pocket = under("ask")
    start(pocket, 4)
    with pocket.serving():
        assert pocket.serve(30, pocket.questions)
        pocket.skip(3 * 24)
        pocket.serve(10)
        pocket.answer(pocket.questions()[0])
        assert pocket.serve(60, lambda: pocket.node.pool)


def test_a_delay_that_is_longer_than_the_choice_does_not_let_it_expire(under):
    pocket = under("{wait: {delay: 5d}}")
    start(pocket, 4)
    with pocket.serving():
        pocket.serve(30)
        pocket.skip(5 * 24 + 1)
        assert pocket.serve(60, lambda: pocket.node.pool)


def test_another_device_cannot_ask_for_more_than_nodes_keep(under):
    with pytest.raises(UsageError) as caught:
        start(under("ask"), 8)
    assert caught.value.code == "invalid-duration"
