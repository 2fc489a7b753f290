"""Runs the pairing state machine on a phone: sends its messages, stores its progress and updates the page."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from cluster.errors import ClusterError, PeerError, StateError
from cluster.features.pairing.protocol.gateway import PairingSeal
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT, MAINNET, check_acknowledgement
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.features.pairing.protocol.pairing import (
    Abort,
    Accept,
    ApprovalsMissing,
    Compare,
    DevicesPresent,
    Done,
    Notice,
    Pairing,
    Send,
    ServerSilent,
    check_network,
)
from cluster.features.pairing.protocol.participant import OwnIdentity, read_server_reply
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.features.pairing.protocol.progress import PROGRESS_VERSION, Progress
from cluster.features.phone.device.device import ADMISSION, stored_roster
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.io.settings.files import profile_of_text, profile_of_texts
from cluster.protocol.keys.sealed import NONCE_BYTES
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Profiles, Texts

__all__ = [
    "JOINING",
    "KEY_USED",
    "PhonePairing",
    "acknowledge",
    "ask_table",
    "is_key_unused",
    "mainnet_warning",
    "present",
    "progress_of",
]

JOINING = "joining"
"""The storage key of the pairing progress."""

ALLOW_MAINNET = "allow-mainnet"
"""The storage key of the owner's acknowledgement that the software is unaudited."""

KEY_USED = "key-used"
"""The storage key of the mark that an agreement has been dropped, although the others may still act on it."""

POLL_MS = 250

NOTIFY_ATTEMPTS = 20
"""How many times the phone tries to tell the server that it has stored the plan, before it continues anyway."""


def progress_of(journal: Journal) -> Progress:
    """Return the stored pairing progress. Raise StateError if it is malformed or of another version."""
    raw = journal.things.get(JOINING)
    if not raw:
        return Progress(PROGRESS_VERSION)
    with suppress(ValueError):
        progress = decode(raw, Progress)
        if progress.version == PROGRESS_VERSION:
            return progress
    raise StateError(
        "this phone's pairing progress is damaged or from another version; update the app",
        code="unreadable-storage",
    )


def is_key_unused(journal: Journal) -> bool:
    """Return True if the owner has never agreed to a pairing or admission, so that nothing depends on the key."""
    if stored_roster(journal) or journal.things.get(ADMISSION) or journal.things.get(KEY_USED):
        return False
    return progress_of(journal).agreed is None


def mainnet_warning(journal: Journal, network: str) -> dict[str, object]:
    """Return the warning that the owner must acknowledge before this phone joins on `network`, or {} if none."""
    if network != MAINNET or journal.things.get(ALLOW_MAINNET):
        return {}
    return {"mainnet": {"sentence": ACKNOWLEDGEMENT}}


async def acknowledge(journal: Journal, typed: str) -> dict[str, object]:
    """Store the owner's acknowledgement of the risk of mainnet. Raise ConfigError if `typed` is not that."""
    check_acknowledgement(typed)
    await journal.commit(things={ALLOW_MAINNET: ACKNOWLEDGEMENT.encode()})
    return {}


def present(answer: bytes) -> ServerReply:
    """Read who has joined so far from the reply to an empty message. Raise ClusterError if joining is impossible."""
    reply = read_server_reply(answer)
    check_network(reply.network)
    return reply


async def ask_table(world: PhoneHost, invitation: Invitation, message: bytes) -> bytes:
    """Send a message under an invitation's secret, and return the reply. Raise PeerError if there is none."""
    seal = PairingSeal(invitation.secret)
    request = seal.question(message, world.random(NONCE_BYTES))
    reply = seal.read_answer(await world.ask_table(invitation.where, request))
    if reply is None:
        raise PeerError("the reply failed authentication; ask for a new invitation", code="unreadable-reply")
    return reply


class PhonePairing:
    """Runs a phone's side of pairing, in which devices agree on a new wallet's roster, charter and policies."""

    def __init__(
        self,
        world: PhoneHost,
        journal: Journal,
        me: OwnIdentity,
        invitation: Invitation,
        built_in: Mapping[str, str],
    ) -> None:
        """Begin or resume a pairing. `built_in` has the text of each built-in policy, by name."""
        self._world, self._journal, self._invitation, self._built_in = world, journal, invitation, built_in
        progress = replace(progress_of(journal), invitation=str(invitation))
        self._machine = Pairing.begin(me, progress, world.random(32), profile_of_text)

    async def join(self) -> dict[str, object]:
        """Wait for all devices to join, and return the proposed wallet and the confirmation codes to check."""
        plan = self._machine.participant.read
        if plan is not None and self._machine.progress.agreed is not None:
            return {"agreed": True, **self._describe(plan)}
        comparison = await self._run()
        assert isinstance(comparison, Compare)  # nothing is approved yet
        return {
            "agreed": False,
            **self._describe(comparison.plan),
            "common": list(comparison.common_words),
            "own": list(comparison.own_code),
            "asked": list(comparison.asked),
            "tries": comparison.suspicious_openings,
        }

    async def approve(self, codes: Mapping[str, str]) -> CheckedPlan | str:
        """Check the typed confirmation codes and finish the pairing.

        Return the approved plan or, if a code was wrong, the name of the device whose code must be typed again.

        Raises:
            PairingOver: a code was wrong twice, or another device aborted the pairing.
        """
        action = await self._run()
        if isinstance(action, Compare):
            asked = action.asked
            wrong = next(
                (name for name in asked if not self._machine.enter_code(name, codes.get(name, ""))), ""
            )
            action = await self._run()
            if isinstance(action, Compare):
                return wrong
        await self._notify(action.message)
        return action.plan

    async def reject(self) -> None:
        """Reject the plan, which aborts the pairing on all devices."""
        self._machine.reject()
        with suppress(ClusterError):
            await self._run()
        self._journal.check()

    async def _run(self) -> Compare | Done:
        """Run the pairing state machine until the owner must compare codes or the pairing is complete."""
        pause_ms = 0
        while True:
            step = self._machine.step()
            if step.store is not None:
                is_dropped = step.store.agreed is None and progress_of(self._journal).agreed is not None
                mark = {KEY_USED: b"1"} if is_dropped else {}
                await self._journal.commit(things={JOINING: encode(step.store), **mark})
            for notice in step.notices:
                self._show(notice)
            match step.action:
                case Send(message):
                    await self._world.pause(pause_ms)
                    await self._exchange(message)
                    pause_ms = POLL_MS
                case Accept(plan, progress):
                    await self._journal.commit(self._first_records(plan), {JOINING: encode(progress)})
                    self._machine.accepted()
                case Abort(error):
                    raise error
                case action:
                    return action

    async def _exchange(self, message: bytes) -> None:
        try:
            reply = await ask_table(self._world, self._invitation, message)
        except PeerError as error:
            self._machine.no_reply(error)
        else:
            self._machine.receive(reply)

    async def _notify(self, message: bytes) -> None:
        for _ in range(NOTIFY_ATTEMPTS):
            with suppress(PeerError):
                await ask_table(self._world, self._invitation, message)
                return
            await self._world.pause(POLL_MS)

    def _first_records(self, plan: CheckedPlan) -> Sequence[Record]:
        """Return the records that a newly paired phone stores first: the roster and, if it is a node, its policy."""
        now_ms = self._world.now().wall_ms
        records = [note(RosterRecord(now_ms, plan.plan.roster))]
        if self._machine.participant.me.part.role == "node":
            profiles, policy = Profiles(profile_of_texts, plan.roster.network), plan.plan.policies[plan.place]
            records.append(note(profiles.adopt(Texts(policy), NO_WALLET, at_ms=now_ms, policy_ms=now_ms)))
        return records

    def _show(self, notice: Notice) -> None:
        match notice:
            case DevicesPresent(names, expected):
                self._world.tell("table", {"names": list(names), "wanted": expected})
            case ApprovalsMissing(names):
                self._world.tell("progress", {"what": "codes", "names": list(names)})
            case ServerSilent():
                self._world.tell("progress", {"what": "silent"})
            case _:
                pass  # the page warns of repeated openings next to the codes

    def _describe(self, plan: CheckedPlan) -> dict[str, object]:
        from cluster.features.phone.device.joining.plan import plan_shown

        me = self._machine.participant.me.part.name
        return plan_shown(plan, me, self._built_in, self._world.now().wall_ms)
