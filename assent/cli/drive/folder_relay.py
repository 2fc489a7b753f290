"""Exchange a set-up's bundles through a folder, while the inviting command goes on and asks its questions."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread

import click

from assent._device.joining.exchange import Exchange
from assent._device.joining.steps import step_of
from assent.cli.drive import removable_media
from assent.cli.drive.folder import Folder
from assent.cli.drive.step_lines import there_line
from assent.events import Level
from cluster.errors import ClusterError, UsageError, Waiting, one_line
from cluster.features.airgap.device.envelope import Content, unwrap

__all__ = ["FolderRelay", "out_option"]

POLL_S = 0.5
_QUIET_TRIES = 40
"""How often an error may recur before it is shown. Processes are unreachable for a while as they start."""


out_option = click.option(
    "--out",
    type=click.Path(path_type=Path),
    metavar="FOLDER",
    help="Folder on the drive that you carry to the air-gapped signer. The command writes each bundle there, and "
    "waits for each answer (default: use `assent offline export` and `import` in another terminal).",
)


class _Stopped(Exception):
    """The command has ended while the thread waited for the drive."""


class FolderRelay:
    """Writes each signer's next bundle as `to-NAME.bundle`, and passes on the answers in `from-*.bundle`."""

    def __init__(self, path: Path, talk: Callable[[str, Level], None]) -> None:
        removable_media.check_folder(path)
        self.folder, self._talk = Folder(path, talk, self._pause), talk
        self._stop = Event()
        self._thread: Thread | None = None
        self._written: dict[str, bytes] = {}
        self._unchecked: list[Content] = []
        self._undelivered: list[Content] = []
        self._errors: Counter[str] = Counter()
        self._introduced: set[str] = set()

    def start(self, exchange: Exchange) -> None:
        """Begin the exchange in a thread, unless it has begun."""
        if self._thread is None:
            self._thread = Thread(target=self._run, args=(exchange,), daemon=True)
            self._thread.start()

    def __enter__(self) -> None:
        """Begin the block within which `start` may be called."""

    def __exit__(self, failure: type[BaseException] | None, *details: object) -> None:
        """End the thread. Unless the block failed, wait for that, so that the caller may use the folder."""
        self._stop.set()
        if failure is None and self._thread is not None:
            self._thread.join()
            self._stop.clear()

    def read_answers(self, exchange: Exchange) -> None:
        """Pass on the new answers in the folder. After an error, the next call tries them again."""
        self.folder.poll("from-*.bundle", self._unchecked.append)
        while self._unchecked:
            try:
                self._check(exchange, self._unchecked[0])
            except UsageError as error:
                self._talk(one_line(f"skipped an answer in {self.folder.path}: {error}"), Level.WARNING)
            del self._unchecked[0]
        while self._undelivered:
            exchange.deliver(self._undelivered[0])
            del self._undelivered[0]

    def write(self, name: str, bundle: bytes) -> None:
        """Write a signer's bundle, and then tell the owner to carry it."""
        self.folder.put(f"to-{name}.bundle", bundle)
        self._written[name] = bundle
        self._errors.clear()
        self._talk("\n" + there_line(bundle, "the drive", name), Level.APPROVAL)
        if name not in self._introduced:
            self._introduced.add(name)
            command = one_line(f"assent offline join {shlex.quote(str(self.folder.path))}")
            self._talk(
                f"Keep this running there, with that device's path to the folder: {command}", Level.INFO
            )

    def remove_files(self, name: str) -> None:
        """Delete the bundle and the answer of a signer whose set-up is over."""
        for start in ("to", "from"):
            with suppress(OSError):
                (self.folder.path / f"{start}-{name}.bundle").unlink()

    def _run(self, exchange: Exchange) -> None:
        while not self._stop.is_set():
            try:
                self.read_answers(exchange)
                self._write_bundles(exchange)
            except _Stopped:
                return
            except ClusterError as error:
                self._errors[str(error)] += 1
                if self._errors[str(error)] == _QUIET_TRIES:
                    self._talk(str(error), Level.INFO if isinstance(error, Waiting) else Level.WARNING)
            self._stop.wait(POLL_S)

    def _write_bundles(self, exchange: Exchange) -> None:
        for name in exchange.signers():
            if name in self._written:
                self.folder.restore(f"to-{name}.bundle", self._written[name])
            elif (bundle := exchange.bundle_for(name)) is not None:
                self.write(name, bundle)

    def _check(self, exchange: Exchange, answer: Content) -> None:
        name, step = exchange.sender_of(answer), step_of(answer)
        awaited = step_of(unwrap(self._written[name])) if name in self._written else None
        if step is not None and awaited is not None and step.number < awaited.number:
            raise UsageError(
                f"it is from step {step.number}; carry the drive to {name}", code="bundle-outdated"
            )
        self._written.pop(name, None)
        self._undelivered.append(answer)
        if step is not None and step.number < step.total:
            self._talk(
                f"Read the answer of {name}. Leave the drive here until the next step is shown.", Level.INFO
            )

    def _pause(self, seconds: float) -> None:
        if self._stop.wait(seconds):
            raise _Stopped
