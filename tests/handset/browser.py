"""A phone for tests: Chromium with a passkey, driven by what people see and touch (`browser.mjs`)."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

__all__ = ["Browser", "Phone", "missing"]

HERE = Path(__file__).parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
PACKAGES = CACHE / "assent" / "peers" / "browser"
"""Where `make browser` puts them."""


def missing() -> str:
    """What a browser test lacks on this machine; "" where all is there."""
    if not shutil.which("node"):
        return "node is not installed"
    if not _chromium():
        return "chromium is not installed"
    return "" if (PACKAGES / "node_modules" / "playwright-core").is_dir() else "`make browser` was not run"


def _chromium(*, is_light: bool = False) -> str:
    light = is_light and shutil.which("chromium-headless-shell")
    return os.environ.get("ASSENT_CHROMIUM") or light or shutil.which("chromium") or ""


class Browser:
    """One process of Chromium for all phones of a run."""

    def __init__(self, *, is_light: bool = False) -> None:
        """A light one draws no window around the page, and compiles WebAssembly only once: not for measuring."""
        known = {"ASSENT_CHROMIUM": _chromium(is_light=is_light), "ASSENT_BROWSER_PACKAGES": str(PACKAGES)}
        self._process = subprocess.Popen(
            ["node", str(HERE / "browser.mjs"), *(["--js-flags=--liftoff-only"] if is_light else [])],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={**os.environ, **known},
            text=True,
        )
        self._count = 0

    def do(self, act: str, **args: object) -> object:
        """One act, to its end; AssertionError with the browser's words when it fails."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(json.dumps({"act": act, **args}) + "\n")
        self._process.stdin.flush()
        line = self._process.stdout.readline()
        assert line, "the browser has ended"
        said = json.loads(line)
        assert "error" not in said, f"{act} {args}: {said['error']}"
        return said["reply"]

    def fit(self, page: Path) -> None:
        """Make a copy of the page one that this browser can run: Chromium runs it as it is."""

    def phone(self, url: str, **how: object) -> Phone:
        """A new phone, with storage and passkeys of its own, that opens this page."""
        self._count += 1
        self.do("open", phone=self._count, url=url, **how)
        return Phone(self, self._count)

    def close(self) -> None:
        """End Chromium; a driver that lingers is killed, and Chromium ends with the pipe to it."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(30)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


class Phone:
    """What its owner does, and sees."""

    def __init__(self, browser: Browser, number: int) -> None:
        self._browser, self._number = browser, number

    def _do(self, act: str, **args: object) -> object:
        return self._browser.do(act, phone=self._number, **args)

    def sees(self, heading: str, timeout_s: float = 90) -> None:
        """Wait until this heading stands above the page."""
        try:
            self._do("sees", heading=heading, timeout=timeout_s * 1000)
        except AssertionError as late:
            raise AssertionError(f"not seen: {heading!r}\n{self.text}\n{self.faults()}") from late

    def reads(self, text: str, timeout_s: float = 90) -> None:
        """Wait until this text stands on the page."""
        try:
            self._do("reads", text=text, timeout=timeout_s * 1000)
        except AssertionError as late:
            raise AssertionError(f"not read: {text!r}\n{self.text}\n{self.faults()}") from late

    def press(self, name: str) -> None:
        """Touch the button of this name."""
        self._do("press", name=name)

    def type(self, label: str, text: str) -> None:
        """Fill the field of this label."""
        self._do("type", label=label, text=text)

    def keys(self, *keys: str) -> None:
        """Press these on a keyboard."""
        self._do("keys", keys=keys)

    def tick(self, name: str) -> None:
        """Touch the box of this name."""
        self._do("press", name=name, role="checkbox")

    def choose(self, label: str, file: Path) -> None:
        """Give a file to the field of this label."""
        self._do("choose", label=label, file=str(file))

    def reload(self) -> None:
        """Close the page and open it again."""
        self._do("reload")

    def go(self, url: str) -> None:
        """Leave the page altogether, and open this one."""
        self._do("go", url=url)

    def face(self, *, knows: bool) -> None:
        """Whether the phone recognises its owner from now on."""
        self._do("face", knows=knows)

    def offline(self, *, off: bool) -> None:
        """Take the phone's network away, or give it back."""
        self._do("offline", off=off)

    def run(self, script: str) -> object:
        """What a script in the page answers."""
        return self._do("run", script=script)

    def another_window(self, url: str) -> Phone:
        """A second window of the same phone."""
        self._browser._count += 1
        self._do("tab", url={"phone": self._browser._count, "at": url})
        return Phone(self._browser, self._browser._count)

    def picture(self, path: Path, *, whole: bool = True) -> None:
        """What stands on the screen, as a PNG; `whole` with what must be scrolled to."""
        self._do("picture", path=str(path), whole=whole)

    def resize(self, width: int, height: int, *, dark: bool = False) -> None:
        """Another screen."""
        self._do("resize", width=width, height=height, dark=dark)

    @property
    def text(self) -> str:
        """All that can be read."""
        return str(self._do("text"))

    def faults(self) -> tuple[list[str], list[str]]:
        """What the console complained of since the last look, and every host that was asked for anything."""
        found = self._do("faults")
        assert isinstance(found, Mapping)
        return found["faults"], found["hosts"]

    def misfits(self) -> object:
        """What stands out of the screen, and what is too small for a finger."""
        return self._do("misfits")

    def unfit(self) -> list[object]:
        """What axe-core finds serious for people who cannot see or use a screen as others do."""
        found = self._do("axe")
        assert isinstance(found, list)
        return [one for one in found if one["impact"] in {"serious", "critical"}]

    def close(self) -> None:
        """Throw the phone away, with all that it stored."""
        self._do("close")
