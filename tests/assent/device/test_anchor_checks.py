"""What `assent doctor` says of an anchor file on the data directory's disk."""

from types import SimpleNamespace

import pytest

from assent._device.checks.anchor_checks import anchor_problems
from assent._device.directory.anchors import anchor_beside
from assent._device.directory.datadir import anchor_path
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config


@pytest.fixture
def datadir(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir()
    return datadir


def finding(datadir, anchor, thresholds=(2,), channels=()):
    status = SimpleNamespace(wallets=[SimpleNamespace(t=t) for t in thresholds], channels=channels)
    node = SimpleNamespace(datadir=datadir, is_running=lambda: True, status=lambda: status)
    [problem] = anchor_problems(node, Config("node", "home", "regtest", anchor=str(anchor)))
    assert problem.code == "anchor-beside"
    return problem


@pytest.mark.parametrize("default", [anchor_path, anchor_beside])
def test_the_anchor_of_a_set_up_or_recovery_is_no_fault(datadir, default):
    assert finding(datadir, default(datadir)).is_reminder


@pytest.mark.parametrize("node", [{"thresholds": (2, 1)}, {"channels": ("member",)}])
def test_it_is_a_fault_where_no_peer_would_detect_a_rollback(datadir, node):
    problem = finding(datadir, anchor_path(datadir), **node)
    assert not problem.is_reminder
    assert f"move {anchor_path(datadir)} " in problem.do, (
        "without its file, a channel member counts as restored"
    )


def test_a_chosen_place_whose_disk_is_not_mounted_is_a_fault(datadir, tmp_path):
    (tmp_path / "stick").mkdir()
    assert not finding(datadir, tmp_path / "stick" / "home.anchor").is_reminder
