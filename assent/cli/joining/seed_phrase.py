"""The one sheet of words of a device: shown until two of them were typed back from the paper."""

from __future__ import annotations

import secrets
import sys

import click

from assent.cli.call import Call
from assent.cli.output import words_table
from assent.cli.seed_phrase import CLEAR
from cluster.keys.seed import Seed

__all__ = ["written_down"]


def written_down(call: Call, name: str, seed: Seed) -> None:
    """Show the 24 words, clear them away, and have two typed back; as often as it takes."""
    words = seed.words()
    while True:
        call.output.talk(
            f"\nWrite these 24 words on paper, in order. With them `{name}` can be made again, and nobody can show "
            f"them to you later:\n\n{words_table(words)}\n"
        )
        click.pause("Press any key when you have written them down; that clears the screen...", err=True)
        if sys.stderr.isatty():
            sys.stderr.write(CLEAR)
        first, second = sorted(secrets.SystemRandom().sample(range(len(words)), 2))
        asked = f"From your paper, words {first + 1} and {second + 1}"
        typed = click.prompt(asked, err=True).lower().replace(",", " ").split()
        if [word[:4] for word in typed] == [words[first][:4], words[second][:4]]:
            return
        call.output.talk("That is not what was shown. Here they are once more.")
