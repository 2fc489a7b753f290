"""The phone's page in Chromium, beside two real devices: what it downloads, how long it takes, what memory it needs."""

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
"""A browser takes some time to give back what a start has left behind."""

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
    """All processes that descend from one."""
    for task in Path(f"/proc/{pid}/task").glob("*"):
        with suppress(OSError):
            for child in map(int, (task / "children").read_text().split()):
                yield child
                yield from below(child)


def pss_mib(pid: int) -> float:
    """A process's own memory, and its part of what it shares."""
    words = Path(f"/proc/{pid}/smaps_rollup").read_text().split()
    return int(words[words.index("Pss:") + 1]) / 1024


def cpu_s(pid: int) -> float:
    """User and system time of all threads, those that ended too."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def page_process() -> int:
    """The renderer with the page and its workers: the busiest, as Chromium keeps idle ones too."""
    used = {}
    for pid in below(os.getpid()):
        with suppress(OSError):
            if b"--type=renderer" in Path(f"/proc/{pid}/cmdline").read_bytes():
                used[pid] = cpu_s(pid)
    return max(used, key=used.__getitem__)


@contextmanager
def sampled() -> Iterator[list[float]]:
    """The page's memory, ten times a second while the block runs."""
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
    """A plain web host that compresses nothing: its address, and the size of each body that it sent."""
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
    """Counted at the host, which also sees what the service worker fetches."""
    with hosted(page_folder()) as (url, sent), closing(Browser()) as browser:
        phone = browser.phone(url)
        phone.sees("Make this phone a signer", STARTS_S)
        first = sum(sent)
        phone.reload()
        phone.sees("Make this phone a signer", STARTS_S)
        time.sleep(3)  # the browser asks late whether there is a newer release
        return [("first download, MB", first / 1e6, 8), ("next start, bytes", sum(sent) - first, 0)]


def start(held: Held) -> float:
    """CPU seconds until the page is connected, in a new process: after a reload its code would be compiled already."""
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
    """From the tap until the asking device prints the transaction: seconds, and the page's CPU seconds."""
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
    time.sleep(3)  # its owner reads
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
    """A phone joins, is opened anew, pays and waits."""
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
    """What a Chromium's windows are called; asking does not attach to them."""
    with suppress(OSError, IndexError):  # it is still starting
        port = int((profile / "DevToolsActivePort").read_text().split()[0])
        with closing(HTTPConnection("127.0.0.1", port, timeout=10)) as line:
            line.request("GET", "/json/list")
            return " ".join(one["title"] for one in json.load(line.getresponse()))
    return ""


@contextmanager
def opened(url: str, profile: Path) -> Iterator[None]:
    """Chromium by itself, once the page has started in it."""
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
    """The driver costs memory in the page's process. Without it there is no passkey, and so no wallet."""
    with hosted(page_folder()) as (url, _), TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        with opened(url, Path(profile)):
            time.sleep(3)  # the release is written to disk
        with opened(url, Path(profile)):
            return [("waiting, no driver and no wallet, MiB", settled_mib(), 150)]


def lacking() -> str:
    """Why nothing can be measured here; "" where all is there."""
    try:
        page_folder()
    except ConfigError:
        return "`make phone` was not run"
    return missing() if sys.platform == "linux" else "it needs Linux's /proc"


def tables() -> tuple[Table, ...]:
    """Every figure beside its bar."""
    if why := lacking():
        print(f"the phone is not measured: {why}", file=sys.stderr)
        return ()
    rows = tuple(
        (what, found, bar, None if bar is None else "yes" if found <= bar else "NO")
        for what, found, bar in (*downloads(), *life(), *undriven())
    )
    notes = (
        f"times are medians of {TURNS} turns; load {os.getloadavg()[0]:.1f}",
        "PSS is lower while another Chromium runs and shares its code, and higher under the driver",
        "CPU and memory (PSS) are those of the page's process, with its workers; each start has a new one",
    )
    return (Table("phone", "The phone's page in Chromium", ("what", "measured", "bar", "met"), rows, notes),)
