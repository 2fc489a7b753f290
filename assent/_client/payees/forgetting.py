"""Forgets a wrong payee: its label, and that it was paid. The books keep its payments."""

from __future__ import annotations

from msgspec import Struct

from assent._client.addresses.payee_names import ask_own_node
from assent._client.keeping import keep_change
from assent._client.payees.history import PaidPayees
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.inputs.destinations import looks_like_payee, read_destination
from cluster.protocol.inputs.likeness import name_looks
from cluster.protocol.records.client.own import PayeeForgotten
from policy.profile.wording import shown
from taproot import script_to_address

__all__ = ["Forgotten", "forget_payee"]


class Forgotten(Struct, frozen=True):
    """A payee's address that has no label any more, and counts as never paid."""

    address: str


def forget_payee(wallet: SyncedWallet, datadir: DataDir, payee: str) -> Forgotten:
    """Forget the payee with this address or name. Raise UsageError if it is unknown, unclear or listed."""
    labels, ledger, history = wallet.labels, wallet.ledger, PaidPayees.of(wallet.book)
    script = _script_of(wallet, history, payee.encode(errors="replace").decode())
    address = script_to_address(script, wallet.book.wallet.network) or ""
    ask_own_node(datadir, wallet.known.wallet.charter, labels)
    if labels.listing().get(address) is not None:
        raise UsageError(
            f"the nodes list {address}; first remove it with `assent policy disallow {address}`",
            code="invalid-payee",
        )
    if labels.is_own(address) or not (labels.get("addr", address) or history.was_paid(script)):
        raise _unknown(payee)
    labels.put("addr", address, "")
    if ledger.party is not None:
        ledger.append([PayeeForgotten(ledger.now_ms(), script)])
        keep_change(ledger.party, "only this machine has the change so far")
    return Forgotten(address)


def _script_of(wallet: SyncedWallet, history: PaidPayees, payee: str) -> bytes:
    if looks_like_payee(payee) and "@" not in payee:
        return read_destination(payee, wallet.book.wallet.network, "the payee").script
    looks, network = name_looks(payee), wallet.book.wallet.network
    scripts = list(dict([*wallet.labels.named(looks), *history.named(looks)]))
    if len(scripts) > 1:
        addresses = " and ".join(script_to_address(script, network) or "" for script in scripts[:3])
        raise UsageError(
            f"`{shown(payee, 100)}` can mean {addresses}; give the address to forget", code="ambiguous-payee"
        )
    if not scripts:
        raise _unknown(payee)
    return scripts[0]


def _unknown(payee: str) -> UsageError:
    return UsageError(
        f"`{shown(payee, 100)}` is no payee that has a label or was paid from here; `assent payees` lists the names, "
        "and `assent policy disallow ADDRESS` makes nodes and approvers distrust an address",
        code="unknown-payee",
    )
