# tier: all
"""Ctrl-C ends `assent ui` whatever its other threads do, and says what it waits for."""

import signal
import subprocess
import sys

import pytest
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S

# A dashboard with a request that never ends, in a thread that Python's exit would wait for.
STUCK = """
import signal, sys, threading, types
import assent.cli.device.ui as ui
signal.signal(signal.SIGINT, signal.default_int_handler)
threading.Thread(target=threading.Event().wait).start()
ui.Dashboard = lambda *_: types.SimpleNamespace(act=None, close=threading.Event().wait, is_confirming=lambda: {})
ui.Call.locate = lambda _: None
ui.is_receiver = lambda _: False
ui._CONFIRMING_S = 600
from assent.__main__ import run
sys.exit(run(["ui", "--no-open", "--port", sys.argv[1]]))
"""


@pytest.mark.parametrize("is_confirming", [False, True])
def test_ctrl_c_ends_a_dashboard_whose_request_hangs(is_confirming):
    port = str(free_port())
    command = [sys.executable, "-c", STUCK.format(is_confirming), port]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        try:
            assert any(f"ssh -L {port}:127.0.0.1:{port} " in line for line in process.stdout)
            assert any("Ctrl-C stops" in line for line in process.stdout)
            process.send_signal(signal.SIGINT)
            if is_confirming:
                assert "for the payment that you confirmed" in process.stdout.readline()
                process.send_signal(signal.SIGINT)
            assert process.wait(PATIENCE_S) == (-signal.SIGINT if is_confirming else 0)
        finally:
            process.kill()
