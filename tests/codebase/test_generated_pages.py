"""The generated references match the program."""

from pathlib import Path

import pytest

from assent.cli.command_table import GROUPS
from cluster.process.config import parse_config
from policy.profile.tree import Fields
from tools import (
    auditing_doc,
    commands_doc,
    config_doc,
    errors_doc,
    leave_hash,
    man_page,
    metrics_doc,
    python_doc,
)
from tools.command_tree import commands_below

ROOT = Path(__file__).resolve().parents[2]
PAGES = {
    "assent.1": man_page,
    "guides/leave-assent.md": leave_hash,
    "reference/commands.md": commands_doc,
    "reference/config.md": config_doc,
    "reference/error-codes.md": errors_doc,
    "reference/metrics.md": metrics_doc,
    "reference/python.md": python_doc,
    "security/auditing.md": auditing_doc,
}


@pytest.mark.parametrize("name", PAGES)
def test_a_generated_page_is_up_to_date(name):
    assert (ROOT / "docs" / name).read_text(encoding="utf-8") == PAGES[name].page(), "run `make docs`"


def test_the_command_reference_gives_each_option_its_own_text_in_place_or_as_shared():
    head, *sections = commands_doc.page().split("\n### ")
    shared = head.partition("## Shared options")[2]
    commands = [command for group in GROUPS.values() for name in group for command in commands_below(name)]
    for command, section in zip(commands, sections, strict=True):
        listed = section.partition("(#shared-options): ")[2]
        for flags, text in command.options:
            assert f"- `{flags}`: {text}\n" in (shared if f"`{flags}`" in listed else section), command.name


def test_the_config_reference_lists_exactly_the_keys_that_the_parsers_accept(monkeypatch):
    accepted, original = {}, Fields.__init__

    def recording(fields, node, known):
        known = tuple(known)
        section = node.path if node.path in config_doc.SECTIONS else node.path.partition(".")[0]
        accepted[section.partition("[")[0]] = set(known)
        original(fields, node, known)

    monkeypatch.setattr(Fields, "__init__", recording)
    for section in config_doc.SECTIONS.values():
        parse_config(
            f"version: 1\nrole: {section.role}\nname: a\nnetwork: signet\n{section.example}\n", "example"
        )
    assert accepted == {name: set(section.keys) for name, section in config_doc.SECTIONS.items()}
