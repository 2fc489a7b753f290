"""Prepares the invitation of a receiver, which is a viewer that may ask for the invoices of one channel wallet."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence

from msgspec import structs

from assent._device.members.vacancies import check_names
from cluster.errors import UsageError
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import Vacancy
from cluster.protocol.members.quorum import majority, quorum_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, OneWallet
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter

__all__ = ["keeping_wallet", "receiver_addition", "receiver_warnings", "what_it_learns"]


def receiver_addition(name: str, wallet: str, roster_store: RosterStore) -> Vacancy:
    """Return the vacancy for a receiver of this channel wallet, or of the only one. Raise UsageError if none fits."""
    check_names(name)
    return Vacancy((Seat("viewer", name, receives_for=_channel_wallet(wallet, roster_store)),))


def keeping_wallet(vacancy: Vacancy, roster_store: RosterStore) -> Vacancy:
    """Return a vacancy in which the successor of a receiver is a receiver of the same wallet."""
    current = roster_store.history.current
    known = {**current.former, **current.members}

    def inherited(seat: Seat) -> Seat:
        wallet = known[seat.replaces].receives_for if seat.replaces in known else None
        return seat if wallet is None else structs.replace(seat, receives_for=wallet)

    return dataclasses.replace(vacancy, seats=tuple(map(inherited, vacancy.seats)))


def receiver_warnings(roster_store: RosterStore, edits: Edits) -> Iterator[str]:
    """Yield what the proposer of a receiver must know."""
    if not any(member.receives_for for member in edits.added):
        return
    yield from what_it_learns(_proving_wallets(roster_store))


def what_it_learns(exposed: Sequence[str]) -> Iterator[str]:
    """Yield what a receiver can see. `exposed` names the wallets that can be the proof of a change of members."""
    yield (
        "a receiver cannot spend, but it learns its wallet's descriptor: it can see that wallet's on-chain "
        "transactions for ever, even after its removal"
    )
    if exposed:
        yield (
            f"it can also learn the addresses of wallet {', '.join(exposed)}, since a change of members that no "
            "majority of the nodes signs carries that wallet as proof"
        )


def _proving_wallets(roster_store: RosterStore) -> list[str]:
    """Return the wallets that a link has as its proof, or that a later one could have."""
    roster = roster_store.history.current.roster
    proofs = (link.wallet for link in roster_store.history.links.values() if link.wallet is not None)
    names = {decode(proof.charter, Charter).name for proof in proofs}
    names.update(
        it.name for it in roster_store.current_charters() if quorum_of(it, roster) < majority(roster)
    )
    return sorted(names)


def _channel_wallet(name: str, roster_store: RosterStore) -> OneWallet:
    charters = [charter for charter in roster_store.charters.values() if is_channel_wallet(charter)]
    names = ", ".join(charter.name for charter in charters)
    fitting = [charter for charter in charters if name in {"", charter.name}]
    if not charters:
        raise UsageError(
            "a receiver needs a channel wallet, and this device has none; make one with `assent channel setup`, or "
            "run this on one of its nodes",
            code="no-channel-wallet",
        )
    if not fitting:
        raise UsageError(f"--wallet must name a channel wallet: {names}", code="no-channel-wallet")
    if len(fitting) > 1:
        raise UsageError(f"choose the receiver's wallet with --wallet: {names}", code="ambiguous-wallet")
    return fitting[0].name, digest(encode(fitting[0]))
