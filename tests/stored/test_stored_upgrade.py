# tier: all
"""The devices of each release take today's ready policies, the air-gapped signer by bundles."""

from __future__ import annotations

import os

import pytest
from stored.archives import releases
from stored.stored_devices import ONLINE, opened

pytestmark = [
    pytest.mark.skipif(not os.environ.get("ASSENT_UPGRADE"), reason="runs with ASSENT_UPGRADE=1"),
]

RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
UPGRADE = ("policy", "upgrade", "--set-up", "solo", "--rescue-to", RESCUE)


@pytest.mark.parametrize("archive", releases("devices-{}.tar.gz"))
def test_each_device_proposes_its_upgrade_once(archive, tmp_path_factory):
    with opened(archive, tmp_path_factory.mktemp("u")) as (devices, _):
        file, there, back = (str(devices.root / name) for name in ("new.yaml", "there.bundle", "back.bundle"))
        devices.told("offline", *UPGRADE, "--out", file)
        devices.told("phone", "offline", "export", "--out", there)
        devices.told("offline", "offline", "sign", there, "--policy", file, "--out", back, passphrase=True)
        devices.told("phone", "offline", "import", back)
        for name in ONLINE:
            devices.told(name, "clock", "confirm", passphrase=True)
            devices.run(name, *UPGRADE, passphrase=True)
            again = devices.told(name, *UPGRADE, "--dry-run")
            assert (again["state"], again["has_rescue"]) == ("pending", True)
        changes = devices.told("phone", "policy", "changes")["changes"]
        assert {change["node"] for change in changes if change["state"] == "pending"} == {*ONLINE, "offline"}
