"""A node that is moved as its guide says keeps everything, and one that is restored instead is named to a proposer."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable

import pytest
from losses.approvers import who_must_approve
from losses.owners import Owners, opened
from losses.page import section
from losses.restoring import restore_device
from losses.routines import past_spares, pay
from losses.set_ups import SHOP, Made, SetUp

WARNING = "was recovered, or went on from an old copy"


def test_a_migrated_node_keeps_its_log_and_budgets_and_signs(
    made: Callable[[SetUp], Made], tmp_path_factory: pytest.TempPathFactory
) -> None:
    with opened(made(SHOP), tmp_path_factory.mktemp("cell")) as owners:
        before, records = who_must_approve(owners), owners.types("status", "phone")["records"]
        migrate(owners, "phone", "server")
        owners.until(lambda: owners.types("quarantine show", "server")["settled"], "the anchor vouches")
        status = owners.types("status", "server")
        assert status["records"] > records and status["heads"]["lineage"] == 0
        assert who_must_approve(owners) == before
        assert WARNING not in screen_before_invitation(owners)
        pay(owners)


def test_the_proposer_learns_of_a_restored_holder_before_it_invites(
    made: Callable[[SetUp], Made], tmp_path_factory: pytest.TempPathFactory
) -> None:
    with opened(made(SHOP), tmp_path_factory.mktemp("cell")) as owners:
        restore_device(owners, "phone")
        owners.until(
            lambda: any(peer.get("lineage") for peer in owners.types("quarantine show", "home")["peers"]),
            "home hears the restored node",
        )
        assert f"phone {WARNING}" in screen_before_invitation(owners)


def migrate(owners: Owners, old: str, new: str) -> None:
    """Run the guide's commands. The new server's home directory has another path, so the anchor's changes."""
    lines = re.findall(r"^    \$ (.*)$", section("run-a-node", "Migrate a node"), re.MULTILINE)
    owners.moved_from[new] = old
    for line, name in zip(lines, (old, old, new, new, old, new, new, new), strict=True):
        if line.startswith("assent run"):
            config = owners.datadir(new).config_file
            config.write_text(config.read_text().replace(f"/{old}/", f"/{new}/"))
        if line.startswith("assent "):
            owners.types(line.removeprefix("assent "), name)
        else:
            command = ["sh", "-c", line.replace("/media/usb", str(owners.root))]
            subprocess.run(command, env=owners.owner(name).full_env, check=True)
    assert not owners.datadir(old).root.exists()
    owners.running[owners.running.index(old)] = owners.holders[owners.holders.index(old)] = new


def screen_before_invitation(owners: Owners) -> str:
    inviter = owners.begins("member replace spare --retire", "home", prompts=True)
    past_spares(inviter, r"assent join \S+\n")
    inviter.kill()
    return inviter.screen.partition("assent join")[0]
