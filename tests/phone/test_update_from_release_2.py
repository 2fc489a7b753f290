"""A phone that release 2 set up takes today's page from the same address, and keeps its key share.

`offline` is stopped after pairing, so every mined payment needs the phone's share.
"""

from contextlib import closing

import pytest
from handset.release_2 import RELEASE_2, HeldAtRelease2, publish_old_page
from worlds.ports import free_port

from assent._device.phone.page_files import page_folder, publish_page

pytestmark = [
    pytest.mark.patient,
    pytest.mark.skipif(not RELEASE_2, reason="runs with ASSENT_RELEASE_2=PATH, the `assent` of release 2"),
]

RUNNING = """fetch("files.json").then((listed) => listed.arrayBuffer())
  .then((listed) => crypto.subtle.digest("SHA-256", listed))
  .then((hash) => [...new Uint8Array(hash)].map((byte) => byte.toString(16).padStart(2, "0")).join(""))"""


@pytest.mark.parametrize("first", ["phone", "home"])
def test_a_phone_updates_and_keeps_its_share(browser, host, tmp_path, first):
    publish_old_page(host.folder)
    with closing(HeldAtRelease2(tmp_path, browser, host.url)) as held:
        held.join()
        assert held.devices.run("offline", "stop").returncode == 0
        chain = held.gives("regtest", "--port", str(free_port()))
        chain.see("in another terminal")
        held.pays(21, chain)

        steps = [lambda: takes_todays_page(held, host), lambda: held.devices.upgrade("home")]
        for step in steps if first == "phone" else reversed(steps):
            step()
        held.pays(22, chain)  # not before, since today's release refuses to work with release 2

        host.is_off = True  # the update must have stored every file
        held.phone.go(host.url)
        held.opens()
        held.pays(24, chain)
        assert [fault for fault in held.phone.faults()[0] if "WebSocket connection" not in fault] == []


def takes_todays_page(held, host):
    phone = held.phone
    old = phone.run(RUNNING)
    new, _ = publish_page(page_folder(), host.folder)
    phone.go(host.url)
    held.opens_old_app()
    phone.reads("A new release of this app")
    assert new in "".join(phone.text.split())

    phone.go(host.url)  # today's service worker now serves release 2's files
    held.opens_old_app()
    assert phone.run(RUNNING) == old != new
    phone.press("Take it")
    held.opens()
    assert phone.run(RUNNING) == new
    phone.reads("49.999")  # the balance, from either release's first device
