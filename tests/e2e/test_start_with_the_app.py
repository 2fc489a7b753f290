"""`assent start` and `assent rescue` with the Android app, at a terminal, and the phone's code over pinned TLS."""

import json
from contextlib import closing

from e2e.joined import FRIEND, QUICK, Devices, root_of
from e2e.test_phone import _joined
from worlds.phone_owner import PhoneOwner
from worlds.ports import free_port

from assent.demo.regtest import RegtestChain
from taproot import Network, address_to_script

CODE = r"\n    (assent:#j=\S+)\n"


def test_the_dialogue_asks_only_for_the_address_and_a_resumed_start_keeps_it(tmp_path):
    devices, address = Devices(tmp_path, names=("home", "phone")), f"127.0.0.1:{free_port()}"
    options = ("--listen", f"127.0.0.1:{devices.port}", "--devices", "2", "--threshold", "2", *QUICK)
    try:
        home = devices.begin("home", "start", "--phone", "--network", "signet", *options)
        home.answer(r"Your choice \[a\]: ", "")
        home.answer("address for the app.*: ", "https://localhost/")
        home.answer("(?s)not a valid address.*address for the app[^\n]*: ", address)
        home.see("ok +app-pin")
        home.answer("called.*: ", "home")
        devices.people["home"].sets_up(home)
        code = home.see(CODE)[1]
        assert f".{address}/" in code and "http" not in home.screen.replace("https://localhost/", "")
        shown = json.loads(devices.run("home", "phone", "link", "--json").stdout)
        assert shown == {"link": code, "joins": True, "code": code}
        assert devices.run("home", "phone", "test").returncode == 0
        home.kill()

        home = devices.begin("home", "start", "--app", "--network", "signet")
        home.answer("Passphrase: ", "the passphrase of home")
        assert home.see(CODE)[1] == code
    finally:
        devices.close()


def test_a_start_that_began_without_a_pin_resumes_with_the_app(tmp_path):
    with closing(Devices(tmp_path, names=("home", "phone"))) as devices:
        devices.start("--rescue-to", FRIEND).kill()
        (root_of(devices, "home").beside("coordinator").path / "gateway.pin").unlink()
        home = devices.begin("home", "start", "--app", "--door", f"127.0.0.1:{free_port()}")
        home.answer("Passphrase: ", "the passphrase of home")
        home.see(CODE)


def test_the_app_joins_and_signs_a_rescue_without_the_first_device(tmp_path):
    devices, owner = Devices(tmp_path, names=("home", "offline", "phone")), PhoneOwner()
    try:
        home = devices.start("--app", "--door", f"127.0.0.1:{free_port()}", "--rescue-to", FRIEND)
        code, spare = home.see(CODE)[1], devices.join("offline")
        address = _joined(owner, code, home, spare)["address"]
        assert home.end() == spare.end() == 0
        devices.run("home", "stop")
        devices.run("offline", "stop")
        with RegtestChain(tmp_path / "chain") as chain:
            txid, vout, sats = chain.fund(address_to_script(address, Network.REGTEST))
            coin = f"{txid[::-1].hex()}:{vout},{address},{sats}sat"
            chain.mine([_rescued(devices, owner, coin)])
    finally:
        owner.closes()
        devices.close()


def _rescued(devices: Devices, owner: PhoneOwner, coin: str) -> bytes:
    listen = f"tcp://127.0.0.1:{free_port()}"
    node = devices.begin("offline", "node", "run", "--rescue", f"offline={listen}")
    node.answer("Passphrase: ", "the passphrase of offline")
    owner.until(lambda: devices.run("offline", "pending").returncode == 0)
    rescue = (
        "rescue",
        "--fee-rate",
        "2sat/vB",
        "--coin",
        coin,
        "--app",
        f"127.0.0.1:{free_port()}",
    )
    for wrong in ((*rescue, "--listen", listen, "--page", "https://wallet.example/"), ("rescue", "--app")):
        refused = json.loads(devices.run("offline", *wrong, "--json").stdout)
        assert refused["error"]["code"] == "conflicting-options"

    at = devices.typed["rescue"] = devices.people["offline"].gives(
        *rescue, "--listen", listen, "--door", f"localhost:{free_port()}"
    )
    at.answer("Passphrase: ", "the passphrase of offline")
    at.see(r"\n  d=localhost:")
    link = at.see(r"\n  (assent:#d=\S+)\n")[1]
    owner.does(lambda: owner.phone.move(link, owner.secret))
    [asked] = owner.until(lambda: owner.asks({"do": "pending"})["pending"])
    number = at.see(r"number[^\n]*?(\d{2,})")[1]
    owner.asks({"do": "answer", "id": asked["id"], "yes": True, "number": number}, proven=True)
    owner.until(lambda: json.loads(devices.run("offline", "pending", "--json").stdout)["pending"])
    approving = devices.people["offline"].gives("approve", asked["id"][:16], "--number", number, "--yes")
    approving.answer("Passphrase: ", "the passphrase of offline")
    assert approving.end() == 0, approving.screen
    transaction = bytes.fromhex(at.see(r"\n(0[12]0000000001[0-9a-f]+)\n")[1])
    assert at.end() == 0, at.screen
    assert "approve it in the app on phone" in at.screen
    return transaction


def test_the_port_for_computers_is_refused_for_the_app_before_a_seed_is_made(tmp_path):
    devices = Devices(tmp_path, names=("home",))
    address = f"127.0.0.1:{devices.port}"
    counts = ("--devices", "2", "--threshold", "2")
    at = devices.begin("home", "start", "--app", "--door", address, "--listen", address, *counts)
    at.answer("called.*: ", "home")
    assert at.end() == 3 and "cannot share port" in at.screen and "assphrase" not in at.screen, at.screen
