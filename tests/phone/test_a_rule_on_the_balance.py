"""The page on a rule on the balance, followed in the built app in Chromium, with real oracle nodes."""

from contextlib import closing

import pytest
from e2e.joined import FRIEND
from e2e.terminals import Person
from e2e.test_air_gapped_oracles import becomes_oracle, is_stating
from e2e.tour import free_port
from handset.holding import STARTS_S, Held
from pages.balance_rule import with_rule
from worlds.phones import until

pytestmark = pytest.mark.patient

SHORT_COOLDOWN = """\
from assent._device.policies import ready
texts = dict(ready.built_in_policy_texts())
texts["solo"] = texts["solo"].replace("cooldown: 48h", "cooldown: 1s")
ready.built_in_policy_texts = lambda: texts
"""


class Impatient(Person):
    """The owner of a computer whose solo policy has a cooldown of one second."""

    is_warm = False

    @property
    def env(self):
        return super().env | {"PYTHONPATH": str(self.home.parent / "site")}


def join(held):
    (held.root / "site").mkdir()
    (held.root / "site" / "sitecustomize.py").write_text(SHORT_COOLDOWN)
    held.devices.people |= {name: Impatient(held.root, name) for name in ("home", "offline")}
    held.invite()
    held.devices.join("offline")
    held.phone.at("plan", STARTS_S)
    held.phone.run("document.querySelectorAll('input[type=checkbox]').forEach((box) => box.click())")
    held.compare()
    held.phone.at("first-address", STARTS_S)
    held.devices.addresses()
    held.phone.press("Done")
    held.phone.at("home")


@pytest.mark.parametrize("oracles", [("home",), ("home", "offline")], ids=["one", "two"])
def test_the_owner_enters_the_rule_and_sees_why_the_phone_asks(browser, host, tmp_path, looked, oracles):
    with closing(Held(tmp_path, browser, host.url)) as held:
        join(held)
        phone, devices, port = held.phone, held.devices, free_port()
        chain = held.gives("regtest", "--port", str(port))
        chain.see("In another terminal")
        backend = f"{{kind: electrum, url: 'tcp://127.0.0.1:{port}'}}"
        keys = [becomes_oracle(devices, name, backend) for name in oracles]
        until(lambda: all(is_stating(devices, name) for name in oracles))
        if "offline" not in oracles:
            assert devices.run("offline", "stop").returncode == 0
        phone.reads("Connected")
        phone.faults()  # the gateway was away during the restart

        for step in ("Settings", "Limits", "Advanced", "Edit the rules as text"):
            phone.press(step)
        phone.at("change")
        policy = with_rule(phone.run("document.getElementById('text').value"), *keys)
        # A tenth of this wallet is above 1 BTC, where the amount alone would call for the number.
        policy = policy.replace("sent_up_to: 1btc", "sent_up_to: 10btc")
        phone.type("The rules", policy.replace("  need: ", "  use: filters\n  need: "))
        phone.press("Review the change")
        phone.reads("use: statements")
        looked(phone, "balance-filters")
        phone.type("The rules", policy)
        phone.press("Review the change")
        phone.sees("Change this device's rules?")
        looked(phone, "balance-review")
        assert phone.run(
            "[...document.querySelectorAll('.changes')].every((list) => list.scrollWidth <= list.clientWidth)"
        )
        phone.press("Request the change")
        phone.at("policy")
        phone.run("history.go(-3)")
        phone.at("home")
        phone.reads("Review the change, and approve or stop it.", 90)
        phone.press("Your looser rules are waiting")
        phone.at("proposal")
        phone.press("Approve")
        phone.at("home")

        def asks(amount, shown, why):
            at = held.gives("pay", FRIEND, amount, "--fee", "2sat/vB")
            phone.press(f"asks to send {shown}\u202f000")
            phone.at("approval")
            phone.reads(why)
            looked(phone, f"balance-asked-{shown}")
            return at

        at = asks("21_000sat", 21, "This device asks you about every payment.")
        phone.press("Approve")
        chain.see(r"block \d+: " + at.see(r"broadcast: (\w+)\n")[1])
        phone.press("Done")

        at = asks("6btc", 600, "it is a large part of the balance")
        if "offline" not in oracles:
            return
        phone.press("Refuse")
        phone.press("Done")
        assert at.end() == 4

        assert devices.run("offline", "stop").returncode == 0
        asks("22_000sat", 22, "no current word from its oracles")
        phone.press("Approve")
        phone.at("number")
