"""Collect the help of every command, for the man page and the command reference."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import NamedTuple

import click

from assent.cli.commands import _assent

_COMMON = ("datadir", "network", "as_json", "verbose", "debug", "passphrase_file", "passphrase_fd")


class CommandHelp(NamedTuple):
    """One command's help. A paragraph that starts with a backspace character is preformatted."""

    name: str
    arguments: str
    paragraphs: list[str]
    options: list[tuple[str, str]]


def commands_below(name: str) -> Iterator[CommandHelp]:
    """Yield the help of the top-level command `name`, or of its subcommands if it is a group."""
    command = _assent.get_command(click.Context(_assent), name)
    assert command is not None
    yield from _walk(f"assent {name}", command)


def common_options() -> list[tuple[str, str]]:
    """Return the flags and help texts of the options that commands share."""
    pay = _assent.get_command(click.Context(_assent), "pay")
    assert pay is not None
    return _options(pay, common=True)


def _walk(name: str, command: click.Command) -> Iterator[CommandHelp]:
    if isinstance(command, click.Group):
        context = click.Context(command)
        for subcommand in sorted(command.list_commands(context)):
            inner = command.get_command(context, subcommand)
            if inner is not None and not inner.hidden:
                yield from _walk(f"{name} {subcommand}", inner)
        return
    context = click.Context(command)
    arguments = [param.make_metavar(context) for param in command.params if isinstance(param, click.Argument)]
    yield CommandHelp(
        name,
        " ".join(arguments),
        inspect.cleandoc(command.help or "").split("\n\n"),
        _options(command, common=False),
    )


def _options(command: click.Command, *, common: bool) -> list[tuple[str, str]]:
    options = [param for param in command.params if isinstance(param, click.Option)]
    records = (
        option.get_help_record(click.Context(command))
        for option in options
        if (option.name in _COMMON) == common
    )
    return [(record[0], " ".join(record[1].split())) for record in records if record is not None]
