"""The screens in the tutorial are what three real devices show."""

from __future__ import annotations

import re
import shlex

from e2e.joined import Devices
from e2e.tour import REPOSITORY
from pages.typed_commands import typed
from worlds.ports import free_port

# What differs between runs: the invitation, ids, random words and the devices' order.
VARYING = re.compile(
    r"(?<=assent join )\S+|\b[0-9a-f]{16,}\b|^[a-z ]+?(?=(only )?on (every screen|this one))"
    r"|(?<=shown on )\S+|(?<=approved by ).*|(?<=still needed by )[^:]*:\d\d",
    re.MULTILINE,
)


def fixed_lines(text: str) -> set[str]:
    """Return the lines of a screen without colours and without the parts that vary."""
    return {line.strip() for line in VARYING.sub("", re.sub(r"\x1b\[[0-9;]*m", "", text)).splitlines()}


def test_the_pages_show_the_real_screens(three_devices: Devices) -> None:
    tutorial = (REPOSITORY / "docs/start/tutorial.md").read_text(encoding="utf-8")
    small, large, tiny = (shlex.split(line) for line in typed(tutorial) if re.fullmatch(r"pay .* BTC", line))

    three_devices.all_the_way()
    pairing = three_devices.typed["home"]
    assert three_devices.run("offline", "stop").returncode == 0
    three_devices.begin("home", "regtest", "--port", str(free_port())).see("In another terminal")
    paid = three_devices.people["home"].gives(*small)
    paid.answer("Passphrase: ", "the passphrase of home")
    assert paid.end() == 0, paid.screen
    waiting = three_devices.people["home"].gives(*large)
    try:
        waiting.answer("Passphrase: ", "the passphrase of home")
        waiting.see(r"(?s)(?=.*` on home)(?=.*` on phone)(?=.*still needed by .* are asked to approve)")
        screen = waiting.screen
        for name in ("home", "phone"):
            asked = three_devices.people[name].gives(
                "approve", re.findall(r"assent approve (\w+)", screen)[0]
            )
            asked.answer("Approve.*: ", "yes")
            asked.answer("Passphrase: ", f"the passphrase of {name}")
            assert asked.end() == 0, asked.screen
            assert "tier `pocket-money` does not match" in asked.screen
        assert waiting.end() == 0, waiting.screen
    finally:
        waiting.kill()
    unasked = three_devices.people["home"].gives(*tiny)
    unasked.answer("Passphrase: ", "the passphrase of home")
    assert unasked.end() == 0, unasked.screen
    assert "assent approve" not in unasked.screen

    screens = re.sub(r"(?<=\(or no\):).*", "", pairing.screen) + paid.screen + waiting.screen
    shown = re.findall(
        r"^```(?:text|console)\n(?:\$ [^\n]*\n)?(.*?)^```$", tutorial, re.MULTILINE | re.DOTALL
    )
    assert len(shown) == 4
    assert fixed_lines("".join(shown)) - fixed_lines(screens) == {"..."}, waiting.screen
