"""`assent offline export` and `assent offline import` on the first device, while a pairing is in progress."""

from __future__ import annotations

from assent._device.joining.relay import PairingBundle, SignerPaired, export_bundle, import_answer, is_pairing
from assent.cli.call import Call
from assent.cli.offline.transfer import Giving, give
from cluster.storage.datadir import DataDir


def is_open(datadir: DataDir) -> bool:
    """Return True if these commands should relay pairing messages instead of signing bundles."""
    return is_pairing(datadir)


def export(call: Call, giving: Giving) -> None:
    """Output the pairing's next bundle for an air-gapped signer."""
    _output(call, giving, export_bundle(call.locate()))


def hand_in(call: Call, giving: Giving, message: bytes) -> bytes | None:
    """Import a signer's answer and output its next bundle. If it has finished pairing, return its identity key."""
    result = import_answer(call.locate(), message, call.output.report)
    if isinstance(result, SignerPaired):
        return result.identity
    _output(call, giving, result)
    return None


def file_for(offline: tuple[str, ...]) -> str:
    """Return the bundle's file name. A lone signer keeps it during key generation, so one command fits both."""
    return f"to-{offline[0] if len(offline) == 1 else 'offline'}.bundle"


def _output(call: Call, giving: Giving, bundle: PairingBundle) -> None:
    call.output.talk("Next, on the air-gapped signer: assent offline join")
    call.output.give({"state": "joining", **give(call, giving, bundle.data, file_for(bundle.air_gapped))}, "")
