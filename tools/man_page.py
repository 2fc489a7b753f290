"""Writes the manual page `assent.1` from the commands themselves: `make docs`."""

from __future__ import annotations

import re

import click

from assent.cli.command_table import COMMANDS
from assent.cli.commands import _assent


def _plain(text: str) -> str:
    """Text as roff takes it: one paragraph, nothing that means something to it."""
    joined = re.sub(r"\s+", " ", text.replace("\b", "")).strip()
    escaped = joined.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + escaped if escaped.startswith((".", "'")) else escaped


def _commands(name: str, command: click.Command, context: click.Context) -> list[str]:
    """A command, and those below it."""
    inner = click.Context(command, info_name=name, parent=context)
    if isinstance(command, click.Group):
        return [
            line
            for below in command.list_commands(inner)
            if (found := command.get_command(inner, below)) is not None
            for line in _commands(f"{name} {below}", found, context)
        ]
    arguments = " ".join(one.make_metavar(inner) for one in command.params if isinstance(one, click.Argument))
    lines = [f".SS {_plain(f'assent {name} {arguments}')}", _plain(command.help or "")]
    for one in command.params:
        record = one.get_help_record(inner)
        if record is not None and one.name not in {"as_json", "datadir", "network", "debug"}:
            lines += [".TP", f".B {_plain(record[0])}", _plain(record[1])]
    return lines


def page() -> str:
    """The whole page."""
    context = click.Context(_assent, info_name="assent")
    lines = [
        '.TH ASSENT 1 "" "Assent" "User Commands"',
        ".SH NAME",
        "assent \\- sign Bitcoin Taproot transactions with a threshold of devices",
        ".SH SYNOPSIS",
        ".B assent",
        "COMMAND [OPTIONS] [ARGUMENTS]",
        ".SH DESCRIPTION",
        _plain(_assent.help or ""),
        "Every command takes",
        ".BR \\-\\-json ,",
        ".BR \\-\\-datadir ,",
        ".BR \\-\\-network ,",
        "and",
        ".BR \\-\\-help .",
        "`assent pages` prints the whole manual.",
        ".SH COMMANDS",
    ]
    for name in COMMANDS:
        command = _assent.get_command(context, name)
        assert command is not None
        lines += _commands(name, command, context)
    return "\n".join(lines).rstrip() + "\n"


if __name__ == "__main__":
    print(page(), end="")
