# tier: all
"""A computer that was heard and stays silent is missing. A phone and a spare are not."""

from __future__ import annotations

import pytest
from worlds.controlled import call
from worlds.noting import HOME, PHONE, SIGNER, NotingWorld

from assent._device.monitoring.missing_nodes import missing_nodes
from assent._device.monitoring.process_samples import process_samples
from assent._device.monitoring.readings import Reading, Role
from cluster.admin.control.requests import GetBackup, GetStatus
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.protocol.messages.changes.device_notes import Device

MINUTE_MS = 60_000


def silent_for(world, ms):
    world.advance(ms - 70_000)
    world.run(ms=70_000)
    return call(world, HOME, GetStatus())


@pytest.mark.parametrize(
    ("device", "missing"),
    [(Device.COMPUTER, [PHONE]), (Device.PHONE, []), (Device.ASKING, []), (Device.AIR_GAPPED, [])],
)
def test_only_a_computer_that_is_no_spare_is_missing_after_ten_minutes(tmp_path, device, missing):
    world = NotingWorld()
    world.make_wallet()
    world.node(PHONE).notes.device = device
    world.settle(30_000)
    home = DataDir.locate(tmp_path, "regtest")
    home.backup_dir.mkdir(parents=True, mode=0o700)
    write_private(home.config_file, f"version: 1\nrole: node\nname: {HOME}\nnetwork: regtest\n".encode())
    write_private(home.backup_dir / "vault.json", call(world, HOME, GetBackup("vault")).file.encode())
    world.stop(PHONE)
    world.stop(SIGNER)
    early = silent_for(world, 8 * MINUTE_MS)
    assert [peer.hidden for peer in early.heads.peers] == [True, True]
    assert missing_nodes(home, early) == []
    status = silent_for(world, 3 * MINUTE_MS)
    assert missing_nodes(home, status) == missing
    samples = process_samples(Reading(home, Role.NODE, HOME, status=status), "")
    values = {sample.labels[0]: sample.value for sample in samples if sample.metric == "peer_missing"}
    assert values == {PHONE: bool(missing), SIGNER: False}
