"""Start `assent` as a subprocess, and pass it a secret through a pipe."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import IO, NoReturn

from cluster.errors import UsageError
from cluster.io.presence import exists
from cluster.protocol.keys.seed import ENTROPY_BYTES, Seed

__all__ = ["handed_seed", "program", "replace_process", "started"]


def program() -> list[str]:
    """Return the command line that starts this installation of `assent`."""
    script = Path(sys.executable).with_name("assent")
    return [str(script)] if exists(script) else [sys.executable, "-P", "-m", "assent"]


def started(
    arguments: Sequence[str],
    secret: bytes,
    errors: IO[bytes] | None = None,
    *,
    stays: bool = False,
    option: str = "--passphrase-fd",
) -> subprocess.Popen[bytes]:
    """Start an `assent` command that reads a secret from an inherited pipe. Its stdout is a pipe too.

    Args:
        arguments: the command line, without the program.
        secret: the passphrase, or whatever else `option` expects.
        errors: the file for the command's stderr; None inherits this process's.
        stays: start a new session, so that the command survives when this terminal closes.
        option: the option that tells the command the pipe's descriptor.
    """
    reader, writer = os.pipe()
    try:
        os.write(writer, secret)  # at most 4096 bytes, so the write cannot block
        os.close(writer)
        return subprocess.Popen(
            [*program(), *arguments, option, str(reader)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=errors,
            pass_fds=[reader],
            start_new_session=stays,
        )
    finally:
        os.close(reader)


def replace_process(arguments: Sequence[str], seed: Seed) -> NoReturn:
    """Turn this process into an `assent` command that takes `--seed-fd`. It keeps its id, but no thread."""
    reader, writer = os.pipe()
    os.write(writer, seed.expose())
    os.close(writer)
    os.set_inheritable(reader, True)
    command = [*program(), *arguments, "--seed-fd", str(reader)]
    os.execv(command[0], command)  # noqa: S606


def handed_seed(descriptor: int) -> Seed:
    """Read the seed that `assent run` wrote to the pipe `descriptor`. Raise UsageError if there is none."""
    try:
        with os.fdopen(descriptor, "rb") as pipe:
            return Seed(pipe.read(ENTROPY_BYTES + 1))
    except (OSError, ValueError):
        raise UsageError(f"--seed-fd {descriptor}: cannot read a seed from this file descriptor") from None
