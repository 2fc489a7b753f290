"""Refuse a seed phrase on the command line, without quoting it as click's own errors would."""

from __future__ import annotations

import os
import re

import click

from cluster.errors import UsageError

__all__ = ["PhraseCommand"]

_MIN_PHRASE_WORDS = 10
"""More plain words than the options of a valid command line have."""

_ADVICE = (
    "now in your shell's history, so delete it there (in bash, `history -c; history -w`); "
    "type a seed phrase only at the prompt, or use --words-file FILE"
)


class PhraseCommand(click.Command):
    """A command that asks for a seed phrase, which its user may therefore give as arguments by mistake."""

    allow_extra_args = True  # so that click does not quote them

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments. Raise UsageError if they hold a phrase, or if some are left over."""
        if ctx.resilient_parsing:
            return super().parse_args(ctx, args)
        if sum(map(_count_words, args)) >= _MIN_PHRASE_WORDS:
            raise UsageError(f"the arguments look like a seed phrase; the phrase is {_ADVICE}")
        if super().parse_args(ctx, args):
            raise UsageError(
                f"too many arguments for `{ctx.command_path}`; if they are part of a seed phrase, that is {_ADVICE}"
            )
        return []


def _count_words(argument: str) -> int:
    """Count the words in an argument that is no path. They may be numbered, abbreviated or misspelt."""
    value = argument.partition("=")[2] if argument.startswith("--") else argument
    if "/" in value or os.path.exists(value):
        return 0
    return sum(bool(re.fullmatch(r"[\d.):]*[A-Za-z]{3,}", word)) for word in re.split(r"[\s,;]+", value))
