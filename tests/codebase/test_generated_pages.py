"""The generated references match the program."""

import re
from pathlib import Path

import pytest

from assent.cli.command_table import GROUPS
from cluster.process.settings.config import parse_config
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


def test_the_command_reference_names_each_option_and_the_man_page_explains_it():
    _, *sections = commands_doc.page().split("\n### ")
    _, *manual = man_page.page().replace("\\-", "-").replace("\\&", "").replace("\\e", "\\").split("\n.SS ")
    commands = [command for group in GROUPS.values() for name in group for command in commands_below(name)]
    for command, section, details in zip(commands, sections, manual, strict=True):
        listed = section.partition("\nOptions: ")[2]
        for flags, text in command.options:
            assert all(f"`{name}`" in listed for name in re.findall(r"--[\w-]+", flags)), command.name
            assert f".B {flags}\n{text}" in details, command.name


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
