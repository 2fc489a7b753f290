"""Requests, approves and reads proofs (BIP 322) in an in-process world."""

from __future__ import annotations

from collections.abc import Iterable

from worlds.world import World

from cluster.devices.client_views import SigningView
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.proof_requests import read_witnesses, write_claim
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer
from taproot import Claim, WalletPath
from taproot.messages.message_proofs import encode_signature

TEXT = "Prüfung 2026, challenge 5f1c"
PATHS = (WalletPath(0, 0), WalletPath(1, 3))


def request_proof(
    world: World, wallet: Wallet, text: str = TEXT, paths: Iterable[WalletPath] = PATHS, **options
) -> SigningView:
    """Make the client ask for a proof, and wait until every running node has judged it."""
    view = world.request(wallet, write_claim(Claim(text, tuple(paths))), **options)
    running = [name for name in world.node_names if world.seats[name].machine is not None]
    request_id = view.subject.request_id
    world.run(
        lambda: (
            view.state == StatusState.REFUSED or all(world.node(name).ticket(request_id) for name in running)
        )
    )
    return view


def approve_proof(world: World, view: SigningView, owners: Iterable[str], *, yes: bool = True) -> None:
    """Make the owners of some nodes approve a proof, or reject it."""
    for name in owners:
        world.answer(name, Answer(view.subject.request_id, yes))


def signatures_of(view: SigningView, *, bare: bool = False) -> dict[str, str]:
    """Return the signature of each address of a finished proof."""
    assert view.final is not None, (view.state, view.codes)
    claim, public = view.subject.proof, view.subject.wallet.public
    assert claim is not None
    return {
        public.address(path): encode_signature(witness, bare=bare)
        for path, witness in zip(claim.paths, read_witnesses(view.final.tx), strict=True)
    }


def prove(
    world: World,
    wallet: Wallet,
    text: str = TEXT,
    paths: Iterable[WalletPath] = PATHS,
    owners: Iterable[str] | None = None,
) -> SigningView:
    """Ask for a proof, have the owners (by default all) approve it, and wait for its signatures."""
    view = request_proof(world, wallet, text, paths)
    approve_proof(world, view, world.node_names if owners is None else owners)
    assert world.run(lambda: view.final is not None), (view.state, view.codes)
    return view
