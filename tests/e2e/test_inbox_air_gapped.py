"""An air-gapped signer answers between bundles, and its answer leaves with the next one."""

from __future__ import annotations

import json
import re
from contextlib import chdir, closing

from e2e.joined import FRIEND, Devices
from e2e.offline_device import Safe, joins
from worlds.advice import WORKS, advised

from cluster.io.settings.payees import with_payee


def typed(devices: Devices, name: str, *words: str, answers: tuple[str, ...] = (), exits: int = 0) -> str:
    at = devices.begin(name, *words)
    at.answer("Passphrase: ", f"the passphrase of {name}")
    for answer in answers:
        at.answer(r"\[later\]: ", answer)
    assert at.end() == exits, at.screen
    assert name != "offline" or advised(at.screen) <= WORKS["signer"], at.screen
    return at.screen


def changes(devices: Devices) -> list[dict[str, object]]:
    return json.loads(devices.run("home", "policy", "changes", "--json").stdout)["changes"]


def test_a_postponed_consent_is_given_or_refused_in_the_inbox(tmp_path):
    with closing(Devices(tmp_path)) as devices, chdir(tmp_path):
        safe, file = Safe(devices), tmp_path / "home.yaml"
        joins(safe)
        assert "nothing waits for you" in typed(devices, "offline", "pending")
        text = json.loads(devices.run("home", "policy", "show", "--json").stdout)["text"]
        file.write_text(text := re.sub(r"(?m)^change: \{", "change: {nodes: [offline], ", text))
        typed(devices, "home", "policy", "set", str(file))
        file.write_text(with_payee(text, "friends", FRIEND, "bob"))
        typed(devices, "home", "policy", "set", str(file), exits=5)
        short = str(changes(devices)[0]["id"])[:16]

        def round_trip(*answers: str) -> str:
            safe.export()
            screen = typed(
                devices, "offline", "offline", "sign", safe.there, "--out", safe.back, answers=answers
            )
            if "nothing to carry back" not in screen:
                safe.hand_in()
            return screen

        shown = f'{FRIEND}  (the proposer calls it "bob")'
        screen = round_trip("later")
        assert shown in screen and re.search(r"takes effect on 20\d\d-.* at the earliest", screen)
        screen = typed(devices, "offline", "pending")
        assert shown in screen and f"`assent approve {short}`" in screen
        typed(devices, "offline", "approve", "0" * 8, exits=2)
        typed(devices, "offline", "approve", short, answers=("later",), exits=4)
        assert shown in typed(devices, "offline", "approve", short, answers=("yes",))
        round_trip()
        assert changes(devices)[0]["consents"] == ["home", "offline"]
        typed(devices, "offline", "refuse", short)
        round_trip()
        assert changes(devices) == []
        removal = re.findall(
            r"proposed (\w{16})", typed(devices, "home", "member", "remove", "phone-client", "--yes")
        )[0]
        round_trip("later")
        assert f"`assent approve {removal}`" in typed(devices, "offline", "pending")
        assert f"approved {removal}" in typed(devices, "offline", "approve", removal, answers=("yes",))
        round_trip()
        assert json.loads(devices.run("home", "member", "list", "--json").stdout)["epoch"] == 2
        assert "`assent pending`" in devices.run("offline", "status").stderr
