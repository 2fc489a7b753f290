# tier: all
"""The dashboard's page in Chromium, with fixed replies in place of a cluster."""

import os
import threading
import time
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from handset.browser import Browser, missing
from handset.channels import CHANNELS, channels
from msgspec import to_builtins
from worlds.waiting import eventually

from assent.ui.entries import Entry
from assent.ui.server import DashboardServer, page_files
from cluster.protocol.wallets.leaf_locks import LeafOpening
from cluster.protocol.wallets.leaf_warnings import LeafWarning

pytestmark = [
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]

NOW_S = int(time.time())
WAITING = {
    "id": "ab" * 16,
    "status": "awaiting_approval",
    "sent_sats": 9_000,
    "outputs": [],
    "note": "rent",
    "nodes_needed": 2,
    "approvals": [
        {"node": "office", "decision": "approve"},
        {"node": "vault", "decision": "ask"},
        {"node": "ann", "decision": "approve", "approver": True},
        {"node": "ben", "decision": "approve", "approver": True},
    ],
}
REFUSED = {
    "at_s": NOW_S,
    "kind": "pay",
    "status": "failed",
    "stage": "refused",
    "sats": 0,
    "unpaid_sats": 7_000,
}
HELD = {"at_ms": NOW_S * 1000, "height": 9, "available_sats": 50_000, "payments": [WAITING], "history": []}
REPLIES = {
    "state": {"role": "person", "name": "ben", "first_device": "office", "may": {}},
    "condition": {
        "line": "up",
        "faults": [],
        "wallets": ["savings"],
        "waiting": 0,
        "checked_ms": None,
        "devices": [{"name": "vault", "state": "online", "is_frozen": True}],
    },
    "holdings": HELD,
    "balances": {"points": [[NOW_S - 36 * 3_600, 0], [NOW_S - 3_600, 50_000], [NOW_S, 50_000]]},
    "history": {
        "entries": [REFUSED],
        "count": 1,
        "page_size": 50,
        "received_sats": 0,
        "channel_received_sats": 0,
        "channel_sent_sats": 0,
        "sent_sats": 0,
        "fee_sats": 0,
    },
    "price": {},
}


def act(body):
    """Answer like a device whose own member is stopped, and whose first device no longer answers."""
    if body["act"] == "holdings" and body["fresh"]:
        return {"error": "", "code": "first-device-unreachable"}
    return {"reply": REPLIES[body["act"]]} if body["act"] in REPLIES else {"error": "", "code": "not-running"}


@contextmanager
def served(act=act):
    with DashboardServer(0, page_files(), act) as server, closing(Browser(is_light=True)) as browser:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server, browser
        finally:
            server.shutdown()


def test_a_new_link_opens_in_a_tab_that_needs_one_and_the_overview_says_what_is_known():
    with served() as (server, browser):
        page = browser.phone(f"http://127.0.0.1:{server.port}/", width=1280, height=800)
        page.reads("This page needs a new link")
        page.run(f"void (location.href = {server.new_link()!r})")  # as the address bar does, without a reload
        page.reads("May be out of date. Last read")
        page.reads("Treasurers: Approved by ann and ben")
        assert "Devices: 1 of 2 approvals · Approved by office · No approval yet from vault" in page.text
        assert "Updated" not in page.text
        dates = "[...document.querySelectorAll('.dates span')].map((one) => one.textContent)"
        assert [len(text) > len("12:00 AM") for text in page.run(dates)] == [True] * 3
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / "desk-stale-overview.png")
        page.press("History")
        page.reads("Refused")


def test_the_overview_explains_a_split_of_the_roster():
    def after_a_split(body):
        is_members = body.get("request", {}).get("do") == "members"
        return {"reply": {"changes": [], "split": True}} if is_members else act(body)

    with served(after_a_split) as (server, browser):
        page = browser.phone(server.new_link(), width=1280, height=800)
        page.reads("Your devices disagree for good")
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / "desk-split.png")


def test_500_requests_leave_the_balance_and_the_freeze_in_sight_and_all_can_be_reached():
    shared = {"kind": "request", "client": "shop", "sent_sats": 9_000, "warnings": [], "lines": []}
    requests = [
        shared
        | {"id": str(number), "wallet": ("savings", "daily")[number % 2], "expires_at_ms": NOW_S * 1000}
        for number in range(500)
    ]
    lists = {"open": requests, "pending": requests[:300]}

    def under_a_backlog(body):
        request = body.get("request", {})
        if (verb := request.get("do")) in lists:
            left_out = [older["id"] for older in lists[verb][: -request["most"]]]
            return {"reply": {verb: lists[verb][len(left_out) :], "left_out": left_out}}
        if verb == "members":
            return {"reply": {"changes": []}}
        if verb == "status":
            return {"reply": {"wallets": [{"name": "savings", "t": 1, "n": 1, "frozen_on": {"vault": True}}]}}
        return {"reply": HELD | {"payments": []}} if body["act"] == "holdings" else act(body)

    with served(under_a_backlog) as (server, browser):
        page = browser.phone(server.new_link(), width=1280, height=800)
        page.reads("Updated")
        for selector in (".total", ".banner.frozen", "nav [data-to=safety]"):
            assert page.run(f"document.querySelector({selector!r}).getBoundingClientRect().bottom") < 500
        assert "300 need your answer" in page.text
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / "desk-backlog.png")
        page.press("500 requests are open")
        page.reads("From the wallet daily")
        if folder:
            page.picture(Path(folder) / "desk-requests.png")
        for older in (460, 420, 340, 180):
            page.reads(f"{older} older requests wait")
            page.press("Show more")
        eventually(lambda: page.run("document.querySelectorAll('.requests li').length") == 500)


def test_a_cancellation_is_a_fee_and_its_payment_is_unsent_only_once_that_is_confirmed(monkeypatch):
    def rows(status):
        entries = [
            Entry(NOW_S, "ca" * 32, status, "cancel", 0, 49_480, 520),
            Entry(NOW_S, "ab" * 32, status, "pay", 0, 0, unpaid_sats=7_000, name="Acme", stage=status),
        ]
        monkeypatch.setitem(
            REPLIES, "history", REPLIES["history"] | {"entries": to_builtins(entries), "count": 2}
        )
        page = browser.phone(server.new_link(), width=1280, height=800)
        page.reads("Fee for cancelling a payment")
        page.press("History")
        page.reads("2 entries")
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / f"desk-{status}.png")
        cells = (
            "[...document.querySelectorAll('tbody :is(.how, .sum):not(.rest)')].map((one) => one.innerText)"
        )
        return [" ".join(cell.split()) for cell in page.run(cells)]

    with served() as (server, browser):
        assert rows("cancelling") == [
            "Not confirmed",
            "\N{MINUS SIGN}520 sat",
            "Being cancelled",
            "7 000 sat",
        ]
        assert rows("cancelled") == ["Confirmed", "\N{MINUS SIGN}520 sat", "Cancelled", "7 000 sat not sent"]


def test_a_move_between_coins_and_a_channel_has_no_sign_and_its_cost_has_one(monkeypatch):
    entries = [
        Entry(NOW_S, "", "confirmed", "channel-fee", 0, 951_922, channel_sats=0, channel_fee_sats=770),
        Entry(NOW_S, "ab" * 32, "confirmed", "channel-close", 902_230, 951_922),
        Entry(NOW_S, "", "confirmed", "overpaid", 0, 49_692, channel_sats=3_000),
        Entry(NOW_S, "cd" * 32, "confirmed", "channel-open", -900_000, 49_692, 308, name="channel"),
    ]
    monkeypatch.setitem(
        REPLIES, "history", REPLIES["history"] | {"entries": to_builtins(entries), "count": 4}
    )
    with served() as (server, browser):
        page = browser.phone(server.new_link(), width=1280, height=800)
        page.reads("Moved into a channel")
        page.press("History")
        page.reads("4 entries")
        assert (
            "\N{MINUS SIGN}770" in page.text
            and "+902" not in page.text
            and "\N{MINUS SIGN}900" not in page.text
        )
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / "desk-channel-history.png")


def test_channels_get_a_card_and_a_view_once_there_is_a_channel_wallet(monkeypatch):
    with served() as (server, browser):
        page = browser.phone(server.new_link(), width=1280, height=800)
        page.reads("Treasurers: Approved by ann and ben")
        assert "hannel" not in page.run("document.body.textContent")
        monkeypatch.setitem(REPLIES, "channels", channels(*CHANNELS)())
        page.press("Overview")
        page.reads("3 of 4 (3 needed)")
        for view, place in (("home", "Overview"), ("channels", "Channels")):
            page.run(f"void document.querySelector('nav [data-to={view}]').click()")
            page.at(view)
            page.reads("no outsider has reviewed")
            assert page.terminal_text() == []
            for width, is_dark in ((390, True), (1280, False)):
                page.resize(width, 800, dark=is_dark)
                assert (page.misfits(), page.unfit()) == ([], []), f"{place} at {width}"
                if folder := os.environ.get("ASSENT_PICTURES"):
                    page.picture(Path(folder) / f"desk-channels-{view}-{width}.png")
        assert "<img src=x" in page.text and page.run("document.querySelectorAll('main img').length") == 0


def test_the_overview_and_the_coins_say_when_a_recovery_leaf_opens():
    soon_s = NOW_S + 20 * 86_400
    warnings = (
        LeafWarning("alone", 900_000, 900_000, NOW_S, True),
        LeafWarning("heirs", 950_000, 0, soon_s, False),
    )
    listed = [to_builtins(warning) | {"commands": warning.commands("savings")} for warning in warnings]
    leaves = to_builtins([LeafOpening("alone", True, NOW_S), LeafOpening("heirs", False, soon_s)])
    coin = {"txid": "ab" * 32, "vout": 0, "sats": 900_000, "address": "bcrt1p" + "q" * 58, "label": ""}
    coins = [coin | {"confirmations": 9, "use": "available", "leaves": leaves}]
    replies = {
        "holdings": HELD | {"leaf_warnings": listed},
        "coins": {"coins": coins, "count": 1, "total_sats": 900_000, "trouble": "", "page_size": 100},
    }

    def with_leaves(body):
        return {"reply": replies[body["act"]]} if body["act"] in replies else act(body)

    with served(with_leaves) as (server, browser):
        page = browser.phone(server.new_link(), width=1280, height=800)
        page.reads("The keys of the recovery leaf “alone” can spend")
        page.run("document.querySelectorAll('details').forEach((details) => { details.open = true; })")
        page.reads("assent wallet move --wallet savings --to NEW_WALLET")
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / "desk-leaf-warnings.png")
        page.press("Coins")
        page.reads("Recovery leaf “heirs” opens about")
        if folder:
            page.picture(Path(folder) / "desk-leaf-coins.png")
