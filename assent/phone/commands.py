"""The internal commands with which `assent run` starts the wallet service for phones. They log to stderr."""

from __future__ import annotations

import json
import signal
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from pathlib import Path

from assent._device.locating import find_datadir
from assent._device.program import handed_seed
from assent.errors import ClusterError, ConfigError
from assent.events import Event, Level
from assent.phone import serving
from cluster.process.config import read_config
from cluster.process.hardening import conceal_process
from cluster.process.ownership import ownership_fault

__all__ = ["run"]


def run(arguments: Sequence[str]) -> int:
    """Run `serve-phones` or `carry-payment`, and return the exit code."""
    options = _parser().parse_args(arguments)
    try:
        if (fault := ownership_fault()) is not None:
            raise ConfigError(fault, code="package-conflict")
        conceal_process()
        options.command(options)
    except ClusterError as error:
        _log(f"assent: {error}")
        return error.exit_code
    except KeyboardInterrupt:
        return 130
    except Exception as error:
        # The text of an unexpected exception may hold a secret, so only its type is shown.
        _log(f"assent: bug: {type(error).__name__} in {arguments[0]}; please report it")
        return 1
    return 0


def _parser() -> ArgumentParser:
    common = ArgumentParser(add_help=False)
    common.add_argument("--datadir", type=Path)
    common.add_argument("--network")
    common.add_argument("--json", action="store_true", help="Has no effect: stdout is always JSON.")
    common.add_argument(
        "--seed-fd", type=int, required=True, help="Read the client's seed from this descriptor."
    )
    parser = ArgumentParser(prog="assent")
    commands = parser.add_subparsers(required=True)
    commands.add_parser("serve-phones", parents=[common]).set_defaults(command=_serve)
    return parser


def _serve(options: Namespace) -> None:
    signal.signal(signal.SIGTERM, _exit_once)
    seed, datadir = handed_seed(options.seed_fd), find_datadir(options.datadir, options.network, "client")
    gateway = read_config(find_datadir(options.datadir, options.network, "coordinator")).door
    payers = () if gateway is None else gateway.payers
    serving.serve(_report, datadir, seed, payers, lambda: print(json.dumps({"ready": True}), flush=True))


def _report(event: Event) -> None:
    if event.level is not Level.DETAIL:
        _log(event.describe())


def _log(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def _exit_once(number: int, frame: object) -> None:
    """Exit cleanly, and ignore repeats of the signal during the cleanup."""
    signal.signal(number, signal.SIG_IGN)
    sys.exit(0)
