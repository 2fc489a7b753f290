"""The built app in Chromium reads a proof with its own Python, and signs it with its share."""

import json
from contextlib import closing

import pytest
from handset.holding import STARTS_S, Held
from worlds.proof_texts import IMITATION

from taproot.messages.message_proofs import verify_message

pytestmark = pytest.mark.patient


def test_the_phone_signs_a_text_that_its_owner_has_approved(browser, host, tmp_path):
    with closing(Held(tmp_path, browser, host.url)) as held:
        address, phone, file = held.join(), held.phone, tmp_path / "proof.json"
        held.devices.run("offline", "stop")
        proving = held.gives("prove", address, "--message", IMITATION, "--out", str(file))
        request = proving.see(r"request (\w{16})")[1]
        phone.press("home asks to sign a text")
        phone.at("approval")
        assert phone.run("document.querySelector('blockquote').textContent") == IMITATION
        assert address in "".join(phone.text.split())
        assert held.gives("approve", request, "--yes", "--message", IMITATION).end() == 0
        assert not file.exists()
        phone.press("Approve")
        phone.sees("The text is signed", STARTS_S)
        assert proving.end() == 0, proving.screen
        assert verify_message(address, IMITATION, json.loads(file.read_text())["signature"])
