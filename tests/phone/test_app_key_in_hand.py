"""The package's page, with the real worker, tunnel and gateway, loses its key and then its storage."""

import json
import re
from contextlib import closing

import pytest
from android.desk import desk
from handset.android import pastes
from handset.holding import STARTS_S, Held, create_key, pass_paper_check, unlock
from handset.standin import SHELL
from worlds.waiting import eventually

pytestmark = pytest.mark.patient


def opened(browser, url):
    phone = browser.phone("https://localhost/", script=SHELL, servedBy=url)
    phone.at("join", STARTS_S)
    return phone


def joins(held, url):
    home = held.devices.start("--app", "--door", held.door)
    link = home.see(r"(assent:#j=\S+)\n")[1]
    phone = held.phone = opened(held.browser, url)
    pastes(phone, re.sub(r"(?<=#j=)\w{50}", "1" * 50, link))
    phone.reads("does not have the key that this code names")
    pastes(phone, link)
    held.words = create_key(phone)
    pass_paper_check(phone, held.words)
    home.see("joined: home, ")
    held.devices.join("offline")
    held.compare()
    phone.at("first-address", STARTS_S)
    phone.press("Done")
    phone.at("home")
    return phone


def test_the_seed_phrase_gives_the_app_a_new_key_and_restores_it_on_another_phone(browser, tmp_path):
    with desk() as url, closing(Held(tmp_path, browser)) as held:
        phone = joins(held, url)
        eventually(lambda: phone.run("android.state.bells.length"))
        assert re.fullmatch(r"\w{50}\.localhost:\d+,[0-9a-f]{32}", phone.run("android.state.bells[0].join()"))

        phone.run("android.loseKeys()")
        phone.press("Settings")
        phone.press("Lock now")
        phone.press("Unlock")
        phone.reads("Android has deleted the key")
        phone.press("Unlock with the seed phrase")
        phone.type("Seed phrase", " ".join(held.words))
        phone.press("Unlock")
        phone.at("home", STARTS_S)
        phone.reload()
        unlock(phone)
        phone.reads("Connected")
        phone.close()

        phone = held.phone = opened(browser, url)
        pastes(phone, json.loads(held.devices.run("home", "phone", "link", "phone", "--json").stdout)["code"])
        phone.type("Seed phrase", " ".join(held.words))
        phone.press("Restore this phone")
        phone.at("restored", STARTS_S)
        phone.press("Keep these limits")
        phone.sees("savings")
        phone.reads("Connected")
