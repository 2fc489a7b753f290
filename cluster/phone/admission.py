"""Runs a newcomer's state machine on a phone that joins a running cluster as an approver."""

from __future__ import annotations

from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import PeerError, StateError, UsageError
from cluster.joining.admission.messages import SeatKeys, Welcome, read_welcome, showable
from cluster.joining.admission.newcomer import Done, Newcomer
from cluster.joining.admission.plan import Pending
from cluster.joining.admission.steps import Compare
from cluster.joining.gateway_links import membership_proof
from cluster.joining.invitation import Invitation
from cluster.joining.pairing import Abort, Send, check_network
from cluster.joining.participant import OwnIdentity
from cluster.members.describing import lines
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32
from cluster.phone.device import ADMISSION, COORDINATOR
from cluster.phone.host import Journal, PhoneHost
from cluster.phone.members import fetch_links
from cluster.phone.pairing import JOINING, NOTIFY_ATTEMPTS, POLL_MS, ask_table

__all__ = ["PhoneAdmission", "check_admitted", "offer_in", "offer_shown"]

Facts = dict[str, object]

_SILENT_POLLS = 120
"""After this many polls in a row without a reply, the phone gives up."""


class _Waiting(Struct, array_like=True, frozen=True):
    """An agreed admission. `proof` lets the phone ask for the links without its passkey."""

    me: Bytes32
    proof: bytes
    pending: Pending


def offer_in(reply: bytes) -> Welcome:
    """Return what an inviter offers. Raise ClusterError if the invitation has ended, or is not for a phone."""
    welcome = read_welcome(reply)
    check_network(welcome.network)
    if [seat.kind for seat in welcome.seats] != ["person"]:
        raise UsageError(
            "this invitation is for a computer, since a phone can join only as an approver; use `assent join` there",
            code="wrong-role",
        )
    return welcome


def offer_shown(welcome: Welcome) -> Facts:
    """Return an offer for the page. It is unverified, so no name in it may look like a confirmation code."""
    seat = welcome.seats[0]
    roles = [showable(role, "approver") for role in seat.roles]
    offer = {"name": showable(seat.name, "approver"), "roles": roles}
    return {"network": welcome.network, "host": showable(welcome.inviter, "the inviter"), "offer": offer}


class PhoneAdmission:
    """A phone's side of `assent member add` or `replace`, up to the signed proposal."""

    def __init__(
        self, world: PhoneHost, journal: Journal, me: OwnIdentity, invitation: Invitation, welcome: Welcome
    ) -> None:
        self._world, self._journal, self._me, self._invitation = world, journal, me, invitation
        keys = (SeatKeys(me.part.identity, me.part.transport),)
        self._machine = Newcomer(welcome, keys, me.identity, invitation.meeting, world.random(32))

    async def begin(self) -> Facts:
        """Agree on the plan with the inviter, and return the confirmation codes to compare."""
        action = await self._run()
        assert isinstance(action, Compare)  # no code has been typed yet
        return {"common": list(action.common_words), "own": list(action.own_code), "other": action.other}

    async def confirm(self, typed: str) -> bool:
        """Return False if the inviter's code is mistyped, and else True once the change is proposed.

        Raises:
            ClusterError: the code was wrong twice, or the inviter has given up.
        """
        self._machine.enter_code(typed)
        action = await self._run()
        if isinstance(action, Done):
            await self._notify(action.message)
        return isinstance(action, Done)

    async def reject(self) -> None:
        """End the admission on both devices."""
        self._machine.reject()
        await self._notify(self._machine.message)

    async def _run(self) -> Compare | Done:
        silent = 0
        while True:
            step = self._machine.step()
            if step.store is not None:
                await self._store(step.store)
            match step.action:
                case Send(message):
                    try:
                        self._machine.receive(await ask_table(self._world, self._invitation, message))
                        silent = 0
                    except PeerError:
                        if (silent := silent + 1) > _SILENT_POLLS:
                            raise
                    await self._world.pause(POLL_MS)
                case Abort(error):
                    await self._notify(self._machine.message)
                    raise error
                case Compare() | Done() as action:
                    return action

    async def _store(self, pending: Pending) -> None:
        if pending.proposal is not None:
            pending = replace(pending, words=pending.fingerprint())
        waiting = _Waiting(
            self._me.part.identity, membership_proof(pending.plan.roster, self._me.identity), pending
        )
        await self._journal.commit(things={ADMISSION: encode(waiting)})

    async def _notify(self, message: bytes) -> None:
        for _ in range(NOTIFY_ATTEMPTS):
            with suppress(PeerError):
                await ask_table(self._world, self._invitation, message)
                return
            await self._world.pause(POLL_MS)


async def check_admitted(world: PhoneHost, journal: Journal, where: str) -> Facts:
    """Store the roster if the change that adds this phone has been made. Otherwise return what the phone waits for."""
    try:
        waiting = decode(journal.things.get(ADMISSION, b""), _Waiting)
    except ValueError:
        raise StateError("this phone waits for no change of members", code="not-pairing") from None
    pending, trouble = waiting.pending, ""
    try:
        shown = await fetch_links(world, where, waiting.proof)
    except PeerError as error:
        trouble = str(error) if error.code == "first-device-unreachable" else ""
    else:
        entries = pending.records(waiting.me, shown.links, world.now().wall_ms)
        if entries and journal.things.get(ADMISSION):  # another call may have finished meanwhile
            journal.things[ADMISSION] = b""
            done = {ADMISSION: b"", JOINING: b"", COORDINATOR: shown.coordinator}
            await journal.commit(list(entries), done)
        if entries:
            return {"admitted": True}
    return {
        "admitted": False,
        "id": pending.plan.proposal_id.hex(),
        "lines": list(lines(pending.plan.proposal.edits, pending.plan.board(waiting.me))),
        "words": list(pending.fingerprint()),
        "trouble": trouble,
    }
