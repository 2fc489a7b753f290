"""`assent wait-for-devices`: a hidden subprocess of `assent start` that accepts connections from joining devices."""

from __future__ import annotations

import os
import select
import sys

import click

from assent._device.joining.server import serve_pairing
from assent.cli.common.call import Call, common

__all__ = ["wait_for_devices"]


@click.command(hidden=True)
@common
def wait_for_devices(call: Call) -> None:
    """Accept connections from devices that join a new wallet, until stdin is closed. `assent start` runs this."""
    serve_pairing(call.locate(), lambda: call.output.give({"ready": True}, "ready"), _is_stdin_closed, _warn)


def _warn(text: str) -> None:
    print(f"warning: {text}", file=sys.stderr, flush=True)  # the terminal of `assent start`


def _is_stdin_closed() -> bool:
    return bool(select.select([sys.stdin], [], [], 0)[0]) and not os.read(sys.stdin.fileno(), 1)
