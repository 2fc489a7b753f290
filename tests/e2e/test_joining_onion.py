"""Two devices pair through an onion service, create a wallet and stay connected."""

from __future__ import annotations

from pathlib import Path

from e2e.joined import Devices, root_of
from worlds.socks import proxy

from cluster.process.settings.config import read_config

NAME = f"{'b3' * 28}.onion"


def test_devices_meet_by_an_onion_service(tmp_path: Path) -> None:
    devices = Devices(tmp_path, names=("home", "phone"))
    with proxy({NAME: devices.port}) as by:
        try:
            devices.start("--listen", f"{NAME}:{devices.port}")
            assert devices.invitation.startswith(NAME)
            devices.join("phone", "--socks", by.where)
            devices.compare()
            assert len(devices.addresses()) == 1
            assert set(by.asked) == {f"{NAME}:{devices.port}"}
            assert read_config(root_of(devices, "phone")).socks == by.where
            asked = len(by.asked)
            assert devices.run("home", "address").returncode == 0, "the first device reaches itself"
            assert len(by.asked) == asked
        finally:
            devices.close()
