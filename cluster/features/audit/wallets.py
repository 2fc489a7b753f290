"""Reconstructs the wallets for an audit, verifying their recovery data and every member's acknowledgement."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.features.audit.messages import Messages
from cluster.features.audit.record_logs import RecordLog
from cluster.protocol.members.dealing_statements import WalletCopy
from cluster.protocol.members.statements import read_statement
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.kinds import KeygenFinal, Kind
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import WalletComplete, WalletRecord
from cluster.protocol.records.members import StatementRecord
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.wallet import Wallet, known_keys, read_wallet


def complete_wallets(chains: Iterable[RecordLog], messages: Messages) -> dict[bytes, Wallet]:
    """Return, by id, the wallets in these logs and messages that every member has acknowledged by signature."""
    charters: dict[bytes, dict[bytes, None]] = {}
    data: dict[bytes, dict[bytes, None]] = {}
    acks: dict[bytes, dict[tuple[bytes, ...], None]] = {}
    for chain in chains:
        for entry, record in chain.of(WalletRecord):
            charters.setdefault(entry.wallet_id, {})[record.charter] = None
            if chain.role != "node":  # a node stores its recovery data sealed
                data.setdefault(entry.wallet_id, {})[record.recovery_data] = None
        for entry, held in chain.of(WalletHeld):
            charters.setdefault(entry.wallet_id, {})[held.charter] = None
            data.setdefault(entry.wallet_id, {})[held.recovery_data] = None
        for entry, complete in chain.of(WalletComplete):
            acks.setdefault(entry.wallet_id, {})[complete.acks] = None
        for wallet_id, copy in _copies(chain):
            charters.setdefault(wallet_id, {})[copy.charter] = None
            data.setdefault(wallet_id, {})[copy.recovery_data] = None
            acks.setdefault(wallet_id, {})[copy.acks] = None
    for spoken in messages.of(Kind.KEYGEN_FINAL):
        assert isinstance(spoken.letter.body, KeygenFinal)
        wallet_id = spoken.letter.header.wallet_id
        data.setdefault(wallet_id, {})[spoken.letter.body.recovery_data] = None
        acks.setdefault(wallet_id, {})[spoken.letter.body.acks] = None
    wallets: dict[bytes, Wallet] = {}
    for _ in charters:  # repeat, because a leaf may refer to a wallet that is resolved later
        for wallet_id in charters.keys() - wallets.keys():
            wallet = _proven(charters[wallet_id], data.get(wallet_id, {}), acks.get(wallet_id, {}), wallets)
            if wallet is not None and wallet.wallet_id == wallet_id:
                wallets[wallet_id] = wallet
    return wallets


def _copies(chain: RecordLog) -> Iterator[tuple[bytes, WalletCopy]]:
    """Yield the wallets that dealers passed on to newcomers, with their ids. None is verified."""
    for _, record in chain.of(StatementRecord):
        try:
            if isinstance(body := read_statement(record.statement), WalletCopy):
                yield decode(body.charter, Charter).wallet_id, body
        except ValueError:
            continue


def _proven(
    charters: Iterable[bytes],
    data: Iterable[bytes],
    acks: Iterable[tuple[bytes, ...]],
    others: dict[bytes, Wallet],
) -> Wallet | None:
    for encoded in charters:
        for recovery_data in data:
            try:
                wallet = read_wallet(decode(encoded, Charter), recovery_data, known_keys(others))
            except (ValueError, KeygenError):
                continue
            if any(wallet.acknowledged(candidate) for candidate in acks):
                return wallet.with_acks()
    return None
