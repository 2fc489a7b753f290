"""Requests payments to named payees, and reads what each kind of device says about them."""

from __future__ import annotations

from pathlib import Path

from cluster.admin.signing.request_details import payments_at_approver, payments_at_node
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer
from curve import tagged_hash
from taproot import (
    Coin,
    Network,
    OutPoint,
    Payment,
    WalletPath,
    address_to_script,
    build_psbt,
    read_spend,
    script_to_address,
)

SOLO = (Path(__file__).parents[2] / "configs" / "solo.yaml").read_text()
LARGE_SATS = 60_000_000
"""The ready policies ask for so much, whoever is paid."""


def someone(label: object) -> str:
    """Return an address that resembles no other."""
    return str(
        script_to_address(b"\x00\x14" + tagged_hash("test/payee", str(label).encode())[:20], Network.REGTEST)
    )


def look_alike(address: str) -> str:
    """Return another address with the same start."""
    script = address_to_script(address, Network.REGTEST)
    return str(
        script_to_address(script[:8] + tagged_hash("test/forged", script)[: len(script) - 8], Network.REGTEST)
    )


def psbt_paying(wallet, rows, coin: str, fee_sats: int = 2_000) -> tuple[bytes, dict[int, str]]:
    """Return a PSBT for rows of (address, sats, name) from the coin with this label, and the names by output."""
    psbt = build_psbt(
        wallet.public,
        coins=[Coin(OutPoint(tagged_hash("test/coin", coin.encode()), 0), 10**10, WalletPath(0, 0))],
        payments=[Payment(address_to_script(to, Network.REGTEST), sats) for to, sats, _ in rows],
        fee_sats=fee_sats + 50 * len(rows),
        change=WalletPath(1, 0),
    )
    names = {(to, sats): name for to, sats, name in rows}
    outputs = read_spend(psbt, wallet.public).outputs
    return psbt, {it.index: names.get((it.address, it.amount_sats), "") for it in outputs}


def ask(world, *rows, coin: str = "", fee_sats: int = 2_000, wallet=None, note: str = "", **more):
    """Request a payment, and let the nodes judge it."""
    wallet = wallet or world.wallet
    psbt, names = psbt_paying(wallet, rows, coin or world.entropy().hex(), fee_sats)
    view = world.request(wallet, psbt, note, names=names, **more)
    world.run(ms=500)
    return view


def approve(world, view) -> None:
    """Approve as two treasurers, or else as the owners of two nodes, and wait for the signature."""
    request_id = view.subject.request_id
    for name in ("ann", "ben") if world.people else ():
        world.says(name, request_id, True)
    for name in () if world.people else world.node_names[:2]:
        world.answer(name, Answer(request_id, True, request_number(request_id)))
    assert is_signed(world, view)


def is_signed(world, view) -> bool:
    is_final = world.run(lambda: view.final is not None, ms=5_000)
    world.run(ms=200)
    return is_final


def pay(world, *rows, **more):
    view = ask(world, *rows, **more)
    approve(world, view)
    return view


def seen(world, who: str, view) -> dict:
    """Return by address what a node or an approver's device shows of a request's payees."""
    request_id = view.subject.request_id
    if who in world.people:
        world.restart(who)
        person = world.person(who)
        world.perform(who, person.look(None, world.now, world.entropy()))
        assert world.run(lambda: request_id in person.views and person.views[request_id].nodes, ms=5_000)
        payments = payments_at_approver(person.views[request_id])
    else:
        payments = payments_at_node(world.node(who), view.subject)
    return {payment.to: payment for payment in payments}


def shown(world, who: str, to: str, name: str = "", sats: int = LARGE_SATS, **more):
    """Return what a device shows of one payee in a new request."""
    return seen(world, who, ask(world, (to, sats, name), **more))[to]
