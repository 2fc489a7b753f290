"""Keeps `assent offline sign` running between a payment's two bundles, while another air-gapped signer signs."""

from __future__ import annotations

import gc
import select
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager

from msgspec.structs import replace

from assent.cli.common.call import Call, PassphraseSource
from assent.events import Level
from cluster.errors import NonceError
from cluster.features.airgap.device.held_nonces import HeldNonces
from cluster.process.clock import system_clock
from cluster.process.machine_copies import CopyWatch

__all__ = ["await_owner", "holding_nonces", "locked"]

_CHECK_EVERY_S = 1.0
_START_AGAIN = "to go on, run this command again with the newest bundle, and import its answer"


@contextmanager
def holding_nonces() -> Iterator[HeldNonces | None]:
    """Yield the place for this command's nonces, or None if it has no terminal at which to wait."""
    if not sys.stdin.isatty():
        yield None
        return
    with closing(CopyWatch()) as copies:
        held = HeldNonces(system_clock, copies.copied)
        try:
            yield held
        finally:
            held.wipe()


def locked(call: Call) -> Call:
    """Drop the passphrase and the keys of the last bundle, and return a call that reads the passphrase again."""
    call.passphrase.kept.clear()
    gc.collect()  # the node's parts refer to each other, and a share is zeroed when it is freed
    return replace(call, passphrase=PassphraseSource(call.passphrase.file))


def await_owner(call: Call, held: HeldNonces) -> None:
    """Return when the owner is back and presses Enter. Raise NonceError as soon as the nonces are lost."""
    call.output.interruption_advice = f"the nonces are wiped; {_START_AGAIN}"
    call.output.talk(
        "\nDo not close this window, and do not let this computer sleep. It is locked, and waits for a second bundle.\n"
        "If the payment is cancelled, press Ctrl-C.",
        Level.WARNING,
    )
    call.output.talk("When you are back with the second bundle, press Enter.")
    while held.is_waiting():
        if select.select([sys.stdin], [], [], _CHECK_EVERY_S)[0]:
            if not sys.stdin.readline():
                raise KeyboardInterrupt
            return
    raise NonceError(
        f"the nonces are wiped, because this computer slept or was copied, or the request expired; {_START_AGAIN}"
    )
