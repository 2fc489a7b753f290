"""Pairs three computers, a spare and a phone in the folder ROOT. It runs on the last release, with its test helpers.

    python pair.py ROOT

It writes the phone's storage to `phone.json`, and stops every device.
"""

import json
import sys
from contextlib import closing
from pathlib import Path

from e2e.joined import ASKED, COMMON, OWN, Devices
from e2e.terminals import Person
from worlds.phone_owner import PhoneOwner
from worlds.ports import free_port

COMPUTERS = ("home", "office", "cloud", "offline")


def pair(devices, owner):
    home = devices.start("--phone", "--page", "http://127.0.0.1:8080/", "--door", f"127.0.0.1:{free_port()}")
    link, phone = home.see(r"\n    (http://\S+)\n")[1], owner.phone
    terminals = dict(zip(COMPUTERS, [home, *devices.join_in_order(*COMPUTERS[1:])], strict=True))
    owner.does(lambda: phone.look(link))
    owner.does(lambda: phone.create(owner.secret, b"passkey", "phone", "node"))
    plan = owner.does(lambda: phone.sit(link, owner.secret), 300)
    assert {terminal.see(COMMON)[1] for terminal in terminals.values()} == {" ".join(plan["common"])}
    codes = {name: terminal.see(OWN)[1] for name, terminal in terminals.items()}
    codes["phone"] = " ".join(plan["own"])
    for terminal in terminals.values():
        terminal.type(codes[terminal.see(ASKED)[1]])
    owner.does(lambda: phone.agree({name: codes[name] for name in plan["asked"]}, owner.secret), 300)
    for terminal in terminals.values():
        assert terminal.end() == 0, terminal.screen


def main(root):
    Person.is_warm = True
    owner = PhoneOwner()
    with closing(Devices(root, names=(*COMPUTERS, "phone"))) as devices:
        pair(devices, owner)
        storage = owner.closes()
    for name in COMPUTERS:
        file = root / f"{name}.passphrase"
        file.touch(0o600)
        file.write_text(f"the passphrase of {name}\n")
    stored = {
        "records": [[each.kind, each.wallet_id.hex(), each.body.hex()] for each in storage.records],
        "things": {name: value.hex() for name, value in storage.things.items()},
        "secret": owner.secret.hex(),
    }
    (root / "phone.json").write_text(json.dumps(stored))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
