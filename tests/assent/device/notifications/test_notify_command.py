# tier: quick
"""`assent notify` tests a destination before it keeps it, and `doctor` warns while nobody would be told."""

from __future__ import annotations

import json
import os
import sys

import pytest
from worlds.notified import Notified
from worlds.ports import free_port

from assent._client.settings.service_config import service_file
from assent._device.notifications import notifier
from assent._device.notifications.checks import notifier_problems
from assent._device.notifications.presence import copy_notifier_files, notifier_lock, notify_file, state_file
from assent._device.notifications.settings import NotifyingDevice, destinations_of
from assent.cli.commands import run
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import Config, write_config


def made(datadir, role="node"):
    datadir.create()
    write_private(datadir.config_file, write_config(Config(role, "home", "regtest")))
    return datadir


@pytest.fixture
def home(tmp_path, monkeypatch):
    for name in ("DISPLAY", "WAYLAND_DISPLAY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(sys, "platform", "linux")
    return made(DataDir(tmp_path / "home", "regtest"))


@pytest.fixture
def types(home, capsys):
    def typed(verb, *words):
        code = run(["notify", verb, "--datadir", str(home.root), "--network", "regtest", *map(str, words)])
        return code, "".join(capsys.readouterr())

    return typed


@pytest.fixture
def desktop(tmp_path, monkeypatch, home):
    """Start a graphical session, and return the file that gets the arguments of its notify-send."""
    program = tmp_path / "notify-send"
    program.write_text(f'#!/bin/sh\necho "$@" >> {tmp_path}/shown\n')
    program.chmod(0o700)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("WAYLAND_DISPLAY", "wayland-0")
    return tmp_path / "shown"


def codes(datadir):
    return [problem.code for problem in notifier_problems(datadir)]


def test_a_command_gets_a_test_and_is_kept(home, types, tmp_path):
    assert (codes(home), types("test")[0]) == (["nobody-notified"], 2)
    assert types("add", "--", "/usr/bin/tee", "-a", tmp_path / 'a "b" \\ #c')[0] == types("test")[0] == 0
    bodies = map(json.loads, (tmp_path / 'a "b" \\ #c').read_text().splitlines())
    assert [(body["type"], body["device"]) for body in bodies] == [("test", "home")] * 2
    assert (codes(home), types("list")[1].splitlines()[0]) == (
        [],
        '1: the command /usr/bin/tee (ends in " #c")',
    )
    assert notify_file(home).stat().st_mode & 0o077 == 0


@pytest.mark.parametrize(
    "words",
    [
        ["ntfy.example/secret-topic"],
        ["http://ntfy.example/secret-topic"],
        ["https://ntfy.example/"],
        ["https://user:secret-topic@ntfy.example/t"],
        ["page", "secret-topic"],
        ["/no/such/program", "secret-topic"],
        ["/bin/false", "secret-topic"],
        ["/bin/true", "secret-topic\nnotify: x"],
        ["http://127.0.0.1:{port}/secret-topic"],
        ["desktop"],
        [""],
    ],
)
def test_a_destination_that_does_not_work_is_refused_in_one_line_without_its_secret(home, types, words):
    code, said = types("add", *(word.format(port=free_port()) for word in words))
    assert code in {2, 7} and len(said.splitlines()) == 1 and "secret-topic" not in said
    assert not notify_file(home).exists()


@pytest.mark.parametrize(
    "text",
    [
        "# mine\nnotify:\n  - command: [/bin/a]\n  - command: [/bin/b]\n    wallets: [x]\n  - {command: [/bin/c]}\n",
        "\ufeff# mine\r\nnotify:\r\n- command: [/bin/a]\r\n- command: [/bin/b]  # b\r\n- command: [/bin/c]",
        "# mine\nnotify: [{command: [/bin/a]}, {command: [/bin/b]}, {command: [/bin/c]}]\ndesktop: false\n",
    ],
)
def test_a_file_that_was_written_by_hand_keeps_its_other_entries(home, types, text):
    def programs():
        return "".join(it.entry.command[0][-1] for it in destinations_of(NotifyingDevice.of(home)).usable)

    write_private(notify_file(home), text.encode())
    assert (types("remove", 4)[0], types("remove", 0)[0], programs()) == (2, 2, "abc")
    for number, left in ((2, "ac"), (2, "a"), (1, "")):
        assert (types("remove", number)[0], programs()) == (0, left)
    assert (types("add", "/bin/true")[0], programs()) == (0, "e")
    assert "# mine" in notify_file(home).read_text()


def test_a_desktop_is_a_destination_until_it_is_removed(home, types, desktop):
    assert (codes(home), types("test")[0]) == ([], 0)
    assert "[home] This is a test" in desktop.read_text()
    assert (types("remove", "desktop")[0], codes(home)) == (0, ["nobody-notified"])
    assert (types("add", "desktop")[0], codes(home)) == (0, [])


def test_the_desktop_of_this_terminal_does_not_count_for_a_notifier_without_one(home, desktop):
    with notifier_lock(home, 0):
        assert codes(home) == ["nobody-notified"]


def test_doctor_fails_for_a_file_with_a_fault_and_for_a_destination_that_fails(home, types):
    types("add", "/bin/true")
    [destination] = destinations_of(NotifyingDevice.of(home)).usable
    write_private(state_file(home), json.dumps({destination.id: {"since_ms": 0, "trouble": "down"}}).encode())
    assert codes(home) == ["notify-failing"] and "FAILING: down" in types("list")[1]
    write_private(notify_file(home), b"notify: [{ntfy: secret-topic}]")
    assert codes(home) == ["notify-failing"]
    code, said = types("list")
    assert code and "secret-topic" not in said and "nobody" not in said


def test_the_remaining_destinations_hear_of_a_file_with_a_fault(home, desktop, monkeypatch):
    monkeypatch.setattr(notifier, "device_parties", lambda datadir: [])
    notified = Notified(home)
    write_private(notify_file(home), b"notify: [{comand: [/bin/true]}]")
    notified.restart()
    notified.troubles = []
    notified.look()
    assert [message.data["code"] for message in notified.look(after_s=60)] == ["notify-failing"]


def test_a_destination_that_a_standby_has_from_its_writer_is_not_its_own(home, types):
    client = made(home.beside("client"), "client")
    write_private(service_file(client), b"notify: [{ntfy: 'https://ntfy.example/t'}]")
    assert codes(home) == []
    write_private(client.store_role_file, b"{}")
    assert codes(home) == ["nobody-notified"]
    write_private(notify_file(home), b"notify: [")
    assert "ntfy at ntfy.example" in types("list")[1]
    write_private(notify_file(home), service_file(client).read_bytes())
    assert codes(home) == []


def test_a_node_with_a_new_seed_phrase_keeps_its_destinations(home, types, tmp_path):
    types("add", "/bin/true")
    successor = made(DataDir(tmp_path / "next", "regtest"))
    copy_notifier_files(home, successor)
    assert codes(successor) == []
