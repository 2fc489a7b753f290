"""Opens the ledgers of all wallets of a client, since a key, an id or an invoice means one payment in all of them."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import cached_property

from assent._client.payment_state.channel_accounts import closed_by
from assent._client.payment_state.ledger import Ledger
from assent._client.payments.wording import short_id_advice
from assent.events import ignore
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import StateError, UsageError
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import Party
from policy.profile.wording import shown

__all__ = ["AllWallets", "all_wallets"]

_WHOLE_ID = re.compile(r"[0-9a-fA-F]{32}|[0-9a-fA-F]{64}")
_TXID_START = re.compile(r"[0-9a-f]{6,64}")
_SHOWN_DIGITS = 12


class AllWallets:
    """A client's ledgers by wallet name, opened when first needed. Use them only to read, under the client's lock.

    `here` names the wallet of the ledger `own`, or else the default wallet, and comes first. It may be "".
    """

    def __init__(self, party: Party | None, book: ClientWallets, own: Ledger | None = None) -> None:
        self._party, self._entries, self._stack = party, book.wallets, ExitStack()
        self.book = book
        here_id = own.wallet_id if own else book.default.charter.wallet_id if book.default else b""
        self.here = next((name for name, e in self._entries.items() if e.charter.wallet_id == here_id), "")
        self._ledgers = {} if own is None else {self.here: own}
        self._names = sorted({**self._ledgers, **self._entries}, key=lambda name: name != self.here)

    def __iter__(self) -> Iterator[tuple[str, Ledger]]:
        return ((name, self[name]) for name in self._names)

    def __getitem__(self, name: str) -> Ledger:
        if name not in self._ledgers:
            party, wallet = self._party, self._entries[name].wallet
            assert party is not None  # only a client has other wallets
            assert wallet is not None  # they are finished
            try:
                book = self._stack.enter_context(WalletDb.opened(party.datadir, wallet))
            except StateError as error:
                raise _unreadable(name, str(error)) from None
            try:
                ledger = Ledger(book, wallet.wallet_id, party, ignore)
                ledger.catch_up()
            except sqlite3.Error as error:
                raise _unreadable(name, f"{party.datadir.coins_file(wallet.wallet_id)}: {error}") from None
            self._ledgers[name] = ledger
        return self._ledgers[name]

    def close(self) -> None:
        """Close the databases that were opened here."""
        self._stack.close()

    @cached_property
    def joined_by_moves(self) -> list[str]:
        """The other wallets from or to which the coins of `here` are moved, directly or not."""
        moves = [{entry.charter.wallet_id, *entry.successors} for entry in self._entries.values()]
        ids = {self[self.here].wallet_id}
        while further := [move for move in moves if move & ids and not move <= ids]:
            ids.update(*further)
        return [name for name in self._names[1:] if self._entries[name].charter.wallet_id in ids]

    def with_key(self, key: str) -> Iterator[tuple[str, bytes]]:
        """Yield the wallet and the id of the payment with this key, in each wallet that has one."""
        for name, ledger in self if key.isprintable() else ():
            if (payment_id := ledger.index.with_key(key)) is not None:
                yield name, payment_id

    def starting_with(self, digits: str) -> Iterator[tuple[str, bytes]]:
        """Yield the wallet and the id of payments whose id, or one of whose txids, starts with `digits`."""
        return ((name, payment_id) for name, ledger in self for payment_id in ledger.index.named(digits))

    def named(self, name: str, *, is_exact: bool = False) -> tuple[str, bytes]:
        """Return the wallet and the id of the payment that `name` means. Raise UsageError unless there is just one.

        A whole id or txid comes first, since whoever chooses keys must not redirect it. Then comes a key, and then,
        unless `is_exact`, the start of an id or a txid: a program's unknown key 1042 must not match that way.
        """
        whole = next(self.starting_with(name), None) if _WHOLE_ID.fullmatch(name.strip()) else None
        if whole is not None:
            return whole
        own = self[self.here].index.named(name) if self.here in self._names and not is_exact else []
        is_shown_id = len(own) == 1 and len(name) >= _SHOWN_DIGITS and name.isprintable()
        if is_shown_id:  # `assent cancel ID` must work while another wallet's database is damaged
            return self.here, self[self.here].index.with_key(name) or own[0]
        matches = list[tuple[str, bytes]]()
        for keyed in self.with_key(name):
            if keyed[0] == self.here:
                return keyed
            matches.append(keyed)
        if not matches and not is_exact:
            matches = [(self.here, payment_id) for payment_id in own] or list(self.starting_with(name))
        if len(matches) > 1:
            raise UsageError(
                f"several payments match {shown(name, 64)}; give more digits of the id", code="ambiguous-id"
            )
        if not matches:
            self._check_is_no_close(name, is_exact=is_exact)
            advice = "" if is_exact else f"{short_id_advice(name)}; see `assent payments`"
            raise UsageError(
                f"there is no payment with the id, txid or key '{shown(name, 128)}'{advice}",
                code="unknown-payment",
            )
        return matches[0]

    def _check_is_no_close(self, name: str, *, is_exact: bool) -> None:
        """Raise UsageError if `name` is the txid of a channel's close. A program learns only of its own wallet's."""
        if not (_WHOLE_ID if is_exact else _TXID_START).fullmatch(digits := name.strip().lower()):
            return
        for holder in (each for each in self._names if each == self.here or not is_exact):
            if (channel := closed_by(self[holder], digits)) is not None:
                named = f"{channel.hex()[:_SHOWN_DIGITS]} --wallet {holder}"
                raise UsageError(
                    f"{digits[:_SHOWN_DIGITS]} is no payment, but the close of a channel; raise its fee with "
                    f"`assent channel close {named} --fee RATE`, unless it is forced, where the members do that",
                    code="unknown-payment",
                )


def _unreadable(name: str, cause: str) -> StateError:
    return StateError(
        f"cannot search the payments of wallet {name}: {cause}; "
        "if this file is damaged, move it away, and all but its labels is rebuilt"
    )


@contextmanager
def all_wallets(ledger: Ledger) -> Iterator[AllWallets]:
    """Hold the client's lock for a `with` block, and yield the wallets of this ledger's client."""
    with ledger.locked(), closing(AllWallets(ledger.party, ledger.client_wallets(), ledger)) as wallets:
        yield wallets
