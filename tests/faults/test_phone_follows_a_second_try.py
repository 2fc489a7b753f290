"""A key generation times out, and the computers try again: the phone must take part in the second try."""

from e2e.joined import OWN, QUICK, Devices, type_codes
from e2e.test_joining_failed_key import GOES, typed
from e2e.tour import free_port
from worlds.phone_owner import PhoneOwner
from worlds.waiting import PATIENCE_S

HURRIES = "import assent._device.joining.finish as it; it.PROPOSAL_LIFE_S = 8"


def test_phone_follows_the_second_try(tmp_path):
    devices, owner = Devices(tmp_path, names=("home", "offline", "phone")), PhoneOwner()
    phone = owner.phone
    try:
        home = typed(
            devices, "home", HURRIES, "start", "--listen", f"127.0.0.1:{devices.port}", "--devices", "3",
            "--phone", "--page", f"http://127.0.0.1:{free_port()}/", "--door", f"127.0.0.1:{free_port()}",
        )  # fmt: skip
        home.answer("called.*: ", "home")
        home.answer("agree to a payment.*: ", "")
        home.answer("Rescue address.*: ", "")
        devices.people["home"].sets_up(home)
        devices.invitation = home.see(r"assent join (\S+)")[1]
        link = home.see(r"\n    (http://\S+)\n")[1]
        offline = typed(devices, "offline", GOES, "join", devices.invitation)
        offline.answer("called.*: ", "offline")
        devices.people["offline"].sets_up(offline)
        owner.does(lambda: phone.look(link))
        owner.does(lambda: phone.create(owner.secret, b"passkey", "phone", "node"))
        plan = owner.does(lambda: phone.sit(link, owner.secret))
        own = {"home": home.see(OWN)[1], "offline": offline.see(OWN)[1], "phone": " ".join(plan["own"])}
        for at in (home, offline):
            type_codes(at, own)
        on_phone = owner.begin(lambda: phone.agree(own, owner.secret))
        assert offline.end() == 9
        home.see("keygen-expired")
        assert home.end() == 4
        again = {}
        for name, command in {"home": "start", "offline": "join"}.items():
            again[name] = devices.begin(name, command, *QUICK)
            again[name].answer("Passphrase: ", f"the passphrase of {name}")
        address = again["home"].see(r"\n(bcrt1\w+)\n", 75)[1]
        assert on_phone.result(PATIENCE_S)["address"] == address
        # The abandoned first attempt must not keep the share unlocked.
        owner.until(lambda: not phone._running._vault.is_open)
    finally:
        owner.closes()
        devices.close()
