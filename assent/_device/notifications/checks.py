"""Says whether a device's notifications reach anybody, for `assent notify list` and `assent doctor`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from msgspec import Struct

from assent._client.keeping import may_drive
from assent._device.notifications.presence import is_notifier_running, notify_file
from assent._device.notifications.settings import DESKTOP, NotifyingDevice, Source, destinations_of
from assent._device.notifications.state import Announced, read_state
from assent._device.problems import Problem, ProblemCode, Reminder
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at

__all__ = ["NOBODY_ADVICE", "DestinationShown", "NotifierShown", "notifier_problems", "show_notifier"]

NOBODY_ADVICE = (
    "add an ntfy topic or a command with `assent notify add`; see `assent pages approve#be-notified`"
)


class DestinationShown(Struct, frozen=True):
    """A destination without its secrets, with the number of messages that wait, and why it fails if it does.

    `ending` is the end of its topic or its last argument, which tells two of one `name` apart.
    """

    source: Source
    number: int
    name: str
    ending: str
    waiting: int
    trouble: str


class NotifierShown(Struct, frozen=True):
    """A device's destinations, the faults in its files, and whether its notifier runs."""

    destinations: tuple[DestinationShown, ...]
    faults: tuple[str, ...]
    is_running: bool


def show_notifier(device: NotifyingDevice) -> NotifierShown:
    """Read the destinations and their stored progress."""
    state, is_running = dict[str, Announced](), is_notifier_running(device.home)
    with suppress(ClusterError):  # the notifier replaces a damaged file
        state = read_state(device.home)
    is_started = is_running or process_at(device.home.control_socket)
    # Whether there is a desktop depends on how the notifier was started, and not on this terminal.
    sees_desktop = is_running and DESKTOP in state and state[DESKTOP].is_served
    found = destinations_of(device, sees_desktop=sees_desktop if is_started else None)
    shown = []
    for destination in found.usable:
        known = state.get(destination.id, Announced(0))
        entry, waiting = destination.entry, len(known.waiting)
        ending = (entry.ntfy.target.partition("?")[0] if entry.ntfy else "".join(entry.command[1:]))[-3:]
        shown.append(
            DestinationShown(
                destination.source, destination.number, destination.name, ending, waiting, known.trouble
            )
        )
    return NotifierShown(tuple(shown), tuple(map(str, found.faults)), is_running)


def notifier_problems(datadir: DataDir) -> Iterator[Problem]:
    """Yield what keeps the owner of a node or client from being told."""
    device = NotifyingDevice.of(datadir)
    shown = show_notifier(device)
    for fault in (fault for fault in shown.faults if str(notify_file(device.home)) in fault):
        yield Problem(
            ProblemCode.NOTIFY_FAILING, f"the notifier cannot use its settings: {fault}", "correct the file"
        )
    for failing in (destination for destination in shown.destinations if destination.trouble):
        text = f"notifications do not reach {failing.name}: {failing.trouble}"
        yield Problem(ProblemCode.NOTIFY_FAILING, text, "remove the cause, and run `assent notify test`")
    if device.node is None or shown.faults:
        return
    # A standby's service.yaml came from the writer, whose thief could have chosen its destinations.
    is_copied = device.client is not None and not may_drive(device.client)
    if all(is_copied and destination.source is Source.SERVICE for destination in shown.destinations):
        text = "this node has no destination of its own for notifications, so a time to object can pass unnoticed"
        yield Reminder(ProblemCode.NOBODY_NOTIFIED, text, NOBODY_ADVICE)
    elif not shown.is_running and process_at(device.node.control_socket):
        fix = "start this device with `assent run`, or run `assent notify run` beside `assent node run`"
        yield Reminder(
            ProblemCode.NOBODY_NOTIFIED, "this node runs without its notifier, so nothing is sent", fix
        )
