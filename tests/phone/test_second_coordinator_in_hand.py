"""A phone's refusal and freeze reach the other nodes through the second coordinator, with the first device off."""

import json
from contextlib import closing

import pytest
from e2e.joined import FRIEND, Devices
from e2e.tour import free_port
from handset.holding import STARTS_S, Held
from worlds.waiting import eventually

pytestmark = pytest.mark.patient


@pytest.fixture
def held(browser, tmp_path):
    """Four devices, of which `office` has the second coordinator. The first device serves the page."""
    with closing(Held(tmp_path, browser)) as made:
        made.devices = Devices(tmp_path, ("home", "phone", "office", "offline"), second="office")
        made.invite()
        made.devices.join_in_order("office", "offline")
        made.phone.at("plan", STARTS_S)
        made.phone.reads("After the set-up, connect this phone to it")
        made.compare()
        made.phone.at("first-address", STARTS_S)
        made.devices.addresses()
        assert "Connect them to office too" in made.devices.typed["home"].screen
        made.phone.press("Done")
        yield made


def serve_phones(held):
    """Give `office` a gateway as the guide says, and return its code."""
    devices = held.devices
    devices.run("office", "stop")
    setup = devices.begin("office", "phone", "setup")
    setup.answer("Your choice.*: ", "1")
    setup.answer("The page's address.*: ", f"http://{held.door}/")
    assert setup.end() == 0, setup.screen
    run = devices.begin("office", "run", "--background")
    run.answer("Passphrase: ", "the passphrase of office")
    assert run.end() == 0, run.screen
    return json.loads(devices.run("office", "phone", "link", "--json").stdout)["code"]


def frozen(devices):
    return [name for name in ("office", "offline") if "frozen" in devices.run(name, "status").stdout.lower()]


def test_a_refusal_and_a_freeze_arrive_while_the_first_device_is_off(held, looked):
    phone, devices = held.phone, held.devices
    phone.reads("Connect this phone to “office” too")
    looked(phone, "second-missing")
    phone.press("Connect this phone to")
    phone.type("Link of the second computer", serve_phones(held))
    looked(phone, "second-link")
    phone.press("Connect")
    phone.reads("Connected to “office” too")
    looked(phone, "second-connected")
    phone.reload()
    held.opens()
    assert "“office” too" not in phone.text

    held.gives("regtest", "--port", str(free_port())).see("In another terminal")
    held.gives("pay", FRIEND, "300_000sat", "--fee", "2sat/vB")
    phone.press("asks to send 300")
    phone.at("approval")
    devices.run("home", "stop")
    phone.reads("Limited")
    phone.press("Refuse")
    phone.reads("Your refusal is confirmed by “office” and “offline”. It is not yet confirmed by “home”.")
    looked(phone, "second-refused")

    phone.press("Done")
    phone.reads("still reach the other devices, through “office”")
    looked(phone, "second-only")
    assert frozen(devices) == []
    for name in ("Settings", "Freeze and recover", "Freeze on all devices"):
        phone.press(name)
    phone.press("Yes, freeze")
    eventually(lambda: frozen(devices) == ["office", "offline"])
