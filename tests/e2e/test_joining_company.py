"""Set-up of a 3-of-5 with two treasurers, in which seven people each run one command."""

from __future__ import annotations

from pathlib import Path

from e2e.joined import Devices, root_of

from cluster.process.control_socket import process_at


def test_seven_commands_to_the_address(tmp_path: Path) -> None:
    names = ("home", "office", "shop", "audit", "offline")
    devices = Devices(tmp_path, names=names, treasurers=("anna", "ben"), second="office")
    try:
        assert devices.all_the_way("--set-up", "company").startswith("bcrt1p")
        assert len(devices.typed) == 7
        assert "3 of 5 devices must sign" in devices.typed["anna"].screen
        assert "A second coordinator runs on office" in " ".join(devices.typed["anna"].screen.split())
        assert process_at(root_of(devices, "office").beside("coordinator").control_socket)
        assert "anna (treasurer), ben (treasurer)" in devices.typed["home"].screen
        assert (
            len(
                {
                    at.see(r"\n(bcrt1\w+)\n")[1]
                    for name, at in devices.typed.items()
                    if name in devices.treasurers
                }
            )
            == 1
        )
        done = devices.run("anna", "wallets")
        assert "savings: 3 of 5" in done.stdout, done
    finally:
        devices.close()
