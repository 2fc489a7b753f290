"""Participants and a pairing server in one process."""

from __future__ import annotations

import os
from contextlib import contextmanager
from dataclasses import replace

import pytest
from profiles.shipped import texts

from assent._device.directory.datadir import make_part
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.pairing_server import ExpectedDevices, PairingServer
from cluster.features.pairing.protocol.participant import OwnIdentity, Participant
from cluster.features.pairing.protocol.plan import client_name
from cluster.features.pairing.protocol.planning import RequestedWallet, make_plan
from cluster.features.pairing.protocol.set_ups import READY_NAMES
from cluster.features.pairing.protocol.tiers import Tiers
from cluster.io.settings.files import profile_of_text
from cluster.process.settings.config import Config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.roster.public_part import write_public_part

NET, DAY = "regtest", 24 * 3600 * 1000
READY = {name: texts(name).text for name in READY_NAMES}


@contextmanager
def raises_code(kind: type[Exception], code: str, match: str | None = None):
    """Assert that the block raises an error of this class and code."""
    with pytest.raises(kind, match=match) as caught:
        yield caught
    assert caught.value.code == code


def fresh_invitation() -> Invitation:
    return Invitation("127.0.0.1:7711", os.urandom(16))


def party(
    role: str, name: str, listen: str = "", roles: tuple[str, ...] = (), network: str = NET
) -> OwnIdentity:
    seed = Seed(os.urandom(32))
    part = make_part(Config(role, name, network), seed, listen, roles)
    identity = seed.keys(network).identity()
    return OwnIdentity(part, write_public_part(part, identity), identity)


def seat(invitation: Invitation, name: str, me: OwnIdentity | None = None) -> Participant:
    return Participant(invitation.meeting, me or party("node", name), profile_of_text, os.urandom(32))


def computer(invitation: Invitation, name: str, network: str = NET) -> Participant:
    """Return a joining node that introduces a client."""
    client = party("client", client_name(name), network=network)
    return seat(invitation, name, replace(party("node", name, network=network), client_file=client.file))


def treasurer(invitation: Invitation, name: str) -> Participant:
    return seat(invitation, name, party("person", name, roles=("treasurer",)))


def table(
    invitation: Invitation,
    host: Participant,
    nodes: int = 3,
    people: int = 0,
    set_up: str = "solo",
    threshold: int = 2,
    rescue: str = "",
    tiers: Tiers | None = None,
) -> PairingServer:
    network = host.me.part.network
    beside = (
        party("coordinator", "home-coordinator", "tcp://127.0.0.1:7711", network=network).part,
        party("client", "home-client", network=network).part,
    )

    def make(parts, commitments):
        ids = {"cluster_id": os.urandom(32), "wallet_id": os.urandom(32)}
        return make_plan(
            RequestedWallet(set_up, "savings", threshold, (), rescue, tiers),
            parts,
            beside,
            commitments,
            READY,
            **ids,
        )

    return PairingServer(
        invitation.meeting, ExpectedDevices(host.me.part.identity, beside, nodes, people, DAY), make
    )


def meet(at: PairingServer, *seats: Participant, rounds: int = 4, now_ms: int = 0) -> None:
    """Let each participant in turn send its message and receive the reply."""
    for _ in range(rounds):
        for one in seats:
            one.receive(at.receive(one.send(), now_ms))


def three(invitation: Invitation) -> tuple[Participant, Participant, Participant]:
    home, offline, phone = (seat(invitation, name) for name in ("home", "offline", "phone"))
    return home, offline, phone
