# tier: quick
"""The policy in docs/guides/approve.md loads, and its commands parse."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
from pages.typed_commands import found, typed
from worlds.company import HEAD

from assent.cli.commands import run
from cluster.io.settings.files import profile_of_text

PAGE = (Path(__file__).parents[2] / "docs" / "guides" / "approve.md").read_text(encoding="utf-8")
BY_HAND = (
    "init --role person --name ann --person-role treasurer --network regtest",
    "init --role client --name ann-laptop --person ann --network regtest",
    "roster accept roster.json",
)
"""How an approver joins a cluster that is set up by hand."""


def test_its_policy_loads() -> None:
    (tiers,) = re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL)
    profile = profile_of_text(HEAD[: HEAD.index("tiers:")] + tiers)
    assert [tier.name for tier in profile.tiers] == ["wages", "larger"]


@pytest.mark.parametrize("line", [*typed(PAGE), *BY_HAND])
def test_its_commands_are_understood(line: str) -> None:
    command, words = found(shlex.split(line))
    command.make_context("assent", words)


def test_a_command_for_a_person_at_another_party_says_so(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["requests", "--datadir", str(tmp_path)]) == 3
    assert "assent join" in capsys.readouterr().err
