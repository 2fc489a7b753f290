"""The README, tutorial and troubleshooting page name only pages, commands and error codes that exist."""

from __future__ import annotations

import re
import shlex
from functools import cache
from pathlib import Path

import pytest
from pages.typed_commands import found, typed

from assent._device.checks.doctor import ProblemCode
from policy.judging.tags import CHAIN_TAGS, NODE_BEHIND
from tools.errors_doc import all_codes

ROOT = Path(__file__).resolve().parents[2]
PAGES = (
    "README.md",
    "docs/reference/glossary.md",
    "docs/guides/troubleshooting.md",
    "docs/start/tutorial.md",
)


def read(page: str) -> str:
    return (ROOT / page).read_text(encoding="utf-8")


@cache
def source() -> str:
    files = [file for package in ("assent", "cluster") for file in (ROOT / package).rglob("*.py")]
    return "".join(file.read_text(encoding="utf-8") for file in files)


def symptoms() -> str:
    """Return the first column of the troubleshooting tables."""
    return "\n".join(re.findall(r"^\| (.*?) \|", read("docs/guides/troubleshooting.md"), re.MULTILINE))


@pytest.mark.parametrize("page", PAGES)
def test_every_command_and_option_exists(page: str) -> None:
    lines = [*typed(read(page)), *re.findall(r"`assent ([a-z][^`]*)`", read(page))]
    assert lines
    for line in lines:
        command, words = found(shlex.split(line, comments=True))
        options = {option for parameter in command.params for option in parameter.opts}
        assert {word for word in words if word.startswith("--")} <= options, line


def test_every_troubleshooting_code_exists() -> None:
    codes = set(re.findall(r"`([a-z-]+)`", symptoms()))
    assert "restart-needed" in codes
    known = all_codes() | set(ProblemCode) | CHAIN_TAGS | {NODE_BEHIND}
    assert codes - known - set(re.findall(r'code="([a-z-]+)"', source())) == set()


def test_every_quoted_symptom_is_in_the_source() -> None:
    quotes = re.findall(r'"(.*?)"', symptoms())
    assert quotes
    assert [quote for quote in quotes if quote not in source()] == []
