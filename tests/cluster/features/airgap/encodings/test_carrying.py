"""Commands read and write bundles as files, images, camera video and frames on a real terminal."""

import errno
import json
import os
import re
import select
import signal
import subprocess
import sys
import termios
from pathlib import Path

import cv2
import numpy
import pytest
from worlds import carrier
from worlds.carrier import bundle_of, run
from worlds.pixels import picture, saved, zbar

from cluster.features.airgap.encodings import armour, bbqr, qr
from cluster.features.airgap.encodings.series import series

BUNDLE = bundle_of(1500)
ANSWER = Path("answer.bundle")


@pytest.fixture(autouse=True)
def _handler(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TERM", "xterm")
    Path("in").write_bytes(BUNDLE)


def pictures(form="bbqr", version=27):
    one = series(BUNDLE, form, version)
    return [picture(qr.modules(one.frame(at), version)) for at in range(one.count)]


def test_without_options_it_is_a_file_that_replaces_an_older_bundle(capfd):
    ANSWER.write_bytes(bundle_of(50))
    assert run("in") == 0
    assert "1,500 bytes: 2 BBQr frames" in capfd.readouterr().err
    assert ANSWER.read_bytes() == BUNDLE
    assert sorted(os.listdir()) == ["answer.bundle", "in"]


def test_several_ways_at_once_and_twice_give_one_json_object(capfd):
    Path("stick").mkdir()
    Path("in").write_text(text := armour.write(bundle_of(50)), encoding="utf-8-sig")
    for _ in range(2):
        assert run("in", "--out", "stick", "--page", "p.html", "--text", "--json") == 0
        assert json.loads(capfd.readouterr().out) == {
            "size_bytes": 50, "form": "bbqr", "qr_version": 27, "frames": 1,
            "file": "stick/answer.bundle", "page": "p.html", "text": text,
        }  # fmt: skip


def test_the_largest_bundle_goes_as_text_through_a_pipe():
    largest = bundle_of(4 * 1024**2)
    said = subprocess.check_output(
        [sys.executable, carrier.__file__, "--json"], input=armour.write(largest).encode()
    )
    assert json.loads(said)["frames"] is None
    assert ANSWER.read_bytes() == largest


def test_a_pulled_stick_keeps_the_older_bundle(monkeypatch):
    def pulled(_):
        raise OSError(errno.EIO, "Input/output error")

    ANSWER.write_bytes(bundle_of(50))
    monkeypatch.setattr(os, "fsync", pulled)
    monkeypatch.delattr("fcntl.F_FULLFSYNC", raising=False)
    assert run("in") == 3
    assert ANSWER.read_bytes() == bundle_of(50)
    assert sorted(os.listdir()) == ["answer.bundle", "in"]


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ("in --out notes", 3, "already exists"),
        ("in --out link", 3, "already exists"),
        ("in --page in", 3, "already exists"),
        ("in --out gone/x", 3, "no such folder"),
        ("in --out x --page x", 2, "same file"),
        ("in --out -", 2, "use --text"),
        ("in --qr", 2, "needs a terminal"),
        ("in --camera notes", 2, "not both"),
        ("gone", 3, "no such file"),
        ("notes", 2, "notes: no bundle"),
        ("empty", 2, "no bundle or QR image"),
        ("torn.png", 2, "torn.png: cannot decode this image"),
        ("--camera gone", 3, "no such camera"),
        ("--camera notes", 3, "cannot open the camera"),
    ],
)
def test_bad_input_is_one_line(words, code, said, capfd):
    Path("notes").write_bytes(b"mine")
    Path("link").symlink_to("in")
    Path("empty").mkdir()
    Path("torn.png").write_bytes(b"\x89PNG\r\n\x1a\n" + bytes(40))
    assert run(*words.split()) == code
    (line,) = capfd.readouterr().err.splitlines()
    assert said in line
    assert Path("notes").read_bytes() == b"mine"


def test_without_the_extra_it_is_named(monkeypatch, capfd):
    monkeypatch.setitem(sys.modules, "cv2", None)
    assert run("--camera", "in") == 3
    assert "`camera` extra" in capfd.readouterr().err


@pytest.mark.parametrize("kind", ["png", "JPG", "webp"])
def test_pictures_by_name_and_by_folder(kind, capfd):
    files = saved(Path(), pictures(), kind)
    assert run(*reversed(files)) == run(".", "--out", "again") == 0
    assert ANSWER.read_bytes() == Path("again").read_bytes() == BUNDLE
    assert run(files[0]) == 2
    assert "only 1 of 2 frames" in capfd.readouterr().err


def film(shown):
    """Distort the frames as a laptop camera would: tilted, blurred and washed out."""
    video = cv2.VideoWriter("film.avi", cv2.VideoWriter.fourcc(*"MJPG"), 10, (1280, 720), isColor=False)
    for one in shown:
        corners = numpy.float32([[0, 0], [1, 0], [1, 1], [0, 1]]) * len(one)
        tilt = cv2.getPerspectiveTransform(
            corners, numpy.float32([[340, 50], [930, 90], [900, 660], [300, 650]])
        )
        video.write(cv2.GaussianBlur(cv2.warpPerspective(one, tilt, (1280, 720)), (0, 0), 1) // 2 + 60)
    video.release()


def test_a_camera_passes_over_strays_and_follows_a_change_of_form(capfd):
    strays = [picture(qr.modules(text, 5)) for text in ("A POSTER", "UR:BYTES/QQ")]
    first, second = pictures("ur")
    film([pictures()[0], second, *strays, second, first])
    assert run("--camera", "film.avi") == 0
    assert "starting a new series of frames: 1 of 2 frames" in capfd.readouterr().err
    assert ANSWER.read_bytes() == BUNDLE
    film([first])
    assert run("--camera", "film.avi") == 2
    assert "ended with 1 of 2 frames" in capfd.readouterr().err


class Terminal:
    """The command must restore the terminal's settings."""

    def __init__(self, *words, size=(24, 80)):
        self.near, self.far = os.openpty()
        termios.tcsetwinsize(self.far, size)
        self.before, self.unread = termios.tcgetattr(self.far), b""
        self.process = subprocess.Popen(
            [sys.executable, carrier.__file__, *words], stdin=self.far, stdout=self.far, stderr=self.far
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        os.close(self.near)
        os.close(self.far)

    def listen(self):
        is_running = self.process.poll() is None
        if select.select([self.near], [], [], 0.05)[0]:
            self.unread += os.read(self.near, 65536)
            return True
        return is_running

    def until(self, text):
        while text.encode() not in self.unread:
            assert self.listen(), self.unread
        seen, _, self.unread = self.unread.partition(text.encode())
        return seen.decode()

    def type(self, text):
        os.write(self.near, text.encode())

    def end(self):
        while self.listen():
            pass
        assert termios.tcgetattr(self.far) == self.before
        return self.process.returncode


def photographed(screen):
    lines = re.findall("m([█▀▄ ]+)\x1b", screen)
    rows = [[char not in light for char in line] for line in lines for light in ("█▀", "█▄")]
    return numpy.pad(picture(rows, 4, border=0), 20)  # on a black terminal


@pytest.mark.parametrize(
    ("form", "size", "version", "size_bytes"),
    [((), (24, 80), 6, 200), (("ur",), (50, 90), 17, 600), (("bbqr",), (90, 300), 27, 2000)],
)
def test_zbar_reads_the_terminal(form, size, version, size_bytes):
    Path("in").write_bytes(bundle_of(size_bytes))
    with Terminal("in", "--json", "--qr", *form, size=size) as terminal:
        terminal.until("\x1b[H")
        screens = [terminal.until("\x1b[J") for _ in range(2)]
        terminal.type("q")
        terminal.until(f'"qr_version": {version}, "frames": 2')
        assert terminal.end() == 0
    lines = re.sub("\x1b.*?[mKH]", "", screens[0]).splitlines()
    assert len(lines) <= size[0] and max(map(len, lines)) < size[1]
    Path("seen").write_text(zbar(saved(Path(), [photographed(screen) for screen in screens])))
    assert run("seen") == 0
    assert ANSWER.read_bytes() == bundle_of(size_bytes)


def test_the_animation_follows_the_size_and_ends_cleanly_when_interrupted():
    with Terminal("in", "--qr") as terminal:
        terminal.until("of 14.")
        termios.tcsetwinsize(terminal.far, (10, 40))
        terminal.until("too small")
        termios.tcsetwinsize(terminal.far, (70, 200))
        terminal.until("of 2.")
        terminal.process.send_signal(signal.SIGINT)
        terminal.until("\x1b[?25h")
        assert terminal.end() == 130


def test_a_console_that_cannot_bring_its_text_back_asks_first(monkeypatch):
    monkeypatch.setenv("TERM", "linux")
    with Terminal("in", "--qr") as terminal:
        assert "\x1b" not in terminal.until("will be cleared")
        terminal.type(" ")
        terminal.until("2 of 14.")
        terminal.type(" ")
        assert terminal.end() == 0


def test_nothing_of_a_paste_answers_the_next_question():
    with Terminal("--ask") as terminal:
        terminal.until("Paste")
        terminal.type(armour.write(BUNDLE) + "yes\n")
        terminal.until("Amount")
        terminal.type("21\n")
        terminal.until("heard <21>")
        assert terminal.end() == 0
    assert ANSWER.read_bytes() == BUNDLE


@pytest.mark.parametrize("gives_up", [False, True])
def test_frames_longer_than_a_terminal_line_are_pasted_one_by_one(gives_up):
    first, second = bbqr.frames(bundle_of(5300), 40)
    with Terminal("-") as terminal:
        terminal.until("Paste")
        terminal.type(second + "\r")
        terminal.until("1 of 2 frames")
        terminal.type("\x04" if gives_up else first + "\r")
        assert terminal.end() == (2 if gives_up else 0)
    assert gives_up or ANSWER.read_bytes() == bundle_of(5300)


def test_at_a_terminal_the_camera_has_a_mirror():
    film(pictures())
    with Terminal("--camera", "film.avi") as terminal:
        assert terminal.until("1 of 2 frames").count("\n") == 20
        assert terminal.end() == 0
