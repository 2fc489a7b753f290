"""The inviter's dialogue, which `assent member add` and `replace` share."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from assent._device.members.carried_exchange import AdmissionExchange
from assent._device.members.inviting import Inviting
from assent._device.members.phone_move import PERSON_MOVES
from assent._device.members.receivers import receiver_warnings
from assent._device.members.reviewing import review
from assent._device.members.voters import DELIVERY_S
from assent._device.phone.link import code_of
from assent.cli.common.call import Call
from assent.cli.drive.folder_relay import FolderRelay
from assent.cli.joining.codes import TerminalCodes
from assent.cli.joining.phone_choice import gateway_for_newcomer
from assent.cli.joining.phone_codes import code_block, how_to_use
from assent.cli.member.newcomer_options import NewcomerOptions
from assent.cli.member.screens import show_review
from assent.cli.member.voting import as_voter, is_interactive, report_outcome, with_offered_spares
from assent.events import Level
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_checks import spare_keys
from cluster.errors import UsageError, one_line
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress, MemberInvitation
from cluster.features.pairing.protocol.admission.inviter import Vacancy
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.steps import Compare
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.process.settings.config import read_config
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.release import RELEASE, release_name

__all__ = ["FolderHost", "TerminalHost", "invite", "next_steps"]

_KNOWS_FOR_EVER = (
    "a viewer cannot spend, but it learns the wallets' descriptors: it can see all past and future payments for ever, "
    "even after its removal"
)

_FOR_PHONES = (
    "If any member is a phone, add --phone there. For a phone that uses the web page, give the address from which "
    "it has that page, because the browser keeps the phone's key under that address.\n"
)


class TerminalHost(TerminalCodes):
    """The inviter's prompts. Implements `Host`."""

    def __init__(self, call: Call, gateway: GatewayLink | None, *, is_several: bool = False) -> None:
        super().__init__(call)
        self._gateway, self._is_several = gateway, is_several

    def show_codes(self, comparison: Compare) -> None:
        """Print the common words and this device's code, which differ for each newcomer."""
        if self._is_several:
            self._call.output.talk(f"\nCompare with the device of {comparison.other}:")
        super().show_codes(comparison)

    def confirmation_code(self, name: str, *, is_retry: bool) -> str | None:
        """Prompt for a newcomer's code. Its screen does not show its future name beside the code."""
        return super().confirmation_code(
            name if self._is_several else "the newcomer's device", is_retry=is_retry
        )

    def show_invitation(self, invitation: MemberInvitation, seats: Sequence[Seat]) -> None:
        """Print the command, and any link for a phone."""
        talk = self._call.output.talk
        device = f"the device of {seats[0].name}" if self._is_several else "the newcomer's device"
        talk(
            f"\nRun this on {device}, with Assent {release_name(RELEASE)}:\n\n    assent join {invitation}\n"
        )
        if any(seat.kind == "coordinator" for seat in seats):
            talk(_FOR_PHONES)
        if self._gateway is not None:
            link = dataclasses.replace(self._gateway, invitation=invitation.invitation, ticket=b"")
            code = code_of(link, self._call.locate().network)
            talk(f"For a phone, do this instead:\n{how_to_use(code)}\n{code_block(code)}")
        talk("It works once, while this command runs, for up to 24 hours. Waiting for the newcomer...")

    def show_bundles(self, seats: Sequence[Seat]) -> None:
        """Print the commands that carry the invitation to an air-gapped newcomer."""
        name = seats[0].name
        release = release_name(RELEASE)
        self._call.output.talk(
            f"\nLeave this command running, and make three round trips to {name}, with Assent {release}:\n\n"
            f"    assent offline export --to {name}   (once, in another terminal here)\n"
            f"    assent offline join to-{name}.bundle   (on the new device)\n"
            f"    assent offline import from-{name}.bundle   (here; it writes the next bundle)\n\n"
            "The new device shows its code when it reads the third bundle. Waiting for the newcomer..."
        )

    def show_arrival(self, seats: Sequence[Seat], awaited: int) -> None:
        """Say who has answered, if others have not."""
        if awaited:
            self._call.output.talk(f"{seats[0].name} has answered; the codes come when {awaited} more have")

    def show_refusal(self, text: str) -> None:
        """Warn that a device of another release has answered."""
        self._call.output.talk(text, Level.WARNING)


class FolderHost(TerminalHost):
    """The prompts of an inviter who reaches the air-gapped newcomers `names` through a folder."""

    def __init__(self, call: Call, folder: Path, names: tuple[str, ...]) -> None:
        super().__init__(call, None, is_several=len(names) > 1)
        self.relay, self._exchange = (
            FolderRelay(folder, call.output.talk),
            AdmissionExchange(call.locate(), names),
        )

    def show_bundles(self, seats: Sequence[Seat]) -> None:
        """Begin to exchange the bundles."""
        self.relay.start(self._exchange)


def invite(
    call: Call, vacancy_of: Callable[[MembersShown, RosterStore], Vacancy], options: NewcomerOptions
) -> None:
    """Check and show a change, invite its newcomer, and propose it."""
    datadir = call.locate()
    if read_config(datadir).role == "person":
        call.keep_passphrase(datadir).wipe()
    open_voter = partial(as_voter, call, needs_coordinator=not options.listen)
    with open_voter() as voter:
        shown, roster_store = voter.shown(), voter.roster_store()
        vacancy = dataclasses.replace(
            vacancy_of(shown, roster_store), spares=spare_keys(shown, options.spares)
        )
        gateway = _gateway(call, vacancy, options) if options.is_phone else None
        edits = vacancy.trial_edits()
        voter.check(edits)
        reviewed = review(voter, edits)
        if not sys.stdin.isatty():
            raise UsageError("this command needs a terminal, for the confirmation code", code="no-terminal")
        call.output.talk("\n".join(("you propose to", *(f"  {one_line(line)}" for line in reviewed.lines))))
        show_review(call.output, reviewed)
        if any(seat.role == "viewer" for seat in vacancy.seats):
            call.output.talk(_KNOWS_FOR_EVER, Level.WARNING)
        if gateway is not None and gateway.is_pinned:
            for key in filter(None, (seat.replaces for seat in vacancy.seats)):
                call.output.talk(
                    f"the old {PERSON_MOVES.format(name=roster_store.roster.name_of(key))}", Level.WARNING
                )
        for warning in receiver_warnings(roster_store, edits):
            call.output.talk(warning, Level.WARNING)
        if is_interactive(call, yes=False):
            vacancy = dataclasses.replace(vacancy, spares=with_offered_spares(call, voter, edits).spares)
    call.output.interruption_advice = "`assent member list` shows whether the change was proposed"
    inviting = Inviting(datadir, roster_store, vacancy, shown.older_coordinators, open_voter, call.unlock)
    plan = inviting.run(TerminalHost(call, gateway))
    with open_voter() as voter:
        voter.wait(lambda shown: shown.delivered, DELIVERY_S)
        report_outcome(call, voter, plan.proposal_id.hex(), "proposed")
    call.output.talk(next_steps(plan.proposal.edits))


def _gateway(call: Call, vacancy: Vacancy, options: NewcomerOptions) -> GatewayLink:
    if any(seat.kind != "person" for seat in vacancy.seats):
        raise UsageError("a phone can join only as a person or a node", code="conflicting-options")
    return gateway_for_newcomer(call, call.locate(), options.phone_link, for_app=options.app)


def next_steps(edits: Edits) -> str:
    """Return what the other owners do about a proposal with a newcomer."""
    steps = ["the others now run `assent member approve`, which asks for words from the newcomer's screen"]
    steps += [
        "if no other coordinator is left, they first run:\n\n"
        f"    assent member connect {CoordinatorAddress(member.endpoint, member.transport)}\n"
        for member in edits.added
        if member.kind == "coordinator"
    ]
    return "\n".join(steps)
