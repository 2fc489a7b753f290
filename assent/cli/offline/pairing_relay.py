"""Exchange pairing messages with an air-gapped signer that is joining a new wallet.

`assent offline export` and `import` use this module on the device that ran `assent start`.
"""

from __future__ import annotations

from assent._device.joining.relay import PairingBundle, SignerPaired, export_bundle, import_answer, is_pairing
from assent.cli.call import Call
from assent.cli.offline.transfer import Giving, give
from cluster.storage.datadir import DataDir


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


def file_for(offline: tuple[str, ...]) -> str:
    """Return the name of the file that carries pairing messages to the air-gapped signers named in `offline`.

    For a single signer, key generation later uses this file name too, so the user can repeat one command at
    every step.
    """
    return f"to-{offline[0] if len(offline) == 1 else 'offline'}.bundle"


def _output(call: Call, giving: Giving, bundle: PairingBundle) -> None:
    call.output.talk("Next, on the air-gapped signer: assent offline join")
    call.output.give({"state": "joining", **give(call, giving, bundle.data, file_for(bundle.air_gapped))}, "")
