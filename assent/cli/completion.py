"""`assent completion`: print a shell's completion script."""

from __future__ import annotations

import click
from click.shell_completion import get_completion_class

__all__ = ["completion"]

SHELLS = ("bash", "zsh", "fish")


@click.command()
@click.argument("shell", type=click.Choice(SHELLS))
def completion(shell: str) -> None:
    """Print the completion script for SHELL.

    For bash, add `eval "$(assent completion bash)"` to ~/.bashrc.
    """
    completion_class = get_completion_class(shell)
    assert completion_class is not None  # click supports all three
    print(completion_class(click.Command("assent"), {}, "assent", "_ASSENT_COMPLETE").source())
