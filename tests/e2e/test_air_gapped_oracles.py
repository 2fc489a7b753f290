"""The air-gapped signer of the page on a rule on the balance, with real oracle nodes and the real commands."""

import json
import time

import pytest
from e2e.joined import FRIEND, Devices, root_of
from e2e.offline_device import Safe, joins
from e2e.test_air_gapped_signer import at_home, newest_payment
from e2e.tour import free_port
from pages.balance_rule import oracle_config, signer_policy
from worlds.phones import until

from assent._device.airgap.answering import policy_proposal
from cluster.io.settings.files import profile_of_texts
from cluster.process.party import opened
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.subject import request_number
from cluster.signer.judge.profiles import Profiles, Texts


@pytest.fixture
def safe(tmp_path):
    devices = Devices(tmp_path)
    try:
        yield Safe(devices, is_warm=True)
    finally:
        devices.close()


def becomes_oracle(devices, name, backend):
    """Restart a node as an oracle, and return its key."""
    assert devices.run(name, "stop").returncode == 0
    datadir = root_of(devices, name)
    datadir.config_file.write_text(datadir.config_file.read_text() + oracle_config(backend))
    at = devices.typed[f"oracle {name}"] = devices.people[name].gives("run")
    at.answer("Passphrase: ", f"the passphrase of {name}")
    at.see("running on this device")
    printing = devices.people[name].gives("oracle", "key")
    printing.answer("Passphrase: ", f"the passphrase of {name}")
    key = printing.see(r"[0-9a-f]{64}")[0]
    assert printing.end() == 0, printing.screen
    return bytes.fromhex(key)


def is_stating(devices, name):
    status = json.loads(devices.run(name, "status", "--json").stdout)
    return status["heads"]["settled"] and not status["oracle"]["silent"]


def adopts(devices, policy):
    """Activate a policy on the signer without its cooldown of two days."""
    policy_proposal(Texts(policy), "safe.yaml")  # the check of `offline sign --policy`
    with opened(root_of(devices, "offline"), "node") as party:
        profiles, now_ms = Profiles(profile_of_texts, "regtest"), time.time_ns() // 1_000_000
        party.append_records(profiles.entry_of(Texts(policy), NO_WALLET, at_ms=now_ms, policy_ms=now_ms))


def test_it_waits_without_statements_and_asks_for_the_number_above_a_tenth(safe):
    devices, port = safe.devices, free_port()
    joins(safe)
    chain = devices.typed["chain"] = devices.people["home"].gives("regtest", "--port", str(port))
    chain.see("In another terminal")
    backend = f"{{kind: electrum, url: 'tcp://127.0.0.1:{port}'}}"
    keys = [becomes_oracle(devices, name, backend) for name in ("phone", "home")]
    adopts(devices, signer_policy(*reversed(keys)))
    until(lambda: is_stating(devices, "home") and is_stating(devices, "phone"))
    at_home(safe, "pay", FRIEND, "6btc", "--fee", "2sat/vB", "--offline", "--wait", "0s", exit_code=5)
    request = newest_payment(safe)["request_id"]
    at_home(safe, "approve", request, "--yes", "--number", request_number(bytes.fromhex(request)))

    # The coordinator restarted with home, and knows the other oracle only from its next offer.
    until(lambda: "phone" in safe.export(request, "--to", "offline")["statements"]["carried"])
    assert devices.run("phone", "stop").returncode == 0
    stated = safe.export(request, "--to", "offline")["statements"]
    assert stated == {"carried": ["home"], "missing": ["phone"], "agreeing": 1}
    at = safe.reads("sign")
    at.see("The balance and the coins are unknown here: .* office")
    at.see("policy-chain-quorum")
    assert at.end() == 4, at.screen
    assert devices.run("home", "offline", "import", safe.back).returncode == 4

    again = devices.begin("phone", "run")
    again.answer("Passphrase: ", "the passphrase of phone")
    again.see("running on this device")
    exports = []

    def has_both_statements():
        exports.append(safe.export(request, "--to", "offline"))
        with open(safe.there, "rb") as bundle:
            data = bundle.read()
        return all(key in data for key in keys)

    until(has_both_statements)
    at = safe.reads("sign")
    at.see("The oracles home, office say, as of block")
    at.see("confirmed and unspent: 1 of 1")
    at.answer("The amount: ", "6 BTC")
    at.answer("characters of the address: ", FRIEND[-6:])
    at.answer("The number that the export showed: ", exports[-1]["number"])
    assert at.end() == 0, at.screen
    chain.see(safe.hand_in("phone")["txid"])
