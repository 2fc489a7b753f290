"""The inviter's dialogue, which `assent member add` and `replace` share."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable
from functools import partial

from assent._device.members.inviting import Inviting, phone_gateway
from assent._device.members.reviewing import review
from assent._device.members.voters import DELIVERY_S
from assent.cli.call import Call
from assent.cli.joining.codes import TerminalCodes
from assent.cli.member.screens import show_review
from assent.cli.member.voting import as_voter, is_interactive, report_outcome, with_offered_spares
from assent.events import Level
from cluster.admin.member_checks import spare_keys
from cluster.admin.member_replies import MembersShown
from cluster.errors import UsageError, one_line
from cluster.joining.admission.invitation import CoordinatorAddress, MemberInvitation
from cluster.joining.admission.inviter import Vacancy
from cluster.joining.gateway import GatewayLink
from cluster.members.statements import Edits
from cluster.process.config import read_config
from cluster.wallets.backup import qr_text

__all__ = ["invite"]

_KNOWS_FOR_EVER = (
    "a viewer cannot spend, but it learns the wallets' descriptors: it can see all past and future payments for ever, "
    "even after its removal"
)


class _TerminalHost(TerminalCodes):
    def __init__(self, call: Call, gateway: GatewayLink | None) -> None:
        super().__init__(call)
        self._gateway = gateway

    def confirmation_code(self, name: str, *, is_retry: bool) -> str | None:
        # The newcomer's screen does not show its future name beside the code.
        return super().confirmation_code("the newcomer's device", is_retry=is_retry)

    def show_invitation(self, invitation: MemberInvitation) -> None:
        talk = self._call.output.talk
        talk(
            f"\nRun this on the newcomer's device, with Assent 0.6 or later:\n\n    assent join {invitation}\n"
        )
        if self._gateway is not None:
            link = str(dataclasses.replace(self._gateway, invitation=invitation.invitation, ticket=b""))
            talk(f"On a phone, scan or open this link instead:\n\n    {link}\n\n{qr_text(link)}")
        talk("It works once, while this command runs, for up to 24 hours. Waiting for the newcomer...")


def invite(
    call: Call,
    vacancy_of: Callable[[MembersShown], Vacancy],
    spares: tuple[str, ...],
    *,
    listen: str,
    phone_link: str | None,
) -> None:
    """Check and show a change, invite its newcomer, and propose it. `phone_link` is None unless a phone may join."""
    datadir = call.locate()
    if read_config(datadir).role == "person":
        call.keep_passphrase(datadir).wipe()
    open_voter = partial(as_voter, call, needs_coordinator=not listen)
    with open_voter() as voter:
        shown, board = voter.shown(), voter.board()
        vacancy = dataclasses.replace(vacancy_of(shown), spares=spare_keys(shown, spares))
        gateway = None if phone_link is None else _gateway(call, vacancy, phone_link)
        edits = vacancy.trial_edits()
        voter.check(edits)
        reviewed = review(voter, edits)
        if not sys.stdin.isatty():
            raise UsageError("this command needs a terminal, for the confirmation code", code="no-terminal")
        call.output.talk("\n".join(("you propose to", *(f"  {one_line(line)}" for line in reviewed.lines))))
        show_review(call.output, reviewed)
        if any(seat.kind == "viewer" for seat in vacancy.seats):
            call.output.talk(_KNOWS_FOR_EVER, Level.WARNING)
        if is_interactive(call, yes=False):
            vacancy = dataclasses.replace(vacancy, spares=with_offered_spares(voter, edits).spares)
    call.output.interruption_advice = "`assent member list` shows whether the change was proposed"
    inviting = Inviting(datadir, board, vacancy, shown.older_coordinators, open_voter, call.unlock)
    plan = inviting.run(_TerminalHost(call, gateway))
    with open_voter() as voter:
        voter.wait(lambda shown: shown.delivered, DELIVERY_S)
        report_outcome(call, voter, plan.proposal_id.hex(), "proposed")
    call.output.talk(_next_steps(plan.proposal.edits))


def _gateway(call: Call, vacancy: Vacancy, link: str) -> GatewayLink:
    if any(seat.kind != "person" for seat in vacancy.seats):
        raise UsageError("a phone can join a running cluster only as a person", code="conflicting-options")
    return phone_gateway(call.locate(), link)


def _next_steps(edits: Edits) -> str:
    steps = ["the others now run `assent member approve`, which asks for words from the newcomer's screen"]
    steps += [
        "if no other coordinator is left, they first run:\n\n"
        f"    assent member connect {CoordinatorAddress(member.endpoint, member.transport)}\n"
        for member in edits.added
        if member.kind == "coordinator"
    ]
    return "\n".join(steps)
