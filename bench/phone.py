"""Download size, latency and memory of the phone's page in Chromium, paired with two real devices."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from http.client import HTTPConnection
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from e2e.joined import FRIEND, root_of
from handset.browser import Browser, _chromium, missing
from handset.holding import STARTS_S, Held

from assent._device.page_files import page_folder
from bench.table import Table
from cluster.errors import ConfigError
from cluster.wallets.backup import read_backup
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt

TURNS = 5
SETTLES_S = 40
"""Seconds to wait for the browser to free the memory that start-up used."""

ALONE = (
    "--headless",
    "--remote-debugging-port=0",
    "--no-first-run",
    *(f"--disable-{what}" for what in ("gpu", "quic", "background-networking", "component-update", "sync")),
)

Row = tuple[str, float, int | None]

CONNECTED = """new Promise((done, late) => {
  const look = () => (document.querySelector("#line.up") ? done() : setTimeout(look, 50));
  setTimeout(() => late(new Error("not connected")), 60_000);
  look();
})"""
GO = 'void setTimeout(() => location.replace("{}"))'
NOTE_TAP = 'addEventListener("click", () => { window.tappedAt = Date.now(); }, { capture: true, once: true })'


def below(pid: int) -> Iterator[int]:
    """Yield the ids of all descendants of process `pid`."""
    for task in Path(f"/proc/{pid}/task").glob("*"):
        with suppress(OSError):
            for child in map(int, (task / "children").read_text().split()):
                yield child
                yield from below(child)


def pss_mib(pid: int) -> float:
    """Return the proportional set size (PSS) of a process, in MiB."""
    fields = Path(f"/proc/{pid}/smaps_rollup").read_text().split()
    return int(fields[fields.index("Pss:") + 1]) / 1024


def cpu_s(pid: int) -> float:
    """Return a process's user and system CPU seconds, including threads that have exited."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def page_process() -> int:
    """Return the pid of the renderer that runs the page: the busiest one, since Chromium also keeps idle ones."""
    used = {}
    for pid in below(os.getpid()):
        with suppress(OSError):
            if b"--type=renderer" in Path(f"/proc/{pid}/cmdline").read_bytes():
                used[pid] = cpu_s(pid)
    return max(used, key=used.__getitem__)


@contextmanager
def sampled() -> Iterator[list[float]]:
    """Sample the page's memory (MiB) ten times a second during the `with` block."""
    seen: list[float] = []
    ended = threading.Event()

    def sample() -> None:
        while not ended.wait(0.1):
            with suppress(OSError, ValueError):  # no page yet
                seen.append(pss_mib(page_process()))

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield seen
    finally:
        ended.set()
        thread.join()


@contextmanager
def hosted(folder: Path) -> Iterator[tuple[str, list[int]]]:
    """Serve `folder` without compression. Yield the URL and a list that collects each response's body size."""
    sent: list[int] = []

    class Counting(SimpleHTTPRequestHandler):
        def copyfile(self, source: Any, outputfile: Any) -> None:
            sent.append(outputfile.write(source.read()))

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Counting, directory=folder)) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://localhost:{server.server_port}/", sent
        finally:
            server.shutdown()


def downloads() -> list[Row]:
    """Return the download sizes, counted at the server so that the service worker's requests are included."""
    with hosted(page_folder()) as (url, sent), closing(Browser()) as browser:
        phone = browser.phone(url)
        phone.sees("Make this phone a signer", STARTS_S)
        first = sum(sent)
        phone.reload()
        phone.sees("Make this phone a signer", STARTS_S)
        time.sleep(3)  # the browser checks for a new release after a delay
        return [("first download, MB", first / 1e6, 8), ("next start, bytes", sum(sent) - first, 0)]


def start(held: Held) -> float:
    """Return the CPU seconds until the page connects, in a new process, since a reload reuses compiled code."""
    ended = page_process()
    with TemporaryDirectory() as empty, hosted(Path(empty)) as (url, _):
        held.phone.run(GO.format(url.replace("localhost", "127.0.0.1")))
        held.phone.sees("Directory listing")
    with suppress(ProcessLookupError):
        os.kill(ended, signal.SIGKILL)  # as a phone does; the service worker would keep it alive
    time.sleep(1)
    held.phone.run(GO.format(f"http://{held.door}/"))
    held.phone.sees("is locked", STARTS_S)
    held.phone.press("Open with face or finger")
    held.phone.run(CONNECTED)
    return cpu_s(page_process())


def payment(held: Held, number: int) -> tuple[float, float]:
    """Approve a payment. Return the seconds from the tap to the signed transaction, and the page's CPU seconds."""
    public = read_backup((root_of(held.devices, "home").backup_dir / "savings.json").read_bytes())[1].public
    coin = Coin(OutPoint(bytes([number + 1]) * 32, 0), 1_000_000, WalletPath(0, 0))
    paid = Payment.to_address(FRIEND, 500_000, Network.REGTEST)
    file = held.root / f"{number}.psbt"
    file.write_bytes(
        build_psbt(public, coins=[coin], payments=[paid], fee_sats=1_000, change=WalletPath(1, number))
    )
    at = held.devices.begin("home", "sign", str(file), "--tx")
    at.answer("Passphrase: ", "the passphrase of home")
    request = at.see(r"request ([0-9a-f]{16})")[1]
    at.see("home: asks")
    agrees = held.devices.begin("home", "approve", request, "--yes")
    held.devices.typed["asking"] = at  # so that it is ended with the others
    agrees.answer("Passphrase: ", "the passphrase of home")
    assert agrees.end() == 0, agrees.screen
    held.phone.press("asks to pay")
    held.phone.sees("asks to pay")
    time.sleep(3)  # the owner reads the request
    held.phone.run(NOTE_TAP)
    pid = page_process()
    before = cpu_s(pid)
    held.phone.press("Approve with face or finger")
    at.see(r"\n0[12]0000000001[0-9a-f]+\n")
    signed_at, used = time.time(), cpu_s(pid) - before
    assert at.end() == 0, at.screen
    held.phone.press("Done")
    return signed_at - held.phone.run("window.tappedAt") / 1000, used


def settled_mib() -> float:
    time.sleep(SETTLES_S)
    return pss_mib(page_process())


def life() -> list[Row]:
    """Return the measurements of a phone that pairs, restarts, idles and approves payments."""
    with ExitStack() as stack:
        root = Path(stack.enter_context(TemporaryDirectory(prefix="assent-phone-")))
        held = Held(root, stack.enter_context(closing(Browser())))
        stack.callback(held.devices.close)
        with sampled() as joining:
            held.join()
        held.devices.run("offline", "stop")
        joined = settled_mib()
        starts = [start(held)]
        waiting = settled_mib()
        starts += [start(held) for _ in range(TURNS - 1)]
        seconds, used = zip(*(payment(held, number) for number in range(TURNS)), strict=True)
    return [
        ('icon to "connected", CPU s', median(starts), 5),
        ("tap to signed, s", median(seconds), 1),
        ("tap to signed, CPU s of the page", median(used), None),
        ("waiting after a start, MiB", waiting, 150),
        ("waiting just after joining, MiB", joined, 150),
        ("peak while joining, MiB", max(joining), 300),
    ]


def titles(profile: Path) -> str:
    """Return Chromium's window titles, without attaching a debugger to the pages."""
    with suppress(OSError, IndexError):  # it is still starting
        port = int((profile / "DevToolsActivePort").read_text().split()[0])
        with closing(HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
            connection.request("GET", "/json/list")
            return " ".join(window["title"] for window in json.load(connection.getresponse()))
    return ""


@contextmanager
def opened(url: str, profile: Path) -> Iterator[None]:
    """Run Chromium without the test driver, and enter the `with` block once the page has started."""
    (profile / "DevToolsActivePort").unlink(missing_ok=True)
    as_root = ("--no-sandbox",) if os.geteuid() == 0 else ()
    command = [_chromium(), *ALONE, *as_root, f"--user-data-dir={profile}", url]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as browser:
        try:
            end = time.monotonic() + STARTS_S
            while "Make this phone a signer" not in titles(profile):
                assert time.monotonic() < end, "the page does not start"
                time.sleep(0.5)
            yield
        finally:
            browser.terminate()


def undriven() -> list[Row]:
    """Return the idle memory without the test driver's overhead. No passkey, and so no wallet, is available then."""
    with hosted(page_folder()) as (url, _), TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        with opened(url, Path(profile)):
            time.sleep(3)  # the release is written to disk
        with opened(url, Path(profile)):
            return [("waiting, no driver and no wallet, MiB", settled_mib(), 150)]


def lacking() -> str:
    """Return the reason that the phone cannot be measured here, or "" if it can."""
    try:
        page_folder()
    except ConfigError:
        return "`make phone` was not run"
    return missing() if sys.platform == "linux" else "it needs Linux's /proc"


def tables() -> tuple[Table, ...]:
    """Return the phone table, with each measurement beside its target."""
    if reason := lacking():
        print(f"the phone is not measured: {reason}", file=sys.stderr)
        return ()
    rows = tuple(
        (what, measured, bar, None if bar is None else "yes" if measured <= bar else "NO")
        for what, measured, bar in (*downloads(), *life(), *undriven())
    )
    notes = (
        f"times are medians of {TURNS} turns; load {os.getloadavg()[0]:.1f}",
        "PSS is lower while another Chromium runs and shares its code, and higher under the driver",
        "CPU and memory (PSS) are those of the page's process, with its workers; each start has a new one",
    )
    return (Table("phone", "The phone's page in Chromium", ("what", "measured", "bar", "met"), rows, notes),)
