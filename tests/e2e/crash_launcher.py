"""Run `assent`, trace what it does, and kill it at a chosen moment as a power cut would.

Tests start this file instead of the program, which has no crash hooks of its own. It wraps `Store.append` and the
`send` of both kinds of connection, through which all writes and messages pass. To crash in the middle of a step,
it also wraps PSBT parsing and judging.

    python crash_launcher.py PLAN TRACE ARGUMENT...

PLAN is an optional file that names one `Moment`, and is deleted when that moment comes. TRACE gets one line of
JSON for each commit and each sent message.
"""

from __future__ import annotations

import json
import os
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec

LEAVE_S = 0.05
"""How long a sent message gets to leave the process before it is killed."""


@dataclass(frozen=True, slots=True)
class Moment:
    """A crash point: the event (`record`, `letter` or `call`), its kind, its count, and `before` or `after`.

    Events are counted from when the plan was written. Before a record, its transaction is open but not
    committed; after it, the record is committed but nothing is sent. Before a message, all earlier ones are
    sent; after it, the next one is not.
    """

    what: str
    kind: str
    count: int = 1
    moment: str = "after"

    def __str__(self) -> str:
        return f"{self.what} {self.kind} {self.count} {self.moment}"


class Crasher:
    """Counts events since the plan last changed, and kills this process at the planned one."""

    def __init__(self, plan: Path, trace: Path) -> None:
        self._plan = plan
        self._trace = os.open(trace, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        self._text = ""
        self._counts: Counter[tuple[str, str]] = Counter()

    def note(self, **facts: object) -> None:
        """Append one line to the trace."""
        line = json.dumps({"at_ms": time.monotonic_ns() // 1_000_000, **facts})
        os.write(self._trace, line.encode() + b"\n")

    def due(self, what: str, kinds: Sequence[str]) -> str:
        """Count an upcoming event. Return `before` or `after` if the crash is planned for it."""
        try:
            text = self._plan.read_text()
        except FileNotFoundError:
            text = ""
        if text != self._text:
            self._text = text
            self._counts.clear()
        self._counts.update((what, kind) for kind in kinds)
        if not text:
            return ""
        _, planned, kind, count, moment = text.split(" ")
        here = planned == what and kind in kinds and self._counts[what, kind] >= int(count)
        return moment if here else ""

    def end(self) -> None:
        """Kill this process, unless the plan was cancelled."""
        try:
            self._plan.unlink()
        except FileNotFoundError:
            return  # the test has just cancelled the plan
        os.kill(os.getpid(), signal.SIGKILL)
        raise AssertionError("still here")

    def install(self) -> None:
        """Install the wrappers."""
        from cluster.io.storage.store import Store
        from cluster.io.transport import CoordinatorLinks, NodeLinks
        from cluster.protocol.records.log import Head, Record
        from cluster.protocol.requests import subject as subjects
        from cluster.signer.judge.policy_judge import PolicyJudge

        append = Store.append

        def appending(store: Store, records: Sequence[Record]) -> Head:
            kinds = [record.kind for record in records]
            due = self.due("record", kinds)
            if due == "before":
                store._connection.set_trace_callback(lambda text: self.end() if text == "COMMIT" else None)
            head = append(store, records)
            self.note(record=kinds)
            if due:
                self.end()
            return head

        setattr(Store, "append", appending)  # noqa: B010
        setattr(subjects, "_read", self.calling("parse", subjects._read))  # noqa: B010
        setattr(PolicyJudge, "judge", self.calling("judge", PolicyJudge.judge))  # noqa: B010
        setattr(NodeLinks, "send", self.sending(NodeLinks.send))  # noqa: B010
        setattr(CoordinatorLinks, "send", self.sending(CoordinatorLinks.send))  # noqa: B010

    def calling(self, name: str, call: Callable[..., object]) -> Callable[..., object]:
        """Wrap a function that neither sends nor writes."""

        def called(*arguments: object) -> object:
            due = self.due("call", [name])
            if due == "before":
                self.end()
            result = call(*arguments)
            if due:
                self.end()
            return result

        return called

    def sending(self, send: Callable[..., bool]) -> Callable[..., bool]:
        """Wrap a `send` method."""
        from cluster.protocol.messages.kinds import Kind

        def sent(links: object, addressee: bytes, message: bytes, signature: bytes) -> bool:
            kind = Kind(msgspec.msgpack.decode(message)[0][1]).name
            due = self.due("letter", [kind])
            if due == "before":
                self.end()
            left = send(links, addressee, message, signature)
            if left:
                self.note(letter=kind, raw=message.hex(), signature=signature.hex())
            if due:
                time.sleep(LEAVE_S)
                self.end()
            return left

        return sent


def main() -> None:
    plan, trace, *arguments = sys.argv[1:]
    Crasher(Path(plan), Path(trace)).install()
    from assent.cli.commands import run
    from cluster.process import hardening

    # Tests list this process's sockets, which only root could do if it were concealed. 3 is PR_GET_DUMPABLE.
    hardening._PR_SET_DUMPABLE = 3
    sys.exit(run(arguments))


if __name__ == "__main__":
    main()
