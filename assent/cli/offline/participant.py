"""The pairing step of `assent offline join`, in which an air-gapped signer joins a new or running wallet."""

from __future__ import annotations

from typing import TYPE_CHECKING

from assent._device.joining.air_gapped import answer_pairing
from assent.cli.common.call import Call
from assent.cli.common.output import words_table
from assent.cli.drive.step_lines import back_line
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.offline.transfer import Giving, give
from cluster.errors import one_line
from cluster.features.airgap.device.envelope import (
    InvitationEnvelope,
    NewcomerEnvelope,
    ParticipantEnvelope,
    ServerEnvelope,
    wrap,
)

if TYPE_CHECKING:
    from assent._device.airgap.entering import InvitationAnswer


def take_part(call: Call, giving: Giving, bundle: ServerEnvelope, kdf_memory: int | None) -> None:
    """Answer one pairing message from the device that ran `assent start`, and output the reply."""
    answer = answer_pairing(
        call.datadir, call.network, bundle, TerminalOwner(call), call.output.report, kdf_memory
    )
    reply = ParticipantEnvelope(answer.message)
    call.output.talk(f"{back_line(bundle, reply, 'the answer')} There, run: assent offline import")
    call.output.give(
        {"state": "joining", **give(call, giving, wrap(reply), f"from-{answer.name}.bundle")}, ""
    )


def take_invitation(call: Call, giving: Giving, bundle: InvitationEnvelope, kdf_memory: int | None) -> None:
    """Answer one message from a member who invites this device, and output the reply."""
    answer, facts = answer_inviter(call, bundle, kdf_memory)
    reply = NewcomerEnvelope(answer.message)
    call.output.talk(f"{back_line(bundle, reply, 'the answer')} There, run: assent offline import")
    call.output.give(facts | give(call, giving, wrap(reply), f"from-{answer.name}.bundle"), "")
    if answer.refusal is not None:
        raise answer.refusal


def answer_inviter(
    call: Call, bundle: InvitationEnvelope, kdf_memory: int | None
) -> tuple[InvitationAnswer, dict[str, object]]:
    """Ask the owner about an inviter's message. Return the answer, and the fields of the command's JSON result."""
    from assent._device.airgap.entering import answer_invitation
    from assent._device.members.new_device import EnterOptions
    from assent.cli.joining.entering import TerminalNewcomer

    options, talk = EnterOptions(call.datadir, call.network, kdf_memory_mib=kdf_memory), call.output.talk
    answer = answer_invitation(bundle, options, TerminalNewcomer(call), call.output.report)
    facts: dict[str, object] = {"state": "joining"}
    if applicant := answer.applicant:
        facts |= {"state": "agreed", "id": applicant.change_id, "fingerprint": applicant.fingerprint}
        talk(f"\nThe inviter proposes change {applicant.change_id[:16]} once it has this answer:")
        talk("\n".join(f"  {one_line(line)}" for line in applicant.lines))
        talk(
            f"\nWhoever approves it is asked for words of this fingerprint:\n\n{words_table(applicant.fingerprint)}\n"
        )
        talk(
            "After the approvals and the delay, one more bundle brings this device its share. Then print the sheet "
            "from `assent offline backup --sheet sheet.html`, and keep it with this device's seed phrase.\n"
        )
    return answer, facts
