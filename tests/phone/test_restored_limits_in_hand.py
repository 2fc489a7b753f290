"""A restored phone has the limits that its owner last set, or says that it has not."""

import json
from contextlib import closing

from handset.holding import STARTS_S, Held
from handset.saving import saved_sheet
from worlds.waiting import eventually

LOWER = "2\u202f000\u202f000"


def link(held):
    return json.loads(held.devices.run("home", "phone", "link", "phone", "--json").stdout)["code"]


def restores(held, code, sheet=None):
    """Close the app, and restore the phone in a new browser profile."""
    held.phone.close()
    phone = held.phone = held.browser.phone(held.page)
    phone.at("join", STARTS_S)
    phone.press("Restore a lost phone")
    phone.type("Restore link", code)
    phone.press("Use this link")
    if sheet is None:
        phone.press("Use the seed phrase")
    else:
        phone.choose("The wallet's backup", sheet)
    phone.type("Seed phrase", " ".join(held.words))
    phone.press("Restore this phone")
    phone.at("restored", STARTS_S)
    phone.reads("limits as of")
    return phone


def test_a_lower_limit_survives_a_restore_and_an_old_sheet_is_called_old(browser, host, tmp_path, looked):
    with closing(Held(tmp_path, browser, host.url)) as held:
        held.invite()
        held.devices.join("offline")
        held.compare()
        phone = held.phone
        phone.at("first-address", STARTS_S)
        (sheet := tmp_path / "sheet.html").write_text(saved_sheet(phone))
        phone.press("Done")
        for name in ("Settings", "Limits", "Change limits"):
            phone.press(name)
        phone.at("edit-limits")
        phone.run("document.querySelector('main input[id^=limits]').value = '2000000'")
        phone.press("Review the change")
        phone.press("Change only this device")
        before = link(held)
        phone.press("Change now")
        phone.at("limits")
        eventually(lambda: link(held) != before)  # she does not go back to the home screen

        phone = restores(held, link(held))
        assert LOWER in phone.text
        looked(phone, "restored-limits")
        phone.press("Check them later")
        phone.press("Check the restored limits")
        phone.press("Keep these limits")
        phone.at("home")
        assert "restored limits" not in phone.text

        phone = restores(held, f"d={held.door}", sheet)
        assert LOWER not in phone.text
        phone.reads("These are not your latest limits")
        looked(phone, "restored-limits-outdated")
        phone.press("Keep these limits")
        phone.at("home")
        assert "latest limits" not in phone.text
