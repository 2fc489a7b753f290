"""On three real devices, the advice about an unsigned payment and about the client's device can be followed."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from e2e.joined import FRIEND, Devices
from e2e.terminals import Terminal
from worlds.ports import free_port
from worlds.waiting import eventually


@pytest.fixture
def three_devices(tmp_path: Path) -> Iterator[Devices]:
    """Three owners whose commands start warm."""
    with closing(Devices(tmp_path)) as devices:
        yield devices


def test_refusing_an_interrupted_payment_frees_its_coins(three_devices: Devices) -> None:
    def pay(amount: str) -> Terminal:
        terminal = three_devices.people["home"].gives("pay", FRIEND, amount, "BTC")
        terminal.answer("Passphrase: ", "the passphrase of home")
        return terminal

    three_devices.all_the_way()
    three_devices.begin("home", "regtest", "--port", str(free_port())).see("ADDRESS 0.001 BTC")
    assert three_devices.run("phone", "consolidate").stderr.endswith(
        "run this command on home (or on a standby that has taken over)\n"
    )

    waiting = pay("0.005")
    request_id = waiting.see(r"(?s)assent approve (\w+)`.*the owners of .* must approve")[1]
    waiting.type("\x03", end="")
    waiting.see("the wallet service goes on with payment")
    assert waiting.end() == 130

    blocked = three_devices.people["home"].gives("pay", FRIEND, "0.001", "BTC")
    blocked.see(r"is reserved by payment \w+ \(0.005 BTC")
    assert blocked.end() == 9

    for name in ("home", "phone"):
        assert three_devices.run(name, "refuse", request_id).returncode == 0
    eventually(
        lambda: "failed" in three_devices.run("home", "payments", "--json").stdout,
        "the wallet service did not notice the refusals",
        pause_s=0.5,
    )
    paid = pay("0.001")
    assert paid.end() == 0, paid.screen
