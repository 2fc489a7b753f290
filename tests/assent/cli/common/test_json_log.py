# tier: quick
"""With the JSON log format, every line on stderr is one JSON object."""

from __future__ import annotations

import json
import sys
from contextlib import redirect_stderr
from errno import ENOSPC
from io import StringIO
from pathlib import Path

import pytest

from assent.__main__ import run
from assent._device.processes.json_log import json_stderr
from assent._device.processes.processes import ServiceEnded, first_error
from assent._device.processes.supervisor import DeviceExit
from assent.cli.device import device_run
from assent.log import FORMAT_VARIABLE, Log


@pytest.fixture(autouse=True)
def restored_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(FORMAT_VARIABLE, "text")


def entries(capsys: pytest.CaptureFixture[str]) -> list[dict]:
    return [json.loads(line) for line in capsys.readouterr().err.splitlines()]


@pytest.mark.parametrize(
    ("command", "role"),
    [("run", "device"), ("node run", "node"), ("coordinator run", "coordinator"), ("service run", "service")],
)
def test_a_fatal_error_is_a_line_with_its_code(command: str, role: str, tmp_path: Path, capsys) -> None:
    assert run([*command.split(), "--datadir", str(tmp_path), "--log-format", "json"]) == 3
    [entry] = entries(capsys)
    assert (entry["level"], entry["role"], entry["code"]) == ("error", role, "no-datadir")


def test_the_variable_covers_a_mistyped_option_and_no_other_command(monkeypatch, capsys) -> None:
    monkeypatch.setenv(FORMAT_VARIABLE, "json")
    assert run(["node", "run", "--nonsense"]) == 2
    assert "--nonsense" in entries(capsys)[0]["message"]
    assert run(["status", "--nonsense"]) == 2
    assert capsys.readouterr().err.startswith("assent: ")
    assert run(["node", "run", "--log-format=text", "--nonsense"]) == 2
    assert capsys.readouterr().err.startswith("assent: ")


def test_any_text_becomes_whole_lines(capsys: pytest.CaptureFixture[str]) -> None:
    with json_stderr(["node", "run"], "json"):
        Log("node").warning("alarm", what='a\n"b"\x1b[2J', height=7)
        print("a library's", "warning\n  and its second line", file=sys.stderr)
        sys.stderr.write("unfinished")
    alarm, *others = entries(capsys)
    assert (alarm["event"], alarm["message"], alarm["what"], alarm["height"]) == (
        *("alarm", "alarm", 'a\n"b"\x1b[2J', 7),
    )
    assert [entry["message"] for entry in others] == [
        "a library's warning",
        "  and its second line",
        "unfinished",
    ]


def test_a_failed_start_in_the_background_is_quoted_as_text(tmp_path: Path, capsys) -> None:
    with json_stderr(["run"], "json"):
        print("starting\nassent: the port is in use", file=sys.stderr)
    (tmp_path / "run.log").write_text(capsys.readouterr().err)
    assert first_error(tmp_path / "run.log", 0) == "the port is in use"


class FullDisk(StringIO):
    def write(self, text: str) -> int:
        raise OSError(ENOSPC, "No space left on device")


@pytest.mark.parametrize("log_format", ["text", "json"])
def test_a_log_on_a_full_disk_ends_no_process_or_thread(log_format: str, monkeypatch) -> None:
    def supervise(progress, *_) -> DeviceExit:
        Log("node").warning("coordinator connection")
        progress(ServiceEnded("it exited with code 3"))
        return DeviceExit(interrupted=False, exit_code=0)

    monkeypatch.setattr(device_run, "run_device", supervise)
    monkeypatch.setattr(device_run, "runs_while_pending", lambda datadir: False)
    monkeypatch.setattr("assent.cli.common.call.Call.locate", lambda *_, **__: None)
    with redirect_stderr(FullDisk()):
        assert run(["run", "--log-format", log_format]) == 0
