"""The share epochs of the audited wallets, and which of them a node was in at each place in its log."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Container, Mapping
from dataclasses import dataclass

from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.protocol.members.copies import verified_history, wallets_ever
from cluster.protocol.members.history import History
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.wallets.wallet import Wallet


@dataclass(frozen=True, slots=True)
class _Entered:
    """The share epochs, one for each key, that a node was in after the record at `height`."""

    height: int
    at_ms: int
    epochs: frozenset[bytes]


class Sharings:
    """The wallets in all their share epochs, rivals included."""

    def __init__(self, history: History, wallets: Mapping[bytes, Wallet], false_links: Container[Link]):
        self._first = history.first
        self._false_links = false_links
        self._wallets = {key: wallets_ever(history, wallet) for key, wallet in wallets.items()}
        self._entered: dict[str, list[_Entered]] = {}

    def ever(self, wallet_id: bytes) -> tuple[Wallet, ...]:
        """Return a wallet in each of its share epochs, beginning with the first, or () if it is unknown."""
        return self._wallets.get(wallet_id, ())

    def at(self, chain: RecordLog, entry: Entry, wallet_id: bytes) -> tuple[Wallet, ...]:
        """Return a wallet as a node had it when it wrote a record, or () if it is unknown.

        A node changes over after the step that stores a link. For a record of the same instant, the wallet of the
        epoch before therefore follows.
        """
        wallets = self.ever(wallet_id)
        if len(wallets) < 2:
            return wallets
        entered = self._timeline(chain)
        places = [bisect_left(entered, entry.height, key=lambda step: step.height) - 1]
        while places[-1] and entered[places[-1]].at_ms == entry.body.at_ms:
            places.append(places[-1] - 1)
        return tuple(_wallet_in(wallets, entered[place].epochs) for place in places)

    def _timeline(self, chain: RecordLog) -> list[_Entered]:
        if chain.file not in self._entered:
            history, entered = verified_history(self._first), [_Entered(-1, 0, frozenset())]
            for entry, record in chain.of(LinkRecord):
                if record.link in self._false_links or not fits(history, record.link):
                    continue
                history.add(record.link)
                epochs = frozenset(shares.epoch_for(chain.identity).id for shares in history.shares.values())
                if epochs != entered[-1].epochs:
                    entered.append(_Entered(entry.height, record.at_ms, epochs))
            self._entered[chain.file] = entered
        return self._entered[chain.file]


def fits(history: History, link: Link) -> bool:
    """Return True if `history` has all that a valid link depends on."""
    if not is_share_link(link):
        return link.parent in history.epochs
    try:
        history.shares[link.proposal.author].epoch_of(link, history.targets)
    except (KeyError, ValueError):
        return False
    return True


def _wallet_in(wallets: tuple[Wallet, ...], epochs: frozenset[bytes]) -> Wallet:
    return next((wallet for wallet in wallets if wallet.holders and wallet.holders.id in epochs), wallets[0])
