"""The pairing server that `assent start` runs. Unauthenticated peers reach it, so it has no seed or passphrase.

Of the coordinator's secrets it gets only the TLS key for the Android app, as the first bytes of its standard input.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from threading import Lock

from msgspec.structs import replace

from assent._device.directory.setup_progress import Invited, load_progress, store_progress
from assent._device.policies.ready import built_in_policy_texts
from assent._device.policies.rescue_address import load_rescue
from assent._device.policies.tiers import load_tiers
from assent._device.processes.processes import is_ready
from assent._device.processes.program import program
from cluster.errors import StateError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.pairing_server import ExpectedDevices, PairingServer
from cluster.features.pairing.protocol.plan import Plan
from cluster.features.pairing.protocol.planning import make_plan
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file
from cluster.io.transport import listening_at
from cluster.io.transport.pairing import PairingListener
from cluster.process.hardening import conceal_process
from cluster.process.party import public_file
from cluster.process.sandbox import deny_reading
from cluster.process.settings.config import COMPANION_ROLES, read_config
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.release import mismatch_text
from cluster.protocol.roster.public_part import PublicPart, read_public_part

__all__ = ["serve_pairing", "server_process"]

LINGER_S = 3.0
"""How long the server keeps answering after an unfinished pairing, so that the other devices learn how it ended."""

_KEY_BYTES = 32


@contextmanager
def server_process(datadir: DataDir, coordinator: Keys) -> Iterator[Callable[[], None]]:
    """Run the pairing server in a child process, which exits with this block or with this process.

    `coordinator` has the keys of this device's coordinator. Yields a function that raises StateError if the child
    has exited early.
    """
    command = [*program(), "wait-for-devices", "--datadir", str(datadir.root), "--network", datadir.network]
    with subprocess.Popen([*command, "--json"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin is not None
        try:
            if _listens_for_app(datadir.beside("coordinator")):
                with suppress(BrokenPipeError):  # the child has exited, which is reported below
                    os.write(process.stdin.fileno(), coordinator.gateway_key())
            if not is_ready(process):
                raise StateError(
                    "the pairing server did not start; see the error above", code="pairing-server-failed"
                )
            yield lambda: _check_running(process)
        finally:
            process.stdin.close()  # tells the child to exit


def _listens_for_app(coordinator: DataDir) -> bool:
    gateway = read_config(coordinator).door
    return gateway is not None and gateway.app is not None


def _check_running(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is not None:
        raise StateError(
            "the pairing server has exited; run `assent start` again", code="pairing-server-failed"
        )


def serve_pairing(
    node: DataDir, on_ready: Callable[[], None], should_stop: Callable[[], bool], warn: Callable[[str], None]
) -> None:
    """Sandbox this process and run the pairing server for `assent start`. `on_ready` is called once it listens.

    `warn` gets a line about the first device that is refused for its release.
    """
    conceal_process()
    deny_reading(node.path)  # if the system supports it; the seed is encrypted in any case
    datadir = node.beside("coordinator")
    invited = load_progress(datadir, "coordinator", Invited)
    if invited is None:
        raise StateError(f"{datadir.path} has no invitation; run `assent start`", code="not-pairing")
    invitation = Invitation.read(invited.invitation)
    server, lock, stored = _restore_server(node, invited, invitation), Lock(), invited

    def receive(message: bytes) -> bytes:
        nonlocal stored
        with lock:
            had_refused = server.refused_release is not None
            reply = server.receive(message, time.time_ns() // 1_000_000)
            if server.refused_release is not None and not had_refused:
                warn(mismatch_text("the joining device", server.refused_release, "this device"))
            if server.to_keep != stored.kept:
                stored = replace(stored, kept=server.to_keep)
                store_progress(datadir, "coordinator", stored)  # store before replying
            return reply

    bind = invited.bind or listening_at(invitation.endpoint)
    with (
        _phone_gateway(datadir, invitation, receive),
        PairingListener(bind, invitation.line_key.secret, invitation.endpoint) as listener,
    ):
        on_ready()
        while not should_stop():
            listener.answer(receive, 200)
        deadline = time.monotonic() + (0 if server.is_done else LINGER_S)
        while time.monotonic() < deadline:
            listener.answer(receive, 100)


def _phone_gateway(
    datadir: DataDir, invitation: Invitation, receive: Callable[[bytes], bytes]
) -> AbstractContextManager[object]:
    """Return a context that also serves the pairing over WebSocket, if the coordinator has a gateway."""
    config = read_config(datadir).door
    if config is None:
        return nullcontext()
    from assent._device.phone.gateway import gateway_address
    from cluster.features.phone.gateway.address import open_listeners
    from cluster.features.phone.gateway.app_key import AppKey
    from cluster.features.phone.gateway.pairing import PairingEndpoint
    from cluster.main.app_listener import app_listener

    addresses = [gateway_address(config, datadir.network)] if config.has_page_listener else []
    if config.app is not None:
        addresses.append(app_listener(config.app, AppKey(_handed_key())))
    return open_listeners(addresses, {"/table": PairingEndpoint.of_invitation(invitation.secret, receive)})


def _handed_key() -> bytes:
    key = os.read(sys.stdin.fileno(), _KEY_BYTES)
    if len(key) != _KEY_BYTES:
        raise StateError(
            "the pairing server got no TLS key; run `assent start` again", code="pairing-server-failed"
        )
    return key


def _restore_server(node: DataDir, invited: Invited, invitation: Invitation) -> PairingServer:
    own_parties = tuple(
        read_public_part(read_file(public_file(node.beside(role)))) for role in COMPANION_ROLES
    )
    wanted = ExpectedDevices(invited.host, own_parties, invited.nodes, invited.people, invited.ends_at_ms)
    coordinator = node.beside("coordinator")
    policies, wish = built_in_policy_texts(), invited.wish(load_rescue(coordinator), load_tiers(coordinator))

    def make(parts: Sequence[PublicPart], commitments: Sequence[bytes]) -> Plan:
        ids = {"cluster_id": os.urandom(32), "wallet_id": os.urandom(32)}
        return make_plan(wish, parts, own_parties, commitments, policies, **ids)

    if invited.kept is not None:
        return PairingServer.again(invitation.meeting, wanted, make, invited.kept)
    return PairingServer(invitation.meeting, wanted, make)
