"""Exchange pairing messages with an air-gapped signer that is joining a new or running wallet.

`assent offline export` and `import` use this module on the device that runs `assent start`, or invites the signer.
"""

from __future__ import annotations

from assent._device.joining.relay import PairingBundle, SignerPaired, export_bundle, import_answer, is_pairing
from assent._device.members import carried
from assent.cli.common.call import Call
from assent.cli.drive.step_lines import there_line
from assent.cli.offline.transfer import Giving, give
from cluster.errors import UsageError
from cluster.features.airgap.device.envelope import wrap
from cluster.io.storage.datadir import DataDir


def is_open(datadir: DataDir) -> bool:
    """Return True if devices are still joining the wallet that `assent start` began in this data directory."""
    return is_pairing(datadir)


def export(call: Call, giving: Giving) -> None:
    """Write or show the next pairing message for an air-gapped signer, as a file, text or QR codes."""
    _output(call, giving, export_bundle(call.locate()))


def hand_in(call: Call, giving: Giving, message: bytes) -> bytes | None:
    """Process a reply from an air-gapped signer that is joining a new wallet.

    If the signer has now joined, return its identity key. Otherwise output the next message to carry to the
    signer, and return None.
    """
    result = import_answer(call.locate(), message, call.output.report)
    if isinstance(result, SignerPaired):
        return result.identity
    _output(call, giving, result)
    return None


def export_invitation(call: Call, giving: Giving, name: str) -> bool:
    """Output the inviter's message for the newcomer `name`, or for the only one. Return False if none is invited."""
    invitations = [found for found in carried.open_invitations(call.locate()) if name in {"", found.name}]
    if len(invitations) > 1:
        listed = ", ".join(found.name for found in invitations)
        raise UsageError(f"choose the newcomer with --to: {listed}", code="missing-option")
    for invitation in invitations:
        _output_invitation(call, giving, invitation)
    return bool(invitations)


def hand_in_newcomer(call: Call, giving: Giving, message: bytes) -> None:
    """Pass a newcomer's answer to the inviting command, and output that command's next message, if any."""
    invitation = carried.hand_in(call.locate(), message)
    if invitation is not None:
        _output_invitation(call, giving, invitation)
        return
    call.output.give(
        {"state": "agreed"},
        "the newcomer has agreed; the inviting command proposes the change once all codes are typed there",
    )


def _output_invitation(call: Call, giving: Giving, invitation: carried.OpenInvitation) -> None:
    call.output.talk(there_line(wrap(invitation.envelope), "the bundle", invitation.name))
    call.output.talk(f"Next, on the new air-gapped signer {invitation.name}: assent offline join")
    facts = give(call, giving, wrap(invitation.envelope), file_for((invitation.name,)))
    call.output.give({"state": "joining", **facts}, "")


def file_for(offline: tuple[str, ...]) -> str:
    """Return the name of the file that carries pairing messages to the air-gapped signers named in `offline`.

    For a single signer, key generation later uses this file name too, so the user can repeat one command at
    every step.
    """
    return f"to-{offline[0] if len(offline) == 1 else 'offline'}.bundle"


def _output(call: Call, giving: Giving, bundle: PairingBundle) -> None:
    if bundle.unapproved:
        call.output.talk(
            f"To save a round trip, first type the confirmation codes on {', '.join(bundle.unapproved)}, and then "
            "replace this bundle with that of `assent offline export`."
        )
    call.output.talk(there_line(bundle.data, "the bundle", " or ".join(bundle.air_gapped) or "the signer"))
    call.output.talk("Next, on the air-gapped signer: assent offline join")
    call.output.give({"state": "joining", **give(call, giving, bundle.data, file_for(bundle.air_gapped))}, "")
