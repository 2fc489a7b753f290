"""The entry point of the `assent` program. It picks the front end, so that no front end imports another."""

from __future__ import annotations

import gc
import os
import sys
from collections.abc import Sequence

__all__ = ["main", "run"]


def run(arguments: Sequence[str]) -> int:
    """Run the command that the arguments name, and return its exit code."""
    log_format = os.environ.get("ASSENT_LOG_FORMAT", "")
    if log_format == "json" or any(argument.startswith("--log-format") for argument in arguments):
        from assent._device.processes.json_log import json_stderr

        with json_stderr(arguments, log_format):
            return _dispatch(arguments)
    return _dispatch(arguments)


def _dispatch(arguments: Sequence[str]) -> int:
    if arguments and arguments[0] == "serve-wallets":
        from assent.service.commands import run as run_service_command

        return run_service_command(arguments)
    from assent.cli.commands import run as run_command

    return run_command(arguments)


def main() -> None:
    """Run the process's command line, and exit with its code."""
    gc.set_threshold(200_000)  # a command mostly imports, which creates many objects and no garbage
    code = run(sys.argv[1:])
    gc.freeze()  # skip the collection at exit too
    sys.exit(code)


if __name__ == "__main__":
    main()
