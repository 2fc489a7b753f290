"""The pairing step of `assent offline join`, in which an air-gapped signer joins a new or running wallet."""

from __future__ import annotations

from assent._device.joining.air_gapped import answer_pairing
from assent.cli.call import Call
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.offline.transfer import Giving, give
from assent.cli.output import words_table
from cluster.errors import one_line
from cluster.features.airgap.device.envelope import InvitationEnvelope, NewcomerEnvelope, ServerEnvelope, wrap


def take_part(call: Call, bundle: ServerEnvelope, kdf_memory: int | None) -> tuple[str, bytes]:
    """Answer one pairing message from the device that ran `assent start`, prompting the user as needed.

    Return this air-gapped signer's name and the reply to carry back.
    """
    answer = answer_pairing(
        call.datadir, call.network, bundle, TerminalOwner(call), call.output.report, kdf_memory
    )
    return answer.name, answer.message


def take_invitation(call: Call, giving: Giving, bundle: InvitationEnvelope, kdf_memory: int | None) -> None:
    """Answer one message from a member who invites this device, and output the reply."""
    from assent._device.airgap.entering import answer_invitation
    from assent._device.members.new_device import EnterOptions
    from assent.cli.joining.entering import TerminalNewcomer

    options, talk = EnterOptions(call.datadir, call.network, kdf_memory_mib=kdf_memory), call.output.talk
    answer = answer_invitation(bundle, options, TerminalNewcomer(call), call.output.report)
    facts: dict[str, object] = {"state": "joining"}
    if answer.refusal is None:
        talk(f"step {answer.step} of 3 is done on this device")
    if applicant := answer.applicant:
        facts |= {"state": "agreed", "id": applicant.change_id, "fingerprint": applicant.fingerprint}
        talk(f"\nThe inviter proposes change {applicant.change_id[:16]} once it has this answer:")
        talk("\n".join(f"  {one_line(line)}" for line in applicant.lines))
        talk(
            f"\nWhoever approves it is asked for words of this fingerprint:\n\n{words_table(applicant.fingerprint)}\n"
        )
        talk(
            f"After the approvals and the delay, one more bundle brings this device its share.\n{applicant.limit}\n"
        )
    talk("Next, take the answer to the inviter's device and run: assent offline import")
    facts |= give(call, giving, wrap(NewcomerEnvelope(answer.message)), f"from-{answer.name}.bundle")
    call.output.give(facts, "")
    if answer.refusal is not None:
        raise answer.refusal
