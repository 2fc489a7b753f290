# tier: quick
"""Nodes rescue a wallet that always needs an external co-signer, which commits first and signs last."""

from __future__ import annotations

import pytest
from worlds.evil import signed_by
from worlds.outside import Outsiderly
from worlds.rescuing import POLICY, Rescue, RescueWorld
from worlds.spends import RESCUE, sweep
from worlds.world import World

from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.cosign_psbt import joined_in, with_parts
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import QuarantineEnded
from taproot import finish, strip, write_contributions
from taproot.cosign import Contribution

NAMES = ("node0", "node1")


@pytest.fixture
def lost(monkeypatch: pytest.MonkeyPatch) -> tuple[RescueWorld, Wallet, Outsiderly]:
    """Two nodes and core must all sign; the coordinator and the client are gone."""
    monkeypatch.setattr(World, "scheme", "musig2")
    core = Outsiderly("core")
    monkeypatch.setattr(World, "outsiders", (core.entry(),))
    world = RescueWorld(POLICY, 3, 2)
    wallet = world.make_wallet()
    for name in ("coord", "client"):
        world.stop(name)
    world.open("node0", *NAMES)
    for name in NAMES:
        world.answer(name, QuarantineEnded())
    return world, wallet, core


def rescued(world: RescueWorld, wallet: Wallet, psbt: bytes, *, asks: bool = False) -> Rescue:
    """Have the owners approve the spend once."""
    rescue = Rescue(world, wallet, psbt)
    rescue.greet(*NAMES)
    for name in NAMES if asks else ():
        rescue.answer(name)
    for _ in range(3):
        rescue.tick()
    return rescue


def test_without_a_client_nodes_alone_still_rescue_a_wallet_with_a_cosigner(
    lost: tuple[RescueWorld, Wallet, Outsiderly],
) -> None:
    world, wallet, core = lost
    unsigned = sweep(wallet, RESCUE)
    with pytest.raises(BadRequest, match="must commit first"):
        Rescue(world, wallet, unsigned)
    rescue = rescued(world, wallet, core.commit(wallet, unsigned, (0, 1, 2)), asks=True)
    assert rescue.state == "cosigning"
    job = rescue.machine.job
    assert job is not None
    view = SigningView(ClientRequest(rescue.subject, SignedMessage(b"", b""), 0))
    view.receive_parts(job.parts)
    # The PSBT is exported with every node's part, and returns to a rescue coordinator that stored nothing.
    file, route = with_parts(rescue.subject, view.parts), wallet.routes[""]
    assert joined_in(wallet, rescue.subject.spend, route, file) is None
    part = core.sign(rescue.subject, view.parts)
    given = Contribution(core.key.public_key, part.pubnonces, part.psigs)
    back = write_contributions(file, wallet.public, rescue.subject.spend, wallet.public.key, None, [given])
    joined = joined_in(wallet, rescue.subject.spend, route, back)
    assert joined is not None
    assert RESCUE in finish(strip(back), rescue.subject.spend, *joined).tx
    assert not world.node("node0").complaints.counts, "no word for a client reaches the node beside it"


def test_what_it_committed_to_serves_one_rescue(lost: tuple[RescueWorld, Wallet, Outsiderly]) -> None:
    """This holds even if the rescue coordinator lost its state: a second PSBT would leak core's key."""
    world, wallet, core = lost
    psbt = core.commit(wallet, sweep(wallet, RESCUE), (0, 1, 2))
    assert rescued(world, wallet, psbt, asks=True).state == "cosigning"
    again = rescued(world, wallet, psbt)
    assert again.state == "refused"
    job = again.machine.job
    assert job is not None
    assert not job.parts
    assert [len(signed_by(world, name)) for name in NAMES] == [1, 1]
    fresh = Outsiderly("core", life=1).commit(wallet, sweep(wallet, RESCUE), (0, 1, 2))
    assert rescued(world, wallet, fresh).state == "cosigning"
