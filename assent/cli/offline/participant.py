"""The pairing step of `assent offline join`, in which an air-gapped signer joins a new wallet."""

from __future__ import annotations

from assent._device.joining.air_gapped import answer_pairing
from assent.cli.call import Call
from assent.cli.joining.terminal_owner import TerminalOwner
from cluster.offline.envelope import ServerEnvelope


def take_part(call: Call, bundle: ServerEnvelope, kdf_memory: int | None) -> tuple[str, bytes]:
    """Answer one pairing message from the device that ran `assent start`, prompting the user as needed.

    Return this air-gapped signer's name and the reply to carry back.
    """
    answer = answer_pairing(
        call.datadir, call.network, bundle, TerminalOwner(call), call.output.report, kdf_memory
    )
    return answer.name, answer.message
