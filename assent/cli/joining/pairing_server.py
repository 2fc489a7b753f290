"""`assent wait-for-devices`: the hidden command with which `assent start` runs the pairing server."""

from __future__ import annotations

import os
import select
import sys

import click

from assent._device.joining.server import serve_pairing
from assent.cli.call import Call, common

__all__ = ["wait_for_devices"]


@click.command(hidden=True)
@common
def wait_for_devices(call: Call) -> None:
    """Run the pairing server for `assent start`, until stdin is closed."""
    serve_pairing(call.locate(), lambda: call.output.give({"ready": True}, "ready"), _is_stdin_closed)


def _is_stdin_closed() -> bool:
    return bool(select.select([sys.stdin], [], [], 0)[0]) and not os.read(sys.stdin.fileno(), 1)
