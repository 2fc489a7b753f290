# tier: quick
"""The page on trying a policy: its profiles load, and their cases pass."""

from __future__ import annotations

import re
from pathlib import Path

import click
import pytest

from assent.cli.commands import _assent
from assent.cli.policy.explain import simulate_policy
from assent.cli.policy.history import read_history
from cluster.io.settings.files import profile_of_text
from policy.explaining.reference_text import CASES
from policy.reading.cases import KEYS
from policy.trying.golden import run_cases
from policy.trying.simulate import simulate

GUIDES = Path(__file__).parents[2] / "docs" / "guides"
PAGES = ("write-a-policy.md",)


def blocks(page: str, kind: str) -> list[str]:
    return re.findall(rf"^```{kind}\n(.*?)^```$", (GUIDES / page).read_text(), re.MULTILINE | re.DOTALL)


def whole_policies(page: str) -> list[str]:
    return [text for text in blocks(page, "yaml") if text.startswith("schema:")]


@pytest.mark.parametrize("page", PAGES)
def test_every_profile_loads_and_all_its_cases_pass(page: str) -> None:
    found = [profile_of_text(text, page) for text in whole_policies(page)]
    assert found
    for profile in found:
        results = run_cases(profile)
        assert results
        assert [(r.case.name, r.outcome, r.codes) for r in results if not r.passes] == []


@pytest.mark.parametrize("page", PAGES)
def test_every_command_exists_with_its_options(page: str) -> None:
    lines = re.findall(r"^    \$ assent (.*)$", (GUIDES / page).read_text(), re.MULTILINE)
    assert lines
    for line in lines:
        command: click.Command = _assent
        words = line.split()
        while isinstance(command, click.Group):
            found = command.get_command(click.Context(command), words.pop(0))
            assert found is not None, line
            command = found
        known = {option for one in command.params for option in one.opts}
        assert {word for word in words if word.startswith("--")} <= known, line


def test_every_key_of_a_case_stands_in_the_table() -> None:
    table = [line for line in CASES.splitlines() if line.startswith("| `")]
    named = {key for line in table for key in re.findall(r"`([a-z_]+)`", line.split("|")[1])}
    assert named == set(KEYS)


def test_the_history_in_the_help_is_read(tmp_path: Path) -> None:
    text = re.search(r"\{.*\}", simulate_policy.help, re.DOTALL)[0]
    (tmp_path / "past.json").write_text(text)
    profile = profile_of_text(whole_policies("write-a-policy.md")[0])
    assert simulate(profile, read_history(tmp_path / "past.json", profile)).events == 1
