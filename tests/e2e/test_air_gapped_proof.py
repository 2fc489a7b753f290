"""A proof goes to the air-gapped signer and back, with real commands."""

from __future__ import annotations

import json
import re
from contextlib import chdir, closing

from e2e.joined import Devices
from e2e.offline_device import Safe, joins
from e2e.test_air_gapped_signer import at_home
from e2e.test_inbox_air_gapped import typed

from taproot.messages.message_proofs import verify_message

TEXT = "I control this address. \n\nLimit: 5_000_000sat"
ROWS = "     1 | “I control this address. ”\n     2 | “”\n     3 | “Limit: 5_000_000sat”\n"


def test_a_proof_is_postponed_and_then_signed_in_the_inbox_of_the_air_gapped_signer(tmp_path):
    with closing(Devices(tmp_path)) as devices, chdir(devices.root):
        safe = Safe(devices)
        address = joins(safe)
        proving = ("prove", address, "--message", TEXT, "--out", "proof.json")
        request = re.findall(r"request (\w{16})", at_home(safe, *proving, "--timeout", "2s", exit_code=5))[0]
        assert ROWS in at_home(safe, "approve", request, "--yes", "--message", TEXT)
        safe.export(request)
        at = safe.reads("sign")
        at.answer("Type yes: ", "later")
        assert at.end() == 4 and ROWS in at.screen and address in at.screen
        assert ROWS in typed(devices, "offline", "pending")
        at = devices.begin("offline", "approve", request, "--yes")  # which skips no check here
        at.answer("Passphrase: ", "the passphrase of offline")
        at.answer("Type yes: ", "yes")
        at.answer("characters of the address: ", address[-6:])
        assert at.end() == 0, at.screen
        imported = devices.run("home", "offline", "import", f"from-offline-{request[:8]}.bundle", "--json")
        assert json.loads(imported.stdout).keys() == {"state", "request_id"}, imported.stderr
        at_home(safe, *proving)
        assert verify_message(address, TEXT, json.loads((tmp_path / "proof.json").read_text())["signature"])
        assert "has signed that text" in typed(devices, "offline", "refuse", request, exits=3)
        carries_another(safe, address)


def carries_another(safe, address):
    drive, proving = safe.devices.root / "drive", ("prove", address, "--message", "another")
    drive.mkdir()
    waited = at_home(safe, *proving, "--timeout", "2s", exit_code=5)
    request = re.findall(r"request (\w{16})", waited)[0]
    assert f"signer offline sign, run `assent offline export {request} --out FOLDER`" in waited
    carrying = safe.devices.begin("home", "offline", "carry", request, "--out", str(drive))
    carrying.answer("Type yes: ", "yes")
    carrying.answer("Passphrase: ", "the passphrase of home")
    carrying.see("Waiting for the answer")
    at = safe.gives("sign", str(drive))
    at.answer("Type yes: ", "yes")
    at.answer("characters of the address: ", address[-6:])
    assert (at.end(), carrying.end()) == (0, 0), carrying.screen
    assert "“another”" in carrying.screen and "payment" not in carrying.screen + at.screen
    assert "smp" in at_home(safe, *proving)
