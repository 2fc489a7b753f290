# tier: all
"""The dashboard tells a listed payee from a stranger with its name, in Chromium, with fixed replies."""

import os
import time
from pathlib import Path

from msgspec import to_builtins
from ui.test_batches_and_lists import address
from ui.test_true_words import DRAFT, ORDER, browser, opens, page, pytestmark, replies  # noqa: F401

from cluster.protocol.messages.spending.payee_facts import OtherPayee, PayeeStatus, Recognition
from cluster.protocol.payees.recognising import Paid
from cluster.protocol.payees.shown import payments_shown
from taproot import Network, address_to_script

TEXTS = "[...document.querySelectorAll('%s')].map((found) => found.textContent)"

ACME, STRANGER = address(2**150 // 7), address(2**158 // 11)


def paid(to, claim, status, **known):
    output = Paid(address_to_script(to, Network.REGTEST), 500_000, claim)
    return to_builtins(payments_shown([output], [Recognition(status, **known)], Network.REGTEST))[0]


LISTED = paid(ACME, "acme", PayeeStatus.LISTED, name="acme", times=3, last_s=1_790_000_000)
NAMESAKE = OtherPayee(PayeeStatus.LISTED, address_to_script(ACME, Network.REGTEST), "acme")
FALSE = paid(STRANGER, "acme", PayeeStatus.NEW, namesake=NAMESAKE)
BATCH = [
    *(paid(address(n), f"Employee {n}", PayeeStatus.PAID, times=1, last_s=1_790_000_000) for n in range(36)),
    LISTED,
    paid(
        address(41), "Ben", PayeeStatus.PAID, times=2, last_s=1_790_000_000, is_unusual=True, last_sats=9_000
    ),
    FALSE,
    paid(address(42), "", PayeeStatus.REMOVED),
]


def request(number, payments):
    return {
        "kind": "request", "id": f"{number:064x}", "wallet": "savings", "state": "open", "client": "desk", "codes": [],
        "payments": payments, "sent_sats": 500_000 * len(payments), "fee_sats": 900, "match_words": "one two six ten",
        "expires_at_ms": int(time.time() + 3_600) * 1000, "asked_because": [{"why": "people"}],
    }  # fmt: skip


def look(page, name):  # noqa: F811
    for dark in (False, True):
        page.resize(1280, 800, dark=dark)
        assert page.misfits() == page.unfit() == []
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / f"desk-{name}-{'dark' if dark else 'light'}.png")


def test_waiting_requests_are_headed_by_what_the_device_knows(page, replies):  # noqa: F811
    unconfirmed = paid(STRANGER, "acme (listed)", PayeeStatus.UNCONFIRMED)
    waiting = [request(*row) for row in enumerate(([LISTED], [FALSE], [unconfirmed], BATCH))]
    replies.update(
        pending={"pending": waiting}, open={"open": waiting}, members={"members": []}, others={"others": {}}
    )
    opens(page, "requests", {})
    assert page.run(TEXTS % ".requests .payee b") == [
        "The listed payee “acme”",
        "New address · Other address",
        "Not confirmed",
        "Check 3 of 40 payees: Removed",
    ]
    assert page.run(TEXTS % ".requests .claim.name bdi") == ["“acme”", "“acme (listed)”"]
    look(page, "waiting")
    opens(page, "approval", {"id": waiting[3]["id"]})
    assert page.run(TEXTS % ".card > .payees .address") == [address(42), STRANGER, ACME, address(41)]
    page.reads("Nothing new for 37 more payees")
    look(page, "approval-batch")


def test_a_batch_with_a_listed_name_on_another_address_asks_whether_it_has_changed(page, replies):  # noqa: F811
    rows = [{"line": line} for line in range(2, 42)]
    draft = DRAFT | {"payments": BATCH, "rows": rows, "file_warnings": [], "sent_sats": 20_000_000}
    order = ORDER | {"file": "AA==", "file_name": "May.csv"}
    replies.update({"draft-batch": draft, "batch-fees": {"speeds": []}})
    opens(
        page, "batch-review", draft | {"spend": "", "moved_names": ["acme"], "name_taken": "", "order": order}
    )
    page.reads("This puts a listed payee's name on another address")
    assert "The file says: “acme” (unverified)" in page.text and "Line 40" in page.text
    assert page.run(TEXTS % "main .key") == []
    look(page, "batch-moved")
    page.press("The address has changed")
    page.idle()
    assert page.run("history.state.args.order.new_address") == ["acme"] and page.run(TEXTS % "main .key")


def test_every_status_and_every_other_payee_has_its_words(page):  # noqa: F811
    statuses = [status for status in PayeeStatus if status is not PayeeStatus.REPLACED]
    known = (PayeeStatus.LISTED, PayeeStatus.PAID, PayeeStatus.REPLACED)
    others = [OtherPayee(status, NAMESAKE.payee, name) for status in known for name in ("", "acme")]
    others.append(OtherPayee(PayeeStatus.CONTACT, NAMESAKE.payee, "acme"))
    unnamed = [OtherPayee(status, b"", "") for status in (PayeeStatus.OURS, PayeeStatus.UNCONFIRMED)]
    payments = [
        *(paid(STRANGER, "acme", status) for status in statuses),
        *(paid(STRANGER, "acme", PayeeStatus.LOOK_ALIKE, resembles=other) for other in others),
        *(paid(STRANGER, "acme", PayeeStatus.NEW, namesake=other) for other in (*others, *unnamed)),
    ]
    opens(page, "review", DRAFT | {"payments": payments, "order": ORDER})
    assert len(page.run(TEXTS % ".payees li > b + .known-as")) == len(payments)
