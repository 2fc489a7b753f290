"""The `assent` command. It parses arguments, prompts and prints; the workflows that it calls make the decisions."""

from __future__ import annotations

import gc
import sys

__all__ = ["main"]


def main() -> None:
    """Run the command that the arguments name, and exit with its code."""
    gc.set_threshold(200_000)  # a command mostly imports, which creates many objects and no garbage
    from assent.cli.commands import run

    code = run(sys.argv[1:])
    gc.freeze()  # skip the collection at exit too
    sys.exit(code)
