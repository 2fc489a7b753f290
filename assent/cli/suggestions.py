"""Errors for a mistyped command or option, with what may have been meant."""

from __future__ import annotations

import re
from collections.abc import Iterable
from difflib import get_close_matches

import click

from assent.cli.command_table import COMMANDS, SYNONYMS
from cluster.errors import UsageError

__all__ = ["unknown_command", "usage_error"]

_NUMBERS = {"integer": "whole number", "float": "number"}
_NOT_A_NUMBER = re.compile(r"is not a valid (integer|float)(?: range)?\.$")


def unknown_command(name: str) -> UsageError:
    """Return the error for a command that does not exist."""
    wanted = name[:40].lower()
    close = (
        [wanted]
        if wanted in SYNONYMS
        else get_close_matches(wanted, [*COMMANDS, *SYNONYMS], n=2, cutoff=0.65)
    )
    advice = _did_you_mean(f"assent {SYNONYMS.get(match, match)}" for match in close) or _list_advice(
        None, "commands"
    )
    return UsageError(f"no such command '{name[:40]}'; {advice}", code="unknown-command")


def usage_error(error: click.ClickException) -> UsageError:
    """Return the error for a command line that click could not parse."""
    if isinstance(error, click.NoSuchCommand):
        return _unknown_subcommand(error)
    if isinstance(error, click.NoSuchOption):
        return _unknown_option(error)
    message = error.format_message()
    return UsageError(_NOT_A_NUMBER.sub(lambda m: f"is not a {_NUMBERS[m[1]]}.", message))


def _unknown_subcommand(error: click.NoSuchCommand) -> UsageError:
    group = "assent" if error.ctx is None else error.ctx.command_path
    suggestions = (f"{group} {match}" for match in error.possibilities or ())
    advice = _did_you_mean(suggestions) or _list_advice(error.ctx, "commands")
    return UsageError(f"no such command '{error.command_name[:40]}'; {advice}", code="unknown-command")


def _unknown_option(error: click.NoSuchOption) -> UsageError:
    advice = _did_you_mean(error.possibilities or ()) or _list_advice(error.ctx, "options")
    return UsageError(f"no such option '{error.option_name[:40]}'; {advice}")


def _did_you_mean(suggestions: Iterable[str]) -> str:
    quoted = " or ".join(f"`{text}`" for text in dict.fromkeys(suggestions))
    return f"did you mean {quoted}?" if quoted else ""


def _list_advice(context: click.Context | None, items: str) -> str:
    command = "" if context is None else context.command_path.removeprefix("assent")
    return f"`assent help{command}` lists the {items}"
