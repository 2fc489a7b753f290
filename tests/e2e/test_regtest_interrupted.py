"""Ctrl-C, or the loss of its directory, ends `assent regtest` with one line, whatever it is doing."""

from __future__ import annotations

import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from threading import Thread

import pytest
from worlds.paper_money import a_home
from worlds.ports import free_port
from worlds.waiting import eventually

QUESTION = b'{"id": 1, "method": "blockchain.block.headers", "params": [0, 100]}\n'

CTRL_C_IN_THE_KERNELS_CALLBACK = """
import signal
from assent.demo.regtest import RegtestChain
checked = RegtestChain._on_checked
def interrupted(chain, *arguments):
    signal.raise_signal(signal.SIGINT)
    checked(chain, *arguments)
RegtestChain._on_checked = interrupted
"""


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("regtest"))


@pytest.fixture
def start(home, tmp_path) -> Iterator:
    shutil.copytree(home.datadir.root.parent / "client", tmp_path / "client")
    started = []

    def begin(port: int, prelude: str = "") -> subprocess.Popen[str]:
        # A test runner in the background ignores SIGINT, and its children inherit that.
        program = (
            "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
            f"{prelude}\nfrom assent.__main__ import main; main()"
        )
        words = ["regtest", "--datadir", str(tmp_path / "client"), "--port", str(port)]
        started.append(subprocess.Popen([sys.executable, "-c", program, *words], stderr=-1, text=True))
        return started[-1]

    yield begin
    for process in started:
        process.kill()
        process.communicate()


def test_while_a_wallet_reads_the_chain(start):
    port, answers = free_port(), []
    process = start(port)
    assert any("In another terminal" in line for line in process.stderr)

    def read_chain() -> None:
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as line:
            line.sendall(QUESTION)
            for answer in line.makefile("rb"):
                answers.append(len(answer))
                line.sendall(QUESTION)

    reader = Thread(target=read_chain)
    reader.start()
    eventually(lambda: answers)
    process.send_signal(signal.SIGINT)
    assert (process.stderr.read().strip(), process.wait()) == ("assent: interrupted", 130)
    reader.join()


def test_while_it_mines(start):
    process = start(free_port(), CTRL_C_IN_THE_KERNELS_CALLBACK)
    for line in process.stderr:
        assert not line.startswith(("Exception ignored", "Traceback"))
    assert process.wait() == 130


@pytest.mark.parametrize("is_read", [False, True])
def test_when_its_directory_is_moved(start, tmp_path, is_read):
    port = free_port()
    process = start(port, "import assent.demo.play; assent.demo.play.POLL_S = 2")
    assert any("In another terminal" in line for line in process.stderr)
    with socket.create_connection(("127.0.0.1", port)) as line, line.makefile("rb") as answers:
        line.sendall(QUESTION)
        assert b'"result"' in answers.readline()
        (tmp_path / "client").rename(tmp_path / "old")
        if is_read:
            line.sendall(QUESTION)
        assert process.wait(20) == 3
    [error] = process.stderr.read().splitlines()
    assert "chain-for-trying was moved or deleted" in error
    assert not (tmp_path / "client").exists()

    (tmp_path / "old").rename(tmp_path / "client")
    assert start(port).stderr.readline().startswith("paid ")


def test_a_new_chain_is_announced(start):
    assert any(
        "starting a new test chain in " in line
        for line in start(free_port(), CTRL_C_IN_THE_KERNELS_CALLBACK).stderr
    )
