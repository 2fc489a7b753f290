"""While devices meet: the first device speaks to its table for one that has no network."""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path

from assent._device.joining.progress import Invited, kept
from assent.cli.call import Call
from assent.cli.joining.pairing import ANSWER_S, connected, own_end
from assent.cli.offline.transfer import Giving, give
from assent.node import Coordinator
from cluster.errors import ClusterError, PeerError, StateError, UsageError, Waiting
from cluster.joining.invitation import Invitation
from cluster.joining.messages import Heard, Said, read_said
from cluster.joining.participant import read_heard
from cluster.joining.plan import Plan, seats_of
from cluster.messages.codec import decode
from cluster.offline.envelope import ServerEnvelope, wrap
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_private, write_private

OTHERS_S = 10.0
"""So long the other devices have for their part, before the owner is told to come again."""

START_S = 90.0

_ITS_OWN = frozenset({"name", "other-plan"})
"""Trouble that the offline device mends itself, once it hears of it."""


def is_open(datadir: DataDir) -> bool:
    """Whether `assent start` has begun a meeting here that not all devices have finished."""
    invited = _invited(datadir)
    return invited is not None and not invited.all_know


def export(call: Call, giving: Giving) -> None:
    """How the meeting stands; the table shows that only to a device that sits there, so its last word is repeated."""
    datadir = call.locate()
    file, message = _last_word(datadir), b""
    with suppress(ValueError, StateError):
        if read_said(read_private(file))[0].meeting == _pairing(datadir):
            message = read_private(file)
    _give(call, giving, _ask(datadir, message))


def hand_in(call: Call, giving: Giving, message: bytes) -> bytes | None:
    """Pass a device's word on, and give the next bundle; its identity key instead when the key is next."""
    datadir = call.locate()
    try:
        said, part = read_said(message)
    except ValueError:
        raise UsageError("this answer was altered: give `assent offline join` again at that device") from None
    if said.meeting != _pairing(datadir):
        raise UsageError(
            "this answers no meeting that goes on here: `assent offline export` where `start` waits"
        )
    end = time.monotonic() + OTHERS_S
    while is_open(datadir):
        try:
            answer = _ask(datadir, message)
        except PeerError:
            if is_open(datadir):
                raise
            break  # this was the last word, and the table has left
        write_private(_last_word(datadir), message)
        awaited = _awaited(said, decode(answer, Heard))
        if not awaited and not said.kept:
            _give(call, giving, answer)
            return None
        if awaited and time.monotonic() > end:
            raise Waiting(f"the answer is taken; waiting for {awaited}. Then: assent offline export")
        time.sleep(0.1)
    _last_word(datadir).unlink(missing_ok=True)
    _await_proposal(call, datadir)
    return part.identity


def _awaited(said: Said, heard: Heard) -> str:
    """Who must do something before there is news for this device; "" when there is."""
    if heard.trouble:
        return "a table that goes on" if said.kept else ""
    if not heard.plan:
        return f"{heard.wanted - len(heard.names)} more to join (here: {', '.join(heard.names)})"
    if not said.yes:
        return "the other devices to take the plan" if said.plan and not heard.openings else ""
    seats = seats_of(decode(decode(heard.plan, Plan).roster, Roster))
    done = heard.kept if said.kept else tuple(map(bool, heard.yes))
    missing = ", ".join(seat.name for seat, has in zip(seats, done, strict=True) if not has)
    return missing and (f"{missing} to write it down" if said.kept else f"the words to be typed at {missing}")


def _await_proposal(call: Call, datadir: DataDir) -> None:
    call.output.talk("all have agreed; waiting for this device to propose the key...")
    end = time.monotonic() + START_S
    while time.monotonic() < end:
        with suppress(ClusterError):
            if Coordinator(datadir.beside("coordinator")).status().wallets:
                return
        time.sleep(0.2)
    raise Waiting("no key was proposed yet: give `assent start` again, and then `assent offline export`")


def _ask(datadir: DataDir, message: bytes) -> bytes:
    invited = _invited(datadir)
    assert invited is not None  # the meeting is open
    try:
        with connected(Invitation.read(invited.invitation), own_end(invited)) as line:
            answer = line.ask(message, ANSWER_S)
    except PeerError:
        raise PeerError("`assent start` does not wait here: give it again in another terminal") from None
    with suppress(ValueError):
        if decode(answer, Heard).trouble in _ITS_OWN:
            return answer
    read_heard(answer)
    return answer


def _give(call: Call, giving: Giving, heard: bytes) -> None:
    call.output.talk("At the offline device: assent offline join")
    bundle = wrap(ServerEnvelope(_pairing(call.locate()), heard))
    invited = _invited(call.locate())
    file = file_for(invited.offline if invited else ())
    call.output.give({"state": "joining", **give(call, giving, bundle, file)}, "")


def file_for(offline: tuple[str, ...]) -> str:
    """A lone offline device's file is named as those of its key will be, so one command line serves to the end."""
    return f"to-{offline[0] if len(offline) == 1 else 'offline'}.bundle"


def _invited(datadir: DataDir) -> Invited | None:
    return kept(datadir.beside("coordinator"), "coordinator", Invited)


def _pairing(datadir: DataDir) -> bytes:
    invited = _invited(datadir)
    return b"" if invited is None else Invitation.read(invited.invitation).meeting


def _last_word(datadir: DataDir) -> Path:
    return datadir.path / "offline-said"
