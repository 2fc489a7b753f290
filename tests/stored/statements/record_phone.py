"""Records `phone-15.tar.gz`, in a checkout of release 15 (README.md)."""

import shutil
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from e2e.joined import FRIEND, Devices
from e2e.terminals import Person
from e2e.test_phone import _joined
from recording import pack
from worlds.phone_owner import PhoneOwner
from worlds.ports import free_port

PORT, GATEWAY = 29_855, "127.0.0.1:29856"


def types(devices, *words):
    """Run a command that needs the passphrase on the first device."""
    terminal = devices.people["home"].gives(*words)
    terminal.answer("Passphrase.*: ", "the passphrase of home")
    return terminal


def use(devices, owner):
    """Pair, make one payment, leave a second one waiting, and let the phone store the first device's replies."""
    home = devices.start("--phone", "--page", "http://127.0.0.1:8080/", "--door", GATEWAY)
    link = home.see(r"\n    (http://\S+)\n")[1]
    offline = devices.join("offline")
    address = _joined(owner, link, home, offline)["address"]
    assert home.end() == offline.end() == 0
    devices.run("offline", "stop")
    chain_port = free_port()
    chain = devices.begin("home", "regtest", "--port", str(chain_port))
    chain.see("(?i)in another terminal")
    paying = types(devices, "pay", FRIEND, "21000sat", "--fee", "2sat/vB", "--note", "bread", "--yes")
    [asked] = owner.until(lambda: owner.asks({"do": "pending"})["pending"])
    owner.asks({"do": "answer", "id": asked["id"], "yes": True}, proven=True)
    assert paying.end() == 0, paying.screen
    words = ("pay", FRIEND, "22000sat", "--fee", "2sat/vB", "--key", "rent", "--yes", "--wait", "1s")
    waiting = types(devices, *words)
    assert waiting.end() == 5, waiting.screen
    owner.until(lambda: owner.asks({"do": "pending"})["pending"])
    paying = owner.phone.paying
    owner.does(lambda: paying.new_address("savings"))
    owner.does(lambda: paying.price(fresh=True))
    owner.does(lambda: paying.node_alarms(fresh=True))
    owner.does(lambda: paying.holdings("savings", fresh=True))
    holdings = owner.does(lambda: paying.holdings("savings", fresh=False))
    chain.type("\x03", end="")  # a chain that is killed loses its last blocks
    chain.end()
    return {"first_address": address, "chain_port": chain_port, "waiting": words, "holdings": holdings}


def main():
    Person.is_warm = True
    with TemporaryDirectory(dir="/tmp") as scratch:
        root, owner = Path(scratch) / "phone-15", PhoneOwner()
        root.mkdir(mode=0o700)
        with closing(Devices(root, names=("home", "offline", "phone"), port=PORT)) as devices:
            facts = use(devices, owner)
            storage = owner.closes()
        facts["phone"] = {
            "records": [[each.kind, each.wallet_id.hex(), each.body.hex()] for each in storage.records],
            "things": {name: value.hex() for name, value in storage.things.items()},
            "secret": owner.secret.hex(),
        }
        shutil.rmtree(root / "phone")
        for name in ("home", "offline"):
            (root / f"{name}.passphrase").write_text(f"the passphrase of {name}\n")
        pack(root, facts | {"endpoint": f"tcp://127.0.0.1:{PORT}", "gateway": GATEWAY})


if __name__ == "__main__":
    main()
