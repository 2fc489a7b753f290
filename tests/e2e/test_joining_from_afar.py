"""The first device is behind a router, so the others connect to a different address and a forwarded port."""

from __future__ import annotations

from pathlib import Path

from e2e.chaos_proxy import ChaosProxy
from e2e.joined import Devices
from e2e.tour import free_port


def test_behind_a_forwarded_port(tmp_path: Path) -> None:
    devices, inner = Devices(tmp_path, names=("home", "phone")), free_port()
    with ChaosProxy(devices.port, inner, dict):
        try:
            assert devices.all_the_way("--bind", f"tcp://127.0.0.1:{inner}").startswith("bcrt1p")
        finally:
            devices.close()
