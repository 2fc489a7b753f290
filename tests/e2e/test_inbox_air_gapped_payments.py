"""An air-gapped signer lists, signs and refuses a postponed payment, and says what a waiting change needs."""

from __future__ import annotations

import json
import re
from contextlib import chdir, closing
from pathlib import Path

import pytest
from e2e.joined import FRIEND, Devices, root_of
from e2e.offline_device import Safe, joins
from e2e.test_air_gapped_signer import at_home, newest_payment
from e2e.test_inbox_air_gapped import typed
from e2e.tour import free_port

pytestmark = pytest.mark.ordered

DATE = r"\d{4}-\d\d-\d\d \d\d:\d\d"
NEW_BUNDLE = "for that later approval, export a new bundle"


@pytest.fixture(scope="module")
def safe(tmp_path_factory):
    with closing(Devices(tmp_path_factory.mktemp("inbox"))) as devices, chdir(devices.root):
        safe = Safe(devices)
        joins(safe)
        devices.typed["chain"] = devices.people["home"].gives("regtest", "--port", str(free_port()))
        devices.typed["chain"].see("In another terminal")
        yield safe


def exported(safe: Safe, amount: str) -> str:
    at_home(safe, "pay", FRIEND, amount, "--fee", "2sat/vB", "--offline", "--wait", "0s", exit_code=5)
    request = newest_payment(safe)["request_id"][:16]
    at_home(safe, "approve", request, "--yes")
    safe.export(request)
    return request


def round_trip(safe: Safe, *more: str, answers: tuple[str, ...] = ()) -> str:
    safe.export()
    words = ("offline", "sign", safe.there, "--out", safe.back, *more)
    screen = typed(safe.devices, "offline", *words, answers=answers)
    safe.hand_in()
    return screen


def test_a_payment_is_signed_from_the_inbox_after_a_power_cut(safe):
    devices, request = safe.devices, exported(safe, "0.5btc")
    unknown = typed(devices, "offline", "approve", request, exits=2)
    at = safe.reads("sign")
    at.see("The amount: ")
    at.kill()
    Path(safe.there).unlink()
    screen = typed(devices, "offline", "pending")
    assert FRIEND in screen and re.search(f"`assent approve {request}` .* by {DATE}", screen), screen
    assert "`assent offline sign`" in unknown
    at = devices.begin("offline", "approve", request, "--yes")  # which skips no check here
    at.answer("Passphrase: ", "the passphrase of offline")
    at.answer("The amount: ", "0.5 BTC")
    at.answer("characters of the address: ", FRIEND[-6:])
    assert at.end() == 0, at.screen
    imported = at_home(safe, "offline", "import", f"from-offline-{request[:8]}.bundle")
    assert "waiting for a miner" not in imported
    devices.typed["chain"].see(r"block \d+: " + re.findall(r"(\w{64}) is (?:un)?confirmed", imported)[0])
    assert "nothing waits for you" in typed(devices, "offline", "pending")
    assert "has signed" in typed(devices, "offline", "refuse", request, exits=3)


def test_a_refusal_in_the_inbox_reaches_the_online_nodes(safe):
    devices, request = safe.devices, exported(safe, "0.4btc")
    ended = root_of(devices, "offline").path / f"request-{'0' * 64}.bundle"
    ended.touch()
    at = safe.reads("sign")
    at.answer("The amount: ", "later")
    assert not ended.exists()
    assert at.see("assent pending|does not match")[0] == "assent pending" and at.end() == 4
    screen = typed(devices, "offline", "refuse", request)
    assert "can still sign this payment" in screen and "because you rejected it" in screen
    assert f"copy {devices.root}/from-offline-{request[:8]}.bundle to the drive" in screen
    done = devices.run("home", "offline", "import", f"from-offline-{request[:8]}.bundle")
    assert done.returncode == 4 and "offline did not sign, because its owner refused" in done.stderr
    assert "nothing waits for you" in typed(devices, "offline", "pending")
    at_home(safe, "cancel")


def test_a_payment_whose_bundle_is_damaged_or_was_not_kept_can_still_be_refused(safe):
    devices, request = safe.devices, exported(safe, "0.3btc")
    at = safe.reads("sign")
    at.see("The amount: ")
    at.kill()
    [kept] = root_of(devices, "offline").path.glob(f"request-{request}*.bundle")
    kept.unlink()
    assert "`assent offline sign` with its bundle" in typed(devices, "offline", "pending")
    assert f"offline export {request}" in typed(devices, "offline", "approve", request, exits=3)
    kept.touch(0o600)
    kept.write_bytes(Path(safe.there).read_bytes()[:-1])
    assert "damaged" in typed(devices, "offline", "approve", request, exits=2)
    assert f"offline export {request}" in typed(devices, "offline", "refuse", request)
    assert "nothing waits for you" in typed(devices, "offline", "pending")


def test_its_own_looser_policy_says_when_to_bring_a_new_bundle(safe):
    text = json.loads(safe.devices.run("offline", "policy", "show", "--json").stdout)["text"]
    Path("looser.yaml").write_text(text.replace("48h", "24h"))
    assert re.search(f"{DATE} UTC at the earliest", round_trip(safe, "--policy", "looser.yaml"))
    assert re.search(f"(?s)waits until {DATE}.*{NEW_BUNDLE}", round_trip(safe))
    screen = typed(safe.devices, "offline", "pending")
    assert NEW_BUNDLE in screen and re.search(f"its cooldown ends on {DATE}", screen), screen
    imported = safe.devices.run("home", "offline", "import", safe.back).stderr
    assert "Open the app now, or start the node, on: phone" in imported
    screen = safe.devices.run("home", "offline", "export", "--out", "early.bundle").stderr
    assert re.search(f"(?s)is NOT over: home has counted .*after {DATE}", screen), screen


def test_a_looser_policy_of_home_comes_with_a_payment_and_is_cancelled_in_the_same_trip(safe):
    devices = safe.devices
    at_home(safe, "policy", "allow", FRIEND, "--here", "--yes", exit_code=5)
    changes = json.loads(devices.run("home", "policy", "changes", "--json").stdout)["changes"]
    [change] = [change["id"][:16] for change in changes if change["own"]]
    at_home(safe, "cancel")
    exported(safe, "0.2btc")
    at = safe.reads("sign")
    at.answer("The amount: ", "no")
    assert at.end() == 4
    for screen in (at.screen, typed(devices, "offline", "pending")):
        assert re.search(f"(?s){FRIEND}.*{DATE}.*`assent refuse {change}[` ]", screen), screen
    assert f"`assent refuse {change} --out {devices.root}`" in at.screen
    (stick := devices.root / "stick").mkdir()
    (stick / "to-offline.bundle").write_bytes(Path(safe.there).read_bytes())
    assert "no answer yet" in devices.run("home", "offline", "import", str(stick)).stderr
    screen = typed(devices, "offline", "refuse", change, "--out", str(stick))
    assert "only once it is imported" in screen and "by itself" not in screen
    assert "home has not confirmed" in typed(devices, "offline", "pending")
    (stick / "a-damaged.bundle").write_bytes(b"cut")
    (stick / "a-refusal.bundle").write_bytes(Path(safe.back).read_bytes())
    done = devices.run("home", "offline", "import", str(stick), "--json")
    assert done.returncode == 4 and "passed on your cancellation" in done.stderr, done.stderr
    refusal, cancellation = (answer["result"] for answer in json.loads(done.stdout)["answers"])
    assert (refusal["error"]["exit_code"], cancellation["state"]) == (4, "taken")
    assert change not in devices.run("home", "pending", "--json").stdout
    safe.export()
    assert "nothing to carry back" in typed(
        devices, "offline", "offline", "sign", safe.there, "--out", safe.back
    )
    assert change not in typed(devices, "offline", "pending")


def test_an_approved_change_of_members_stays_in_the_inbox_until_it_is_signed(safe):
    devices = safe.devices
    proposed = typed(devices, "home", "member", "remove", "phone", "--lost", "--yes", "--threshold", "2")
    [change] = re.findall(r"proposed (\w{16})", proposed)
    assert NEW_BUNDLE in round_trip(safe, answers=("later",))
    approved = typed(devices, "offline", "approve", change, answers=("yes",))
    assert re.search(f"approve it again .* exported after {DATE}", approved)
    screen = typed(devices, "offline", "pending").partition(f"change of members {change}")[2]
    assert re.search(f"(?s)waits until {DATE}.*{NEW_BUNDLE}.*`assent refuse {change}`", screen), screen
    assert ": approve on offline" not in screen
    assert ": approve on offline" not in devices.run("offline", "member", "list").stdout
    typed(devices, "offline", "refuse", change)
    assert change not in typed(devices, "offline", "pending")
