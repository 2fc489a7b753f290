"""`assent offline export` and `import` during pairing, on the device that ran `assent start`."""

from __future__ import annotations

from assent._device.joining.relay import PairingBundle, SignerPaired, export_bundle, import_answer, is_pairing
from assent.cli.call import Call
from assent.cli.offline.transfer import Giving, give
from cluster.storage.datadir import DataDir


def is_open(datadir: DataDir) -> bool:
    """Return True if a pairing is in progress, so that `offline export` and `import` must carry pairing messages."""
    return is_pairing(datadir)


def export(call: Call, giving: Giving) -> None:
    """Output the pairing's next bundle for an air-gapped signer."""
    _output(call, giving, export_bundle(call.locate()))


def hand_in(call: Call, giving: Giving, message: bytes) -> bytes | None:
    """Import an air-gapped signer's pairing message.

    Return the signer's identity key if it has finished pairing. Otherwise output its next bundle and return
    None.
    """
    result = import_answer(call.locate(), message, call.output.report)
    if isinstance(result, SignerPaired):
        return result.identity
    _output(call, giving, result)
    return None


def file_for(offline: tuple[str, ...]) -> str:
    """Return the file name of a pairing bundle for the air-gapped signers named in `offline`.

    With a single signer, the later key generation bundles have the same file name, so the user can run the same command
    for every bundle.
    """
    return f"to-{offline[0] if len(offline) == 1 else 'offline'}.bundle"


def _output(call: Call, giving: Giving, bundle: PairingBundle) -> None:
    call.output.talk("Next, on the air-gapped signer: assent offline join")
    call.output.give({"state": "joining", **give(call, giving, bundle.data, file_for(bundle.air_gapped))}, "")
