"""Finds the payee that an owner or approver wants to remove, by its name or as it is typed."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.admin.control.payee_requests import PayeeFound
from cluster.errors import UsageError
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_names import added_payees, payees_named
from cluster.protocol.inputs.destinations import looks_like_payee, read_policy_payee
from cluster.protocol.inputs.proposed_payees import is_descriptor
from cluster.protocol.messages.changes.payees import PayeeState
from cluster.protocol.payees.known_wallets import KnownWallets
from policy.profile.named_wallets import SPELLING, WALLET, NamedWallet
from policy.profile.wording import shown
from taproot import Network, payee_text

__all__ = ["find_payee"]


def find_payee(
    typed: str,
    wallet_id: bytes,
    book: PayeeBook,
    wallets: KnownWallets,
    wall_ms: int,
    commented: Iterable[str] = (),
) -> PayeeFound:
    """Return the payee with this address or name. Raise UsageError if it is neither.

    `commented` has the addresses beside which this node's policy has the name as a comment, and the wallets that
    it names so.
    """
    typed, network = typed.strip(), Network(book.board.roster().network)
    if typed.startswith(WALLET):
        return _find_wallet(typed, wallets, commented)
    named = [payee for payee in payees_named(book.board, typed) if payee.concerns(wallet_id)]
    proposed = [
        it for it in book.named(typed) if it.concerns(wallet_id) and it.state(wall_ms) == PayeeState.PENDING
    ]
    # One node can sign any name, so its word counts only if no two nodes list such a payee.
    added = [it for it in named if len(it.listed_at) >= 2] or [it for it in named if it.listed_at]
    listed = [address for it in added for address in it.addresses] + list(commented)
    # Anybody can propose a payee under another's name, so such a proposal counts only if no node lists one.
    waiting = [address for it in proposed for address in it.addresses]
    if addresses := listed or waiting or list(named[-1].addresses if named else ()):
        names = [it.name for it in named] or [it.name for it in proposed] or [""]
        return PayeeFound(list(dict.fromkeys(addresses)), names[-1])
    if is_descriptor(typed):
        address = typed
    else:
        try:
            address = str(payee_text(read_policy_payee(typed, network, "the payee").script, network))
        except UsageError:
            if looks_like_payee(typed) or ":" in typed:
                raise
            raise UsageError(
                f"no payee is known here as `{shown(typed, 60)}`; give its address, "
                "which `assent policy show` lists on a node",
                code="unknown-payee",
            ) from None
    known = (it for it in reversed(added_payees(book.board)) if address in it.addresses and it.listed_at)
    return PayeeFound([address], next((payee.name for payee in known), ""))


def _find_wallet(typed: str, wallets: KnownWallets, listed: Iterable[str]) -> PayeeFound:
    """Return every wallet that `typed` can mean. One that is lost or no longer ours can be removed too."""
    if (wallet := NamedWallet.read(typed)) is None:
        raise UsageError(f"`{shown(typed, 60)}` is not a wallet; {SPELLING}", code="invalid-payee")
    ids = [wallet.id] if wallet.has_id else [it.id for it in wallets.called(wallet.name)]
    ids += (it.id for it in map(NamedWallet.read, listed) if it is not None)
    if ids:
        return PayeeFound([str(NamedWallet(key, wallets.name_of(key))) for key in dict.fromkeys(ids)], "")
    raise UsageError(
        f"{typed}: this device has no such wallet; `assent wallet list` names them", code="unknown-payee"
    )
