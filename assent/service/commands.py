"""The internal command with which `assent run` and `assent service run` start the wallet service. It logs to stderr."""

from __future__ import annotations

import ctypes
import gc
import json
import os
import signal
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from pathlib import Path

from assent._device.directory.locating import find_datadir
from assent._device.processes.program import handed_seed, replace_process
from assent.service.event_logging import EventLog
from assent.service.service_socket import ServiceSocket
from assent.service.serving import serve
from cluster.errors import ClusterError, ConfigError
from cluster.process.hardening import conceal_process
from cluster.process.ownership import ownership_fault
from taproot.backend import prepare_for_threads

__all__ = ["run"]

_PR_SET_PDEATHSIG = 1

_GC_THRESHOLD = 2_000
"""Only the garbage collector frees asyncio's closed transports, and at a command's threshold thousands would wait."""


def run(arguments: Sequence[str]) -> int:
    """Run `serve-wallets`, and return the exit code."""
    try:
        if (fault := ownership_fault()) is not None:
            raise ConfigError(fault, code="package-conflict")
        conceal_process()
        prepare_for_threads()
        _serve(_parser().parse_args(arguments[1:]))
    except ClusterError as error:
        print(f"assent: {error}", file=sys.stderr)
        return error.exit_code
    except KeyboardInterrupt:
        return 130
    except Exception as error:
        # The text of an unexpected exception may hold a secret, so only its type is shown.
        print(f"assent: bug: {type(error).__name__} in {arguments[0]}; please report it", file=sys.stderr)
        return 1
    return 0


def _parser() -> ArgumentParser:
    parser = ArgumentParser(prog="assent serve-wallets")
    parser.add_argument("--datadir", type=Path)
    parser.add_argument("--network")
    parser.add_argument("--json", action="store_true", help="Has no effect: stdout is always JSON.")
    parser.add_argument(
        "--seed-fd", type=int, required=True, help="Read the client's seed from this descriptor."
    )
    parser.add_argument("--parent", type=int, help="Stop when the parent process, which has this id, ends.")
    parser.add_argument("--control-fd", type=int, help="Go on with this control socket, after a restart.")
    return parser


def _serve(options: Namespace) -> None:
    received: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, frame: received.append(number))
    signal.pthread_sigmask(signal.SIG_SETMASK, ())  # `assent run` blocks signals, and a restart inherits that
    if options.parent and (prctl := getattr(ctypes.CDLL(None), "prctl", None)):
        prctl(_PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)  # on Linux, the main loop can sleep for minutes
    seed, datadir = handed_seed(options.seed_fd), find_datadir(options.datadir, options.network, "client")

    def on_ready() -> None:
        gc.freeze()
        gc.set_threshold(_GC_THRESHOLD)
        if options.control_fd is None:  # otherwise it was reported before the restart
            print(json.dumps({"ready": True}), flush=True)

    def is_stopped() -> bool:
        return bool(received) or options.parent not in {None, os.getppid()}

    control = ServiceSocket(datadir.control_socket, options.control_fd)
    serve(EventLog(), datadir, seed, control, on_ready, is_stopped)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)  # the next program would not know of a signal noted here
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    if not is_stopped():
        # Only this ends every thread that has read the old log, and a supervisor sees no exit.
        where = ["--datadir", str(datadir.root), "--network", datadir.network]
        parent = ["--parent", str(options.parent)] if options.parent else []
        again = []
        if control.descriptor is not None:
            os.set_inheritable(control.descriptor, True)
            again = ["--control-fd", str(control.descriptor)]
        replace_process(["serve-wallets", *where, *parent, *again], seed)
    control.remove()
    os._exit(0)  # a normal exit would free libraries that threads waiting for the network still use
