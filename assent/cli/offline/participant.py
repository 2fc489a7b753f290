"""`assent offline join` on an air-gapped signer, for a bundle from the pairing server."""

from __future__ import annotations

from assent._device.joining.air_gapped import answer_pairing
from assent.cli.call import Call
from assent.cli.joining.terminal_owner import TerminalOwner
from cluster.offline.envelope import ServerEnvelope


def take_part(call: Call, bundle: ServerEnvelope, kdf_memory: int | None) -> tuple[str, bytes]:
    """Process one pairing bundle, prompting the owner. Return this device's name and its reply to the pairing
    server.
    """
    answer = answer_pairing(
        call.datadir, call.network, bundle, TerminalOwner(call), call.output.report, kdf_memory
    )
    return answer.name, answer.message
