"""A reader in Chromium buys from a 3-of-4 with the ready policies, through Caddy, and pays with lnd."""

import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path
from urllib.parse import urlencode

import pytest
from handset.browser import Browser, missing
from worlds.channel_cluster import channel_cluster
from worlds.publisher import ARTICLE, hash_of, publisher

pytestmark = [pytest.mark.lnd, pytest.mark.skipif(bool(missing()), reason=missing())]

PAYABLE = "This page goes on by itself"


@pytest.fixture(scope="module")
def site(btcd, shop, tmp_path_factory):
    new = tmp_path_factory.mktemp
    with channel_cluster(new("cluster"), btcd, threshold=3, members=4) as world:
        shop.fund(2_000_000)
        world.deal(1)
        world.accept_from(shop, 1_000_000, 500_000)
        with publisher(new("site"), world) as site:
            site.configure(paywall=[{"path": "/paid", "price": "500sat"}], addresses=[{"name": "tips"}])
            site.start_service()
            yield site


@pytest.fixture(scope="module")
def browser():
    with closing(Browser()) as browser:
        yield browser


def scanned(phone, picture):
    """Return the invoice of the page's link, which its QR code must have too."""
    phone.reads(PAYABLE)
    link = phone.run("document.querySelector('a.button').href")
    phone.picture(picture := Path(os.environ.get("ASSENT_PICTURES", picture.parent)) / picture.name)
    if shutil.which("zbarimg"):
        read = subprocess.run(["zbarimg", "-q", "--raw", picture], capture_output=True, text=True, check=True)
        assert read.stdout.strip() == link.upper()
    return link.removeprefix("lightning:")


def test_a_reader_buys_an_article_and_reads_it_again_after_a_restart(site, shop, browser, tmp_path):
    url, profile = f"{site.url}/paid/", str(tmp_path / "profile")
    with closing(browser.phone(url, profile=profile)) as phone:
        shop.pay(invoice := scanned(phone, tmp_path / "sale.png"))
        phone.reads(ARTICLE)
    with closing(browser.phone(url, profile=profile)) as phone:
        assert phone.text == ARTICLE
    with closing(browser.phone(url)) as stranger:
        stranger.sees("Pay 500 sat")
    site.check_booked(hash_of(invoice), 500_000, "l402:/paid")


@pytest.mark.parametrize(
    "comment", ['=1+1 "<b>well</b>", done', "\N{GRINNING FACE}" * 100], ids=["markup", "longest"]
)
def test_a_tip_of_21_sat_has_its_comment_in_the_books(site, shop, browser, tmp_path, comment):
    with closing(browser.phone(site.url)) as phone:
        phone.go(f"{site.url}/tip/tips?{urlencode({'sats': 21, 'comment': comment})}")
        shop.pay(invoice := scanned(phone, tmp_path / "tip.png"))
        phone.sees("Thank you")
    site.check_booked(hash_of(invoice), 21_000, f"address:tips {comment}")
