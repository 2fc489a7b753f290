"""Tabulates the command line interface, and finds incompatible changes between two tables."""

from __future__ import annotations

from typing import Any

import click

Table = dict[str, dict[str, Any]]
"""Maps each command to its `options`, `arguments`, `required` parameters and `choices`."""


def table_of(command: click.Command, words: str) -> Table:
    """Return the table of a command and its subcommands, in the format of `interfaces/commands.json`."""
    options = [one for one in command.params if isinstance(one, click.Option)]
    arguments = [one for one in command.params if isinstance(one, click.Argument)]
    table: Table = {
        words: {
            "options": sorted(name for one in options for name in (*one.opts, *one.secondary_opts)),
            "arguments": [one.name for one in arguments],
            "required": sorted(one.opts[0] for one in (*options, *arguments) if one.required),
            "choices": {
                one.opts[0]: list(one.type.choices) for one in options if isinstance(one.type, click.Choice)
            },
        }
    }
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            table |= table_of(command.get_command(context, name), f"{words} {name}")
    return table


def taken_away(before: Table, now: Table) -> list[str]:
    """List the changes that would break users of the old commands. Additions are allowed."""
    found = [f"`{words}` is gone" for words in before if words not in now]
    for words, old in before.items():
        if words in now:
            found += [f"`{words}`: {what}" for what in _missed(old, now[words])]
    return found


def _missed(old: dict[str, Any], new: dict[str, Any]) -> list[str]:
    found = [f"`{option}` is gone" for option in old["options"] if option not in new["options"]]
    if new["arguments"][: len(old["arguments"])] != old["arguments"]:
        found.append(f"its arguments were {old['arguments']} and are {new['arguments']}")
    found += [f"`{name}` is required now" for name in new["required"] if name not in old["required"]]
    for option, choices in old["choices"].items():
        left = new["choices"].get(option, choices)  # without a list, any word is taken
        found += [f"`{option} {choice}` is gone" for choice in choices if choice not in left]
    return found
