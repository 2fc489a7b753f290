"""The command `assent`: what people type. It parses, asks, prints, and leaves every decision to the rooms below."""

from __future__ import annotations

import gc
import sys

__all__ = ["main"]


def main() -> None:
    """Run the command that the arguments name, and exit with its code."""
    gc.set_threshold(200_000)  # most of a command is importing, which makes many objects and no garbage
    from assent.cli.commands import run

    code = run(sys.argv[1:])
    gc.freeze()  # nor is there any to look for at the end
    sys.exit(code)
