"""A test phone in WebKitGTK, the iPhone's engine, driven by WebDriver. It supports some actions of
`browser.mjs`.

Under WebDriver it has no passkeys and no service worker, so `fit` adds a stub for each to a copy of the page.
"""

from __future__ import annotations

import base64
import json
import os
import shutil
import signal
import subprocess
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

from e2e.tour import free_port
from handset.browser import Browser

_NAMED = "[...document.querySelectorAll({})].find((one) => one.innerText.toLowerCase().includes({}) && !one.disabled)"


def missing() -> str:
    """Describe what WebKit tests lack on this machine, or return ""."""
    return (
        "" if shutil.which("WebKitWebDriver") and shutil.which("Xvfb") else "needs webkit2gtk-driver and xvfb"
    )


class WebKit(Browser):
    """One browser on its own display, for one phone."""

    def __init__(self) -> None:
        self._count, self._port, self._session, self._windows, self._at = 0, free_port(), "", {}, None
        quiet = {"stderr": subprocess.DEVNULL, "start_new_session": True}
        self._screen = subprocess.Popen(
            ["Xvfb", "-displayfd", "1", "-nolisten", "tcp"], stdout=subprocess.PIPE, **quiet
        )
        env = {
            **os.environ,
            "DISPLAY": f":{int(self._screen.stdout.readline())}",
            "WEBKIT_DISABLE_COMPOSITING_MODE": "1",
            "JSC_useOMGJIT": "0",  # compiling WebAssembly a second time costs more than a test gains
        }
        self._process = subprocess.Popen(["WebKitWebDriver", f"--port={self._port}"], env=env, **quiet)
        self._until(lambda: self._ask("GET", "/status"))
        self._session = f"/session/{self._ask('POST', '/session', capabilities={})['sessionId']}"

    def fit(self, page: Path) -> None:
        shutil.copy(Path(__file__).with_name("webkit_release.mjs"), page / "release.mjs")

    def _ask(self, method: str, path: str, **body: object):
        with closing(HTTPConnection("127.0.0.1", self._port, timeout=180)) as line:
            line.request(method, self._session + path, json.dumps(body) if method == "POST" else None)
            answer = line.getresponse()
            found = json.load(answer)["value"]
        assert answer.status == 200, found
        return found

    def _run(self, script: str):
        return self._ask("POST", "/execute/sync", script=f"return {script}", args=[])

    def _until(self, find, timeout_ms: float = 90_000):
        end = time.monotonic() + timeout_ms / 1000
        while time.monotonic() < end:
            with suppress(AssertionError, ConnectionError):  # the page is being loaded
                if found := find():
                    return found
            time.sleep(0.2)
        raise AssertionError("it did not come")

    def _with(self, tags: str, text: str, then: str = "0", timeout: float = 90_000) -> None:
        named = _NAMED.format(json.dumps(tags), json.dumps(text.lower()))
        self._until(lambda: self._run(f"((it) => it && ({then}, true))({named})"), timeout)

    def do(self, act: str, *, phone: int, **args):
        if self._at != phone and phone in self._windows:
            self._ask("POST", "/window", handle=self._windows[phone])
        self._at = phone
        match act:
            case "open" | "go":
                self._windows[phone] = self._ask("GET", "/window")
                self._ask("POST", "/url", url="about:blank")
                self._ask("POST", "/url", url=args["url"])
            case "tab":
                self._windows[args["url"]["phone"]] = self._ask("POST", "/window/new", type="tab")["handle"]
                self.do("go", phone=args["url"]["phone"], url=args["url"]["at"])
            case "sees":
                self._with("h1", args["heading"], timeout=args["timeout"])
            case "at":
                self._until(lambda: self._run("document.body.dataset.view") == args["view"], args["timeout"])
            case "reads":
                self._with("body", args["text"], timeout=args["timeout"])
            case "press":
                self._with("button", args["name"], "it.click()")
            case "unfold":
                self._with("summary", args["name"], "it.click()")
            case "type":
                self._with("label", args["label"], f"it.control.value = {json.dumps(args['text'])}")
            case "text":
                return self._run("document.body.innerText")
            case "run":
                return self._run(args["script"])
            case "reload":
                self._ask("POST", "/refresh")
            case "faults":
                hosts = "[...new Set(performance.getEntriesByType('resource').map((one) => new URL(one.name).host))]"
                return self._run(f"({{faults: window.faults?.splice(0) ?? [], hosts: {hosts}}})")
            case "picture":  # it is taken with the next frame, and a page at rest paints none
                self._run("void document.body.animate({opacity: [1, 0.99]}, 3000)")
                Path(args["path"]).write_bytes(base64.b64decode(self._ask("GET", "/screenshot")))
            case _:
                assert act == "close", act
        return None

    def close(self) -> None:
        os.killpg(self._process.pid, signal.SIGKILL)
        self._screen.terminate()
        self._process.wait()
        self._screen.communicate()
