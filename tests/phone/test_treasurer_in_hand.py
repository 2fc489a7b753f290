"""A treasurer's phone holds no share: the built page joins a company, and approves and rejects payments."""

from contextlib import closing

import pytest
from e2e.joined import OWN, Devices, root_of, type_codes
from e2e.tour import free_port
from handset.holding import agree_to_rules, confirm_codes, create_key, shown_codes, skip_paper
from worlds.proof_texts import PLAIN, part
from worlds.spends import STRANGER, payment
from worlds.suppliers import ACME, address
from worlds.waiting import eventually

from assent.cli.common.known_wallet import known_wallet
from assent.node import Node

pytestmark = pytest.mark.patient


def joined(devices, phone):
    phone.sees("home invites this phone")
    phone.type("Name of this phone", "anna")
    phone.tick("I am a treasurer")
    create_key(phone)
    skip_paper(phone)
    devices.join("office")
    devices.join("ben")
    agree_to_rules(phone)
    words = {name: at.see(OWN)[1] for name, at in devices.typed.items()}
    words["anna"] = shown_codes(phone)[1]
    for at in devices.typed.values():
        type_codes(at, words)
    confirm_codes(phone, words)
    devices.addresses()
    phone.reads("holds no key share")


def reads_the_rules(devices, phone, looked):
    phone.press("Settings")
    phone.press("Rules")
    phone.reads("Payees in the rules")
    for name in ("home", "office"):
        digest = Node(root_of(devices, name)).policies()[0].digest
        assert name + digest[:16] in "".join(phone.text.split())
    looked(phone, "treasurer-rules")
    for view in ("settings", "home"):
        phone.press("Back")
        phone.at(view)


def consents_to_a_file(devices, phone, folder):
    """The phone's own Python reads a payee file as spreadsheets write it."""
    node, file, profile = Node(root_of(devices, "office")), folder / "staff.csv", folder / "policy.yaml"
    file.write_text(f"name;address\nZoë;{address(5)}", encoding="utf-8-sig")
    (folder / "other.csv").write_text(address(6), encoding="utf-8")
    profile.write_text(node.policies()[0].text.replace("    - own\n", "    - own\n    - file:staff.csv\n", 1))
    devices.begin("office", "policy", "set", str(profile)).answer("Passphrase: ", "the passphrase of office")
    phone.press("office wants looser rules")
    for chosen, answer in ((folder / "other.csv", "not the proposed file"), (file, "matches the proposal")):
        phone.choose("Payee file", chosen)
        phone.press("Show its addresses")
        phone.reads(answer)
    phone.press("Approve")
    eventually(lambda: "anna" in node.changes()[0].consents)


def approves_a_proof(devices, phone, wallet):
    proving = devices.begin("home", "prove", wallet.public.address(*part(0, 1)), "--message", PLAIN)
    proving.answer("Passphrase: ", "the passphrase of home")
    request = proving.see(r"request (\w{16})")[1]
    phone.press("home asks to sign a text")
    phone.reads(PLAIN)
    phone.press("Approve")
    phone.sees("You approved the text")
    for name in ("ben", "home", "office"):
        approving = devices.begin(name, "approve", request, "--yes", "--message", PLAIN)
        approving.answer("Passphrase: ", f"the passphrase of {name}")
    phone.sees("The text is signed")
    phone.press("Done")


def test_a_treasurer_approves_refuses_and_freezes(browser, host, tmp_path, looked):
    with closing(Devices(tmp_path, names=("home", "office"), treasurers=("anna", "ben"))) as devices:
        home = devices.start(
            "--set-up", "company", "--phone", "--page", host.url, "--door", f"localhost:{free_port()}"
        )
        with closing(browser.phone(home.see(r"\n    (http://\S+)\n")[1])) as phone:
            joined(devices, phone)
            phone.faults()  # the gateway was briefly down after pairing
            looked(phone, "treasurer-home")
            reads_the_rules(devices, phone, looked)
            wallet = known_wallet(root_of(devices, "home").beside("client"), "").wallet

            def asked(label):
                (tmp_path / label).write_bytes(payment(wallet, script=STRANGER, label=label))
                at = devices.begin("home", "sign", str(tmp_path / label), "--tx", "--note", "March")
                at.answer("Passphrase: ", "the passphrase of home")
                request, words = at.see(r"request (\w+)\n  match words: ([a-z ]+)\n").groups()
                phone.press("home asks to send")
                phone.reads(words)
                return at, request

            at, request = asked("first")
            looked(phone, "treasurer-asked")
            phone.press("Approve")
            phone.sees("You approved it")
            looked(phone, "treasurer-approved")
            devices.begin("ben", "approve", request, "--yes").answer("Passphrase: ", "the passphrase of ben")
            assert at.end() == 0, at.screen
            phone.sees("Signed, not sent yet")
            phone.press("Done")
            proposing = devices.begin("ben", "policy", "allow", ACME, "--name", "Acme", "--yes")
            proposing.answer("Passphrase: ", "the passphrase of ben")
            phone.press("ben proposes a payee")
            phone.reads("anna must consent")
            phone.press("Approve")
            phone.reads("No consent is missing now")
            looked(phone, "treasurer-payee")
            phone.press("Done")
            approves_a_proof(devices, phone, wallet)
            consents_to_a_file(devices, phone, tmp_path)
            at, _ = asked("second")
            phone.press("Something is wrong")
            at.see("refused by .*policy-person-no")
            phone.press("Freeze on all devices")
            phone.press("Yes, freeze")
            phone.sees("The wallet is frozen")
            looked(phone, "treasurer-frozen")
            phone.press("Done")
            phone.reads("is frozen")
