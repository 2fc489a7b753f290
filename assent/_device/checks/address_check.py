"""Check whether an address is one of this device's wallets', from its own records and without a network."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Self

from assent._client.addresses.findable import declared_at, gap_starts
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.datadir.wallets import require_complete, running_wallet
from assent.node import process_of
from cluster.admin.facts import called
from cluster.errors import ClusterError, Refused
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.states import Stage
from cluster.protocol.records.journal import (
    UsedRecord,
    WalletComplete,
    WalletRecord,
)
from cluster.protocol.records.table import read
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.vault import Vault
from cluster.signer.node.wallets.wallet_proposals import WalletProposals
from taproot import CHANGE, RECEIVE, WalletPath

__all__ = ["OwnAddress", "check_address"]

Unlock = Callable[[DataDir], Seed]


@dataclass(frozen=True, slots=True)
class OwnAddress:
    """An address that this device has derived from a wallet. A stopped node never sets `is_moved`."""

    wallet: str
    address: str
    path: WalletPath
    is_moved: bool


@dataclass(frozen=True, slots=True)
class _Searched:
    """A wallet, with the first index of each branch that a recovery would not reach, as far as this device knows."""

    wallet: Wallet
    ends: tuple[int, ...]
    is_moved: bool

    @classmethod
    def of(
        cls, datadir: DataDir, wallet: Wallet, declared: tuple[int, int], *, is_moved: bool = False
    ) -> Self:
        ends = tuple(start + wallet.public.gap_limit for start in gap_starts(datadir, wallet, declared))
        return cls(wallet, ends, is_moved)


def check_address(
    datadir: DataDir, name: str, script: bytes, index: int | None, unlock: Unlock
) -> OwnAddress:
    """Find an output script in the wallet `name`, or in any wallet. `index` is where another device says it is.

    Only a node that is not running is unlocked. Raise Refused if no address within the gap limit has the script.
    """
    wallets = _wallets(datadir, name, unlock)
    for searched in wallets:
        public = searched.wallet.public
        claimed = [] if index is None else [WalletPath(RECEIVE, index), WalletPath(CHANGE, index)]
        path = next((path for path in claimed if public.script(path) == script), None)
        if path := path or public.locate([script], max(searched.ends)).get(script):
            if path.index >= searched.ends[path.branch]:
                raise _out_of_reach(searched, path)
            return OwnAddress(searched.wallet.charter.name, public.address(path), path, searched.is_moved)
    raise _not_found(wallets, index)


def _out_of_reach(searched: _Searched, path: WalletPath) -> Refused:
    return Refused(
        f"this address of wallet {searched.wallet.charter.name} has index {path.index:,}, but as far as this device "
        f"has seen, a recovery finds only those below {searched.ends[path.branch]:,}; do not send funds to it unless "
        "a synced client that you trust accepts it",
        code="index-beyond-gap",
    )


def _not_found(wallets: Sequence[_Searched], index: int | None) -> Refused:
    ends = {searched.wallet.charter.name: searched.ends[RECEIVE] for searched in wallets}
    ranges = " or ".join(f"wallet {name} (indexes 0 to {end - 1:,})" for name, end in ends.items())
    advice = (
        "if `assent receive` showed a higher index, add --index N"
        if index is None
        else f"nor is it at index {index:,}"
    )
    error = Refused(
        f"this is NOT a receiving or change address of {ranges}; {advice}; do not send funds to it",
        code="foreign-address",
    )
    error.facts = {"searched_below": ends}
    return error


def _wallets(datadir: DataDir, name: str, unlock: Unlock) -> list[_Searched]:
    config = read_config(datadir)
    if config.is_client_or_viewer:
        return _at_client(datadir, name)
    try:
        return _at_process(datadir, name)
    except ClusterError as error:
        if error.code != "not-running" or config.role != "node":
            raise
    return _at_stopped_node(datadir, name, unlock)


def _at_client(datadir: DataDir, name: str) -> list[_Searched]:
    with opened(datadir, "client") as party:
        book = wallets_of_client(party)
    complete = [
        entry for entry in book.wallets.values() if entry.wallet is not None and entry.wallet.may_receive
    ]
    entries = [wallet_of(book, name)] if name or not complete else complete
    return [
        _Searched.of(
            datadir, require_complete(entry.wallet), entry.declared_used, is_moved=entry.refuses_deposits
        )
        for entry in entries
    ]


def _at_process(datadir: DataDir, name: str) -> list[_Searched]:
    complete = [summary.name for summary in process_of(datadir).wallets() if summary.stage == Stage.COMPLETE]
    running = (running_wallet(datadir, each) for each in ([name] if name or not complete else complete))
    return [
        _Searched.of(datadir, wallet, declared_at(summary), is_moved=summary.is_moved)
        for summary, _, wallet in running
    ]


def _at_stopped_node(datadir: DataDir, name: str, unlock: Unlock) -> list[_Searched]:
    """Unseal the wallets in the records of an air-gapped signer, or of another node that is not running."""
    with opened(datadir, "node") as party:
        keys = party.keys(unlock(datadir))
        vault = Vault(keys.secrets, keys.sealing_key())
        proposals = WalletProposals(party.need_roster(), party.part.identity, vault)
        for record in party.standing:
            entry = read(record)
            if isinstance(entry, WalletRecord | WalletComplete | UsedRecord):
                proposals.apply(entry, record.wallet_id)
    complete = [wallet for wallet in proposals.wallets.values() if wallet.may_receive]
    wallets = (
        [require_complete(called(name, proposals.wallets.values()))] if name or not complete else complete
    )
    return [
        _Searched.of(datadir, wallet, proposals.of_wallet(wallet.wallet_id).declared_used)
        for wallet in wallets
    ]
