"""Commands as a page has them, found in the program."""

from __future__ import annotations

import re

import click

from assent.cli.commands import _assent


def typed(text: str) -> list[str]:
    """What stands after a prompt."""
    return re.findall(r"^ *\$ assent (.*)$", text, re.MULTILINE)


def found(words: list[str]) -> tuple[click.Command, list[str]]:
    """The command that these words name, and what is left for it."""
    command: click.Command = _assent
    while isinstance(command, click.Group) and words:
        inner = command.get_command(click.Context(command), words[0])
        assert inner is not None, f"assent has no command {words[0]}"
        command, words = inner, words[1:]
    return command, words
