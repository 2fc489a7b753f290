"""`assent ui`: serve the dashboard on loopback, and open it in the browser."""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from functools import partial
from typing import NoReturn

import click

from assent._client.client_device import is_receiver
from assent._client.syncing.state import only_receives
from assent.cli.common.call import Call, common
from assent.cli.people import report_to_approver
from assent.ui.access import LINK_LIFE_S
from assent.ui.dashboard import Dashboard
from assent.ui.opening import Opener
from assent.ui.server import DashboardServer, page_files
from cluster.process.hardening import conceal_process

__all__ = ["ui"]

_CONFIRMING_S = 10


@click.command()
@common
@click.option(
    "--port", type=click.IntRange(0, 65535), default=0, help="Port on 127.0.0.1 (default: a free one)."
)
@click.option("--no-open", is_flag=True, help="Only print the link, and start no browser.")
def ui(call: Call, *, port: int, no_open: bool) -> None:
    """Open this device's dashboard in the browser, and serve it until Ctrl-C.

    It shows the balance, open requests, devices, budgets and history, and can send, receive and approve. Each payment
    or approval needs the passphrase. Only this machine can reach it, and each link works once: press Enter for another.

    A browser from Snap or Flatpak may fail to open the link. Then open it by hand, or name another browser in
    BROWSER.

    \b
    Examples:
      assent ui
      assent ui --no-open --port 7720
    """
    conceal_process()
    output, opener = call.output, Opener()
    datadir = call.locate()
    if is_receiver(datadir):
        raise only_receives()
    dashboard = Dashboard(datadir, partial(report_to_approver, output))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with closing(dashboard), DashboardServer(port, page_files(), dashboard.act, opener.clear) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()

        def show_link() -> str:
            link = server.new_link()
            if not no_open and opener.open(link):
                output.talk("Opening the dashboard in your browser. If it does not appear, open this link:")
            else:
                forward = f"{server.port}:127.0.0.1:{server.port}"
                output.talk(
                    f"Open this link here, or on another computer after `ssh -L {forward} THIS-MACHINE`:"
                )
            return link

        try:
            with suppress(KeyboardInterrupt):
                link = show_link()
                output.give({"ready": True, "url": link}, link)
                output.talk(
                    f"It works once, within {LINK_LIFE_S // 60} minutes. Enter gives a new link, and Ctrl-C stops."
                )
                for _ in _enters():
                    output.talk(show_link())
        finally:
            opener.clear()
        _stop(dashboard, output.talk)


def _stop(dashboard: Dashboard, say: Callable[[str], None]) -> NoReturn:
    """Let a payment that was just confirmed start, and end the process.

    Python's own exit would wait for requests that other threads are still answering, and for their sockets. Those
    threads store before they send, so they may be cut off at any point.
    """
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_DFL)
    deadline_s = time.monotonic() + _CONFIRMING_S
    with suppress(OSError):  # the terminal may be gone
        if dashboard.is_confirming():
            say(
                f"Waiting up to {_CONFIRMING_S} s for the payment that you confirmed to start. Ctrl-C stops now."
            )
            while dashboard.is_confirming() and time.monotonic() < deadline_s:
                time.sleep(0.05)
            say("Stopped. `assent payments` shows whether it has started, and what it waits for.")
        sys.stdout.flush()
        sys.stderr.flush()
    os._exit(0)


def _enters() -> Iterator[None]:
    """Yield for each line on stdin, and then wait for ever. A background job does not read, or it would be stopped."""
    while _is_in_background():
        time.sleep(1)
    with suppress(OSError, ValueError):
        for _ in sys.stdin.buffer:
            yield
    threading.Event().wait()


def _is_in_background() -> bool:
    try:
        return os.tcgetpgrp(sys.stdin.fileno()) != os.getpgrp()
    except (OSError, ValueError):
        return False
