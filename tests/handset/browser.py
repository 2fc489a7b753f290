"""A test phone: Chromium with a virtual passkey, driven through the visible page (`browser.mjs`)."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

__all__ = ["Browser", "Phone", "missing"]

HERE = Path(__file__).parent
WAIT_S = float(os.environ.get("ASSENT_BROWSER_WAIT_S", "90"))
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
PACKAGES = CACHE / "assent" / "peers" / "browser"
"""Where `make browser` installs the browser and its driver."""

TERMINAL_TEXT = re.compile(
    r"\S*(?:[_`]|\bpolicy-|\.(?:yaml|json|db|py|mjs|psbt|bundle)\b|\bassent [a-z]|(?<!\w)--[a-z]|\bundefined\b|\bNaN\b"
    r"|missing (?:text|value))\S*"
)


def missing() -> str:
    """Describe what browser tests lack on this machine, or return ""."""
    if not shutil.which("node"):
        return "node is not installed"
    if not _chromium():
        return "chromium is not installed"
    return "" if (PACKAGES / "node_modules" / "playwright-core").is_dir() else "`make browser` was not run"


def _chromium(*, is_light: bool = False) -> str:
    light = is_light and shutil.which("chromium-headless-shell")
    return os.environ.get("ASSENT_CHROMIUM") or light or shutil.which("chromium") or ""


class Browser:
    """One Chromium process, shared by all phones of a run."""

    def __init__(self, *, is_light: bool = False) -> None:
        """Start Chromium. Light mode has no window and compiles WebAssembly only once, so do not benchmark it."""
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
        """Run one driver action. Raise AssertionError with the browser's message if it fails."""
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
        """Adapt a copy of the page to this browser. Chromium needs no changes."""

    def phone(self, url: str, **how: object) -> Phone:
        """Open the page on a new phone with its own storage and passkeys."""
        self._count += 1
        self.do("open", phone=self._count, url=url, **how)
        return Phone(self, self._count)

    def close(self) -> None:
        """Stop Chromium. A driver that hangs is killed, and Chromium exits when its pipe closes."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(30)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


class Phone:
    """One phone, with the actions available to its owner."""

    def __init__(self, browser: Browser, number: int) -> None:
        self._browser, self._number = browser, number

    def _do(self, act: str, **args: object) -> object:
        return self._browser.do(act, phone=self._number, **args)

    def sees(self, heading: str, timeout_s: float = WAIT_S) -> None:
        """Wait until the page has this heading."""
        try:
            self._do("sees", heading=heading, timeout=timeout_s * 1000)
        except AssertionError as late:
            raise AssertionError(f"not seen: {heading!r}\n{self.text}\n{self.faults()}") from late

    def at(self, view: str, timeout_s: float = WAIT_S) -> None:
        """Wait until the page shows the view with this name."""
        try:
            self._do("at", view=view, timeout=timeout_s * 1000)
        except AssertionError as late:
            raise AssertionError(f"not at: {view!r}\n{self.text}\n{self.faults()}") from late

    def reads(self, text: str, timeout_s: float = WAIT_S) -> None:
        """Wait until this text appears on the page."""
        try:
            self._do("reads", text=text, timeout=timeout_s * 1000)
        except AssertionError as late:
            raise AssertionError(f"not read: {text!r}\n{self.text}\n{self.faults()}") from late

    def idle(self) -> None:
        """Wait until the action of the last button has ended."""
        self.run(
            "new Promise((done) => setInterval(() => document.querySelector('[aria-busy]') || done(), 50))"
        )

    def press(self, name: str) -> None:
        """Tap the button with this name."""
        try:
            self._do("press", name=name)
        except AssertionError as late:
            raise AssertionError(f"not pressed: {name!r}\n{self.text}\n{self.faults()}") from late

    def type(self, label: str, text: str) -> None:
        """Fill in the field with this label."""
        self._do("type", label=label, text=text)

    def keys(self, *keys: str) -> None:
        """Press these keyboard keys."""
        self._do("keys", keys=keys)

    def tick(self, name: str, role: str = "checkbox") -> None:
        """Tap the checkbox or radio button with this name."""
        self._do("press", name=name, role=role)

    def unfold(self, summary: str = "Details") -> None:
        """Open the folded part with this heading."""
        self._do("unfold", name=summary)

    def choose(self, label: str, file: Path) -> None:
        """Select a file in the field with this label."""
        self._do("choose", label=label, file=str(file))

    def reload(self) -> None:
        """Close the page and open it again."""
        self._do("reload")

    def go(self, url: str) -> None:
        """Leave the current page and open this one."""
        self._do("go", url=url)

    def face(self, *, knows: bool) -> None:
        """Set whether biometric verification succeeds."""
        self._do("face", knows=knows)

    def offline(self, *, off: bool) -> None:
        """Disconnect or reconnect the phone's network."""
        self._do("offline", off=off)

    def run(self, script: str) -> object:
        """Evaluate a script in the page and return its result."""
        return self._do("run", script=script)

    def another_window(self, url: str) -> Phone:
        """Open a second window on the same phone."""
        self._browser._count += 1
        self._do("tab", url={"phone": self._browser._count, "at": url})
        return Phone(self._browser, self._browser._count)

    def picture(self, path: Path, *, whole: bool = True) -> None:
        """Take a PNG screenshot; with `whole`, of the full scrollable page."""
        self._do("picture", path=str(path), whole=whole)

    def resize(self, width: int, height: int, *, dark: bool = False) -> None:
        """Change the screen's dimensions."""
        self._do("resize", width=width, height=height, dark=dark)

    @property
    def text(self) -> str:
        """Return the visible text."""
        return str(self._do("text"))

    def faults(self) -> tuple[list[str], list[str]]:
        """Return the console errors since the last call, and every host that was contacted."""
        found = self._do("faults")
        assert isinstance(found, Mapping)
        return found["faults"], found["hosts"]

    def misfits(self) -> object:
        """List the elements that overflow the screen or are too small to tap."""
        return self._do("misfits")

    def terminal_text(self) -> list[str]:
        """List what belongs in a terminal: underscores, backticks, tags, file names, commands and options."""
        return TERMINAL_TEXT.findall(str(self._do("ownText")))

    def unfit(self) -> list[object]:
        """List the serious accessibility violations that axe-core finds."""
        found = self._do("axe")
        assert isinstance(found, list)
        return [one for one in found if one["impact"] in {"serious", "critical"}]

    def close(self) -> None:
        """Discard the phone and its storage."""
        self._do("close")
