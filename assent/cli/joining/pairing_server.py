"""The table's own process on the first device: strangers reach it, so it has neither seed nor passphrase."""

from __future__ import annotations

import os
import select
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from threading import Lock

import click
from msgspec.structs import replace

from assent._device.joining.progress import Invited, keep, kept
from assent._device.joining.ready import ready_profiles
from assent._device.processes import is_ready
from assent._device.program import program
from assent.cli.call import Call, common
from cluster.errors import StateError
from cluster.joining.invitation import Invitation
from cluster.joining.pairing_server import PairingServer, Wanted
from cluster.joining.plan import Plan
from cluster.joining.planning import make_plan
from cluster.process.config import BESIDE, read_config
from cluster.process.hardening import conceal_process
from cluster.process.party import public_file
from cluster.process.sandbox import shut_out
from cluster.roster.public_part import PublicPart, read_public_part
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_file
from cluster.transport import listening_at
from cluster.transport.pairing import PairingListener

__all__ = ["pairing_server_process", "wait_for_devices"]

LINGER_S = 2.0
"""So long the others can still hear how it ended."""


@contextmanager
def pairing_server_process(datadir: DataDir) -> Iterator[Callable[[], None]]:
    """The table of this first device, while the block runs; it ends with this process, however that ends.

    Gives what raises StateError when it has ended before.
    """
    words = [*program(), "wait-for-devices", "--datadir", str(datadir.root), "--network", datadir.network]
    with subprocess.Popen([*words, "--json"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin is not None
        try:
            if not is_ready(process):
                raise StateError("the other devices could not be waited for; the line above says why")
            yield lambda: _check(process)
        finally:
            process.stdin.close()  # its sign to end


def _check(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is not None:
        raise StateError("the process that waits for the other devices has ended: give `assent start` again")


@click.command(hidden=True)
@common
def wait_for_devices(call: Call) -> None:
    """Wait for the other devices (started by `assent start`; ends when stdin does)."""
    conceal_process()
    node = call.locate()
    shut_out(node.path)  # where the system can: its seed is sealed, and here nobody knows the passphrase
    place = node.beside("coordinator")
    invited = kept(place, "coordinator", Invited)
    if invited is None:
        raise StateError(f"{place.path}: nobody was invited; `assent start` does it")
    invitation = Invitation.read(invited.invitation)
    table = _table(node, invited, invitation)

    one_at_a_time = Lock()

    def receive(message: bytes) -> bytes:
        nonlocal invited
        with one_at_a_time:
            answer = table.receive(message, time.time_ns() // 1_000_000)
            if invited is not None and table.to_keep != invited.kept:
                invited = replace(invited, kept=table.to_keep)
                keep(place, "coordinator", invited)  # before anybody hears of it
            return answer

    where = invited.bind or listening_at(invitation.endpoint)
    with (
        _phones(place, invitation, receive),
        PairingListener(where, invitation.line_key.secret, invitation.endpoint) as gateway,
    ):
        call.output.give({"ready": True}, "ready")
        while not _is_told_to_end():
            gateway.answer(receive, 200)
        end = time.monotonic() + (0 if table.is_done else LINGER_S)
        while time.monotonic() < end:
            gateway.answer(receive, 100)


def _phones(
    datadir: DataDir, invitation: Invitation, receive: Callable[[bytes], bytes]
) -> AbstractContextManager[object]:
    """The table's other side, where `assent start --phone` wants one."""
    config = read_config(datadir).door
    if config is None:
        return nullcontext()
    from assent._device.gateway import gateway_address
    from cluster.gateway.pairing import PairingEndpoint

    return gateway_address(config, datadir.network).open(
        {"/table": PairingEndpoint(invitation.secret, receive)}
    )


def _is_told_to_end() -> bool:
    return bool(select.select([sys.stdin], [], [], 0)[0]) and not os.read(sys.stdin.fileno(), 1)


def _table(node: DataDir, invited: Invited, invitation: Invitation) -> PairingServer:
    beside = tuple(read_public_part(read_file(public_file(node.beside(role)))) for role in BESIDE)
    wanted = Wanted(invited.host, beside, invited.nodes, invited.people, invited.ends_at_ms)
    wish = invited.wish
    ready = ready_profiles()

    def make(parts: Sequence[PublicPart], commitments: Sequence[bytes]) -> Plan:
        ids = {"cluster_id": os.urandom(32), "wallet_id": os.urandom(32)}
        return make_plan(wish, parts, beside, commitments, ready, **ids)

    if invited.kept is not None:
        return PairingServer.again(invitation.meeting, wanted, make, invited.kept)
    return PairingServer(invitation.meeting, wanted, make)
