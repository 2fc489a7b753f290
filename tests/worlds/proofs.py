"""Exports and verifies the evidence of a simulated machine."""

from __future__ import annotations

from worlds.world import World

from cluster.admin.status.evidence import EvidenceHandler, WalletWithBackup
from cluster.protocol.evidence.file import read_evidence
from cluster.protocol.evidence.proof import NotProven, prove
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.backup import backup_of


def held(world: World, wallet_id: bytes) -> WalletWithBackup:
    """Return a wallet and its backup as the coordinator has them."""
    keygen = world.coordinator.keygen
    making = next(m for m in keygen.makings.values() if wallet_id in {bytes(32), m.charter.wallet_id})
    wallet, acks = keygen.wallets[making.charter.wallet_id], tuple(v for _, v in sorted(making.acks.items()))
    return WalletWithBackup(wallet, backup_of(encode(world.roster), wallet, making.exact, acks))


def handler_of(world: World, seat: str) -> EvidenceHandler:
    return EvidenceHandler(lambda: world.seats[seat].disk, world.roster, lambda key: held(world, key))


def files_of(world: World, seat: str) -> dict[str, bytes]:
    """Return the evidence files that a machine exports, by code."""
    handler = handler_of(world, seat)
    return {one.code: handler.handle({"id": one.id}).file.encode() for one in handler.handle({}).evidence}


def convicted(world: World, evidence) -> str:
    """Return the seat that evidence or a file convicts, or ""."""
    try:
        return world._by_key[
            prove(read_evidence(evidence) if isinstance(evidence, bytes) else evidence).culprit
        ]
    except NotProven:
        return ""
