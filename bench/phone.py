"""Download size, latency and memory of the phone's page in Chromium, paired with two real devices."""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from e2e.joined import FRIEND, root_of
from handset.browser import Browser, Phone, missing
from handset.holding import STARTS_S, Held

from assent._device.phone.page_files import page_folder
from bench.table import Cell, Table
from cluster.errors import ConfigError
from cluster.protocol.wallets.backup import read_backup
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt

STARTS, WAITS, PAYMENTS = 7, 3, 5
"""How often the page starts, after how many of those starts it idles, and how many payments it approves."""

SETTLES_S = 40
"""Seconds to wait for the browser to free the memory that start-up used."""

DOWNLOAD = "first download, MB"
DOWNLOAD_AGAIN = "download at the next start, bytes"
CONNECTED = 'icon to "connected", CPU s'
CONNECTED_ALL = "the same with Chromium's other processes, CPU s"
SETTLED = f'icon to {SETTLES_S} s after "connected", CPU s'
WAITING = "waiting after a start, MiB"
JOINED = "waiting just after joining, MiB"
PEAK = "peak while joining, MiB"
SIGNED = "tap to signed, s"
SIGNED_CPU = "tap to signed, CPU s"
ROWS = (
    DOWNLOAD,
    DOWNLOAD_AGAIN,
    CONNECTED,
    CONNECTED_ALL,
    SETTLED,
    WAITING,
    JOINED,
    PEAK,
    SIGNED,
    SIGNED_CPU,
)

LIMITS = {DOWNLOAD: 9, DOWNLOAD_AGAIN: 0}

# The driver's own searches would run in the page's process and count as its work.
APPEARS = """new Promise((done, late) => {
  const look = () => document.querySelector(%r) && (observer.disconnect(), done());
  const observer = new MutationObserver(look);
  observer.observe(document, { subtree: true, childList: true, attributes: true });
  setTimeout(() => late(new Error("it did not appear")), 90_000);
  look();
})"""
UNLOCK = "(document.querySelector('main button.key') ?? document.querySelector('main button')).click()"
GO = 'void setTimeout(() => location.replace("{}"))'
NOTE_TAP = 'addEventListener("click", () => { window.tappedAt = Date.now(); }, { capture: true, once: true })'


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


def appears(phone: Phone, selector: str) -> None:
    """Wait for an element, also across a change of page."""
    end = time.monotonic() + STARTS_S
    while True:
        try:
            phone.run(APPEARS % selector)
        except AssertionError as error:
            if "context was destroyed" not in str(error) or time.monotonic() > end:
                raise
        else:
            return


@dataclass
class Subject:
    """The page with its browser and wallet, and its measurements by row."""

    page: Path
    held: Held
    seen: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))

    @property
    def browser_pid(self) -> int:
        """The driver's process, from which all of this Chromium's descend."""
        return self.held.browser._process.pid

    @property
    def pid(self) -> int:
        """The process that runs the page and its workers."""
        return page_process(self.browser_pid)

    def download(self) -> None:
        """Count the bytes at the server, so that the service worker's requests are included."""
        with hosted(self.page) as (url, sent), closing(self.held.browser.phone(url)) as phone:
            appears(phone, "body[data-view=join]")
            first = sum(sent)
            phone.reload()
            appears(phone, "body[data-view=join]")
            time.sleep(3)  # the browser checks for a new release after a delay
            self.seen[DOWNLOAD].append(first / 1e6)
            self.seen[DOWNLOAD_AGAIN].append(sum(sent) - first)

    def join(self) -> None:
        """Pair the phone, and stop the third device so that every payment needs the phone."""
        with sampled(self.browser_pid) as joining:
            self.held.join()
        self.seen[PEAK].append(max(joining))
        self.held.devices.run("offline", "stop")

    def start(self) -> None:
        """Start the page in a new process, since a reload reuses compiled code, and unlock it."""
        phone, browser, ended = self.held.phone, self.browser_pid, self.pid
        with TemporaryDirectory() as empty, hosted(Path(empty)) as (url, _):
            phone.run(GO.format(url.replace("localhost", "127.0.0.1")))
            phone.sees("Directory listing")
        with suppress(ProcessLookupError):
            os.kill(ended, signal.SIGKILL)  # as a phone does; the service worker would keep it alive
        time.sleep(1)
        before = cpu_below(browser)
        phone.run(GO.format(self.held.page or f"http://{self.held.door}/"))
        appears(phone, "body[data-view=locked]")
        phone.run(UNLOCK)
        appears(phone, "body[data-view=home] #line.up")
        self.seen[CONNECTED].append(cpu_s(self.pid))
        self.seen[CONNECTED_ALL].append(sum(s - before.get(pid, 0) for pid, s in cpu_below(browser).items()))

    def pay(self, number: int) -> None:
        """Approve a payment, and time it from the tap to the signed transaction."""
        held, sats = self.held, 500_000 + 1_000 * number
        at = held.gives("sign", str(self._psbt(number, sats)), "--tx")
        request = at.see(r"request ([0-9a-f]{16})")[1]
        at.see("waiting for home's owner|home: asks")
        agrees = held.gives("approve", request, "--yes")
        assert agrees.end() == 0, agrees.screen
        held.phone.press("asks to")
        time.sleep(2)  # the owner reads the request
        held.phone.run(NOTE_TAP)
        pid = self.pid
        before = cpu_s(pid)
        held.phone.press("Approve")
        at.see(r"\n0[12]0000000001[0-9a-f]+\n")
        signed_at, used = time.time(), cpu_s(pid) - before
        assert at.end() == 0, at.screen
        self.seen[SIGNED].append(signed_at - held.phone.run("window.tappedAt") / 1000)
        self.seen[SIGNED_CPU].append(used)
        held.phone.press("Done")

    def _psbt(self, number: int, sats: int) -> Path:
        backup = root_of(self.held.devices, "home").backup_dir / "savings.json"
        public = read_backup(backup.read_bytes())[1].public
        coin = Coin(OutPoint(bytes([number + 1]) * 32, 0), 1_000_000, WalletPath(0, 0))
        paid = Payment.to_address(FRIEND, sats, Network.REGTEST)
        file = self.held.root / f"{number}.psbt"
        file.write_bytes(
            build_psbt(public, coins=[coin], payments=[paid], fee_sats=1_000, change=WalletPath(1, number))
        )
        return file


def measure(subject: Subject) -> None:
    """Let the phone pair, restart, idle and approve payments."""
    subject.download()
    subject.join()
    time.sleep(SETTLES_S)
    subject.seen[JOINED].append(memory_mib(subject.pid))
    for turn in range(STARTS):
        print(f"  start {turn + 1} of {STARTS}", file=sys.stderr, flush=True)
        subject.start()
        if turn >= STARTS - WAITS:
            time.sleep(SETTLES_S)
            subject.seen[WAITING].append(memory_mib(subject.pid))
            subject.seen[SETTLED].append(cpu_s(subject.pid))
    for turn in range(PAYMENTS):
        subject.pay(turn)


def row(name: str, figures: Sequence[float]) -> tuple[Cell, ...]:
    """Return the median, its limit, and whether that is met."""
    limit = LIMITS.get(name)
    return (
        name,
        median(figures),
        limit,
        None if limit is None else "yes" if median(figures) <= limit else "NO",
    )


def lacking() -> str:
    """Return the reason that the phone cannot be measured here, or "" if it can."""
    try:
        page_folder()
    except ConfigError:
        return "`make phone` was not run"
    return missing() if sys.platform == "linux" else "it needs Linux's /proc"


def tables() -> tuple[Table, ...]:
    """Return the phone table."""
    if reason := lacking():
        print(f"the phone is not measured: {reason}", file=sys.stderr)
        return ()
    with TemporaryDirectory(prefix="assent-phone-") as root, closing(Browser()) as browser:
        subject = Subject(page_folder(), Held(Path(root), browser))
        with closing(subject.held.devices):
            measure(subject)
    rows = tuple(row(name, subject.seen[name]) for name in ROWS)
    notes = (
        f"medians of {STARTS} starts, {WAITS} waits and {PAYMENTS} payments; load {os.getloadavg()[0]:.1f}",
        "CPU and memory (anonymous and shared, without mapped files) are those of the page's process, with its workers",
    )
    columns = ("what", "figure", "limit", "met")
    has_failed = any(cells[-1] == "NO" for cells in rows)
    return (Table("phone", "The phone's page in Chromium", columns, rows, notes, has_failed),)


# The CPU time and memory of Chromium's processes, from Linux's /proc.


def below(pid: int) -> Iterator[int]:
    """Yield the ids of all descendants of process `pid`."""
    for task in Path(f"/proc/{pid}/task").glob("*"):
        with suppress(OSError):
            for child in map(int, (task / "children").read_text().split()):
                yield child
                yield from below(child)


def memory_mib(pid: int) -> float:
    """Return a process's resident or swapped memory that no file backs, in MiB.

    Unlike the proportional set size (PSS), it does not fall while another Chromium maps the same program.
    """
    fields = Path(f"/proc/{pid}/status").read_text().split()
    return sum(int(fields[fields.index(name) + 1]) for name in ("RssAnon:", "RssShmem:", "VmSwap:")) / 1024


def cpu_s(pid: int) -> float:
    """Return a process's user and system CPU seconds, including threads that have exited."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def cpu_below(browser: int, kind: bytes = b"") -> dict[int, float]:
    """Return the CPU seconds of each descendant of process `browser` whose command line contains `kind`."""
    used = {}
    for pid in below(browser):
        with suppress(OSError):
            if kind in Path(f"/proc/{pid}/cmdline").read_bytes():
                used[pid] = cpu_s(pid)
    return used


def page_process(browser: int) -> int:
    """Return the pid of the renderer that runs the page: the busiest one, since Chromium also keeps idle ones."""
    used = cpu_below(browser, b"--type=renderer")
    return max(used, key=used.__getitem__)


@contextmanager
def sampled(browser: int) -> Iterator[list[float]]:
    """Sample the page's memory (MiB) ten times a second during the `with` block."""
    seen: list[float] = []
    ended = threading.Event()

    def sample() -> None:
        while not ended.wait(0.1):
            with suppress(OSError, ValueError):  # no page yet
                seen.append(memory_mib(page_process(browser)))

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield seen
    finally:
        ended.set()
        thread.join()
