"""No kind of device joins on mainnet before its owner has typed the acknowledgement, and none asks twice."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest
from worlds.pairings import fresh_invitation, party, raises_code, seat, table
from worlds.phone_owner import READY, SocketWorld

from assent._device.joining.air_gapped import answer_pairing
from assent.events import ignore
from cluster.errors import ConfigError
from cluster.features.airgap.device.envelope import ServerEnvelope
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT
from cluster.features.pairing.protocol.messages import read_device_message
from cluster.features.pairing.protocol.releases import PROBE
from cluster.features.phone.device.phone import Phone
from cluster.process.party import unseal_seed


@pytest.fixture
def pairing():
    invitation = fresh_invitation()
    home = seat(invitation, "home", party("node", "home", network="mainnet"))
    server = table(invitation, home, nodes=2)
    server.receive(home.send(), 0)
    return SimpleNamespace(invitation=invitation, server=server, home=home)


def test_an_air_gapped_signer_asks_before_it_creates_anything_and_only_once(pairing, tmp_path):
    typed, root = ["y", f'"{ACKNOWLEDGEMENT.capitalize()}."'], tmp_path / "signer"
    owner = SimpleNamespace(
        mainnet_acknowledgement=lambda: typed.pop(0),
        device_name=lambda suggestion: "offline",
        new_passphrase=lambda: b"passphrase",
        record_seed_phrase=lambda name, words: None,
        unlock=lambda datadir: (b"passphrase", unseal_seed(datadir, b"passphrase")),
    )
    bundle = ServerEnvelope(pairing.invitation.meeting, pairing.server.receive(PROBE, 0))
    with raises_code(ConfigError, "mainnet-unsupported"):
        answer_pairing(root, None, bundle, owner, ignore, 19)
    assert not root.exists()
    for _ in range(2):
        answer = answer_pairing(root, None, bundle, owner, ignore, 19)
    assert read_device_message(answer.message)[1].network == "mainnet"


@pytest.mark.parametrize("role", ["node", "person"])
def test_a_phone_joins_only_after_the_acknowledgement_which_it_stores(pairing, role, monkeypatch):
    async def ask(world, invitation, message):
        if message:
            pairing.home.receive(pairing.server.receive(pairing.home.send(), 0))
        return pairing.server.receive(message, 0)

    for module in ("pairing", "setup"):
        monkeypatch.setattr(f"cluster.features.phone.device.joining.{module}.ask_table", ask)
    monkeypatch.setattr("cluster.features.phone.device.joining.pairing.POLL_MS", 0)
    world, link, secret = SocketWorld(), f"#j={pairing.invitation}", b"f" * 32
    phone = Phone(world, world.records, world.things, READY)
    asyncio.run(phone.create(secret, b"passkey", "phone", role))
    assert asyncio.run(phone.look(link))["mainnet"]["sentence"] == ACKNOWLEDGEMENT
    with raises_code(ConfigError, "mainnet-unsupported"):
        asyncio.run(phone.acknowledge("yes"))
    assert set(asyncio.run(phone.sit(link, secret))) == {"mainnet"}
    assert not pairing.server.plan

    asyncio.run(phone.acknowledge(ACKNOWLEDGEMENT))
    reopened = Phone(world, world.records, world.things, READY)
    assert "mainnet" not in asyncio.run(reopened.look(link))
    if role == "node":
        found = asyncio.run(reopened.sit(link, secret))
        assert found["network"] == "mainnet"
        assert found["threshold"] == len(found["names"]) == 2
        assert "no-spare" in [risk["code"] for risk in found["risks"]]
