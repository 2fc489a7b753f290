"""How this program starts itself: a party's process, or the whole of a device in the background."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import IO

from cluster.errors import UsageError
from cluster.keys.seed import ENTROPY_BYTES, Seed

__all__ = ["handed_seed", "program", "started"]


def program() -> list[str]:
    """The words that start this very program."""
    script = Path(sys.executable).with_name("assent")
    return (
        [str(script)]
        if script.exists()
        else [sys.executable, "-P", "-c", "from assent.cli import main; main()"]
    )


def started(
    words: Sequence[str],
    secret: bytes,
    errors: IO[bytes] | None = None,
    *,
    stays: bool = False,
    option: str = "--passphrase-fd",
) -> subprocess.Popen[bytes]:
    """Begin a command of ours that is given a secret by an open descriptor, and says its data on stdout.

    Args:
        words: the command, without the program.
        secret: what is written to the descriptor: the passphrase, or what `option` takes.
        errors: where stderr goes; None: where ours goes.
        stays: it goes on when this terminal closes.
        option: by which the command is told the descriptor's number.
    """
    reader, writer = os.pipe()
    try:
        os.write(writer, secret)  # at most 4096 bytes, and a pipe takes as many at once
        os.close(writer)
        return subprocess.Popen(
            [*program(), *words, option, str(reader)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=errors,
            pass_fds=[reader],
            start_new_session=stays,
        )
    finally:
        os.close(reader)


def handed_seed(descriptor: int) -> Seed:
    """The seed that `assent run` wrote to a pipe."""
    try:
        with os.fdopen(descriptor, "rb") as pipe:
            return Seed(pipe.read(ENTROPY_BYTES + 1))
    except (OSError, ValueError):
        raise UsageError(f"--seed-fd {descriptor}: no seed can be read there") from None
