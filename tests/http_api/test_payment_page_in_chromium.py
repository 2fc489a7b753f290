"""The payment pages on a phone's screen, in Chromium, behind a real Caddy with the shipped file."""

import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from handset.browser import Browser, missing
from worlds.caddy import running_caddy
from worlds.paywall import SETTINGS, paywall
from worlds.ports import free_port
from worlds.publisher import ARTICLE, write_pages

from cluster.errors import PeerError

pytestmark = pytest.mark.skipif(bool(missing()), reason=missing())

PAYABLE = "This page goes on by itself"
INVOICE = "document.querySelector('#invoice code').textContent"
IS_HIDDEN = "!document.querySelector('#invoice').checkVisibility({visibilityProperty: true})"


@pytest.fixture(scope="module")
def browser():
    with closing(Browser(is_light=True)) as browser:
        yield browser


@pytest.fixture
def wall(tmp_path):
    port = free_port()
    with (
        paywall(SETTINGS.replace("https://news.example", f"http://127.0.0.1:{port}")) as wall,
        running_caddy(tmp_path, port, wall.port, write_pages(tmp_path / "www")) as wall.url,
    ):
        yield wall


def check_fits(phone, name):
    for width, dark in ((320, True), (390, False)):
        phone.resize(width, 844, dark=dark)
        assert (phone.misfits(), phone.unfit()) == ([], [])
        if folder := os.environ.get("ASSENT_PICTURES"):
            phone.picture(Path(folder) / f"{name}-{width}.png")


def test_the_page_goes_on_to_the_article_and_loads_nothing_else(browser, wall):
    with closing(browser.phone(f"{wall.url}/paid/?from=feed#end")) as phone:
        phone.reads(PAYABLE)
        check_fits(phone, "paywall")
        phone.press("Copy the invoice")
        phone.reads("Copied")
        wall.pay(phone.run("navigator.clipboard.readText()"))
        phone.reads(ARTICLE)
        assert phone.run("[location.href, document.cookie]") == [f"{wall.url}/paid/?from=feed#end", ""]
        faults, hosts = phone.faults()
        assert ([fault for fault in faults if "Failed to load" not in fault], len(hosts)) == ([], 1)
        assert len(wall.wishes) == 1


@pytest.mark.skipif(not shutil.which("zbarimg"), reason="needs zbarimg")
def test_a_camera_reads_the_invoice_from_a_dark_screen(browser, wall, tmp_path):
    with closing(browser.phone(f"{wall.url}/paid/", dark=True)) as phone:
        phone.reads(PAYABLE)
        phone.picture(picture := tmp_path / "page.png")
        read = subprocess.run(["zbarimg", "-q", "--raw", picture], capture_output=True, text=True, check=True)
        assert read.stdout.strip() == f"lightning:{phone.run(INVOICE)}".upper()


def test_a_reader_whose_page_was_closed_while_she_paid_gets_the_article(browser, wall):
    with closing(browser.phone(f"{wall.url}/paid/")) as phone:
        phone.reads(PAYABLE)
        invoice = phone.run(INVOICE)
        phone.go(f"{wall.url}/paid/gold/scoop.html")
        phone.go(wall.url)
        wall.pay(invoice)
        phone.go(f"{wall.url}/paid")
        assert phone.text == ARTICLE


def test_a_browser_that_keeps_no_cookie_is_shown_no_invoice(browser, wall, monkeypatch):
    monkeypatch.setattr("assent.http.public.paywall.PassCookies._set", lambda *_: None)
    with closing(browser.phone(f"{wall.url}/paid/")) as phone:
        phone.reads("Allow cookies")
        assert phone.run(IS_HIDDEN)
        check_fits(phone, "no-cookies")
        monkeypatch.undo()
        phone.tick("Get a new invoice", "link")
        phone.reads(PAYABLE)
        assert not phone.run(IS_HIDDEN)


def test_the_page_outlasts_an_outage_and_notices_a_payment_after_the_expiry(browser, wall):
    clock = "{ const now = Date.now; window.later = 0; Date.now = () => now() + later; }"
    with closing(browser.phone(f"{wall.url}/paid/", script=clock)) as phone:
        phone.reads(PAYABLE)
        wall.error = PeerError("off")
        phone.reads("does not answer")
        with closing(browser.phone(f"{wall.url}/paid/")) as other:
            other.sees("Please come back soon")
            check_fits(other, "busy")
        wall.error = None
        phone.run("later = 601_000")
        phone.reads("has expired")
        assert phone.run(IS_HIDDEN)
        wall.pay(phone.run(INVOICE))
        phone.reads(ARTICLE)


def test_without_scripts_a_link_goes_on(browser, wall):
    with closing(browser.phone(f"{wall.url}/paid/", scripts=False)) as phone:
        phone.unfold("Show the invoice")
        wall.pay(next(word for word in phone.text.split() if len(word) == 64))
        phone.tick("I have paid", "link")
        phone.reads(ARTICLE)


def test_a_tip_with_a_comment_is_thanked_for(browser, wall):
    comment = "<img src=x onerror=alert(1)> & thanks"
    with closing(browser.phone(f"{wall.url}/tip/tips")) as phone:
        check_fits(phone, "tip-form")
        phone.type("Amount", "21")
        phone.type("Comment", comment)
        phone.press("Continue")
        phone.reads(PAYABLE)
        assert comment in phone.text and "Send 21 sat" in phone.text
        check_fits(phone, "tip")
        wall.pay(phone.run(INVOICE))
        phone.sees("Thank you")
        check_fits(phone, "thanks")
        assert [(wish.amount_msat, wish.comment) for wish in wall.wishes] == [(21_000, comment)]
