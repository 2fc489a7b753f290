"""What the owner's commands are shown of wallets and complaints, the same at a node and at a coordinator."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Protocol, TypeVar

from cluster.admin.replies import AddressesSaid, Complaint, GrantLeftHere, GrantShown
from cluster.errors import StateError, UsageError
from cluster.requests.drills import DRILL_DUE_MS
from cluster.roster.roster import Roster
from cluster.wallets.charter import Charter
from cluster.wallets.wallet import Wallet
from policy.judging.grants import Grant
from taproot import CHANGE, RECEIVE, Network, payee_text

__all__ = [
    "addresses_said",
    "called",
    "complaints_shown",
    "grant_facts",
    "is_drill_due",
    "text_of",
]


class Chartered(Protocol):
    """A wallet as a machine keeps it."""

    @property
    def charter(self) -> Charter:
        """What the wallet is to be."""


C = TypeVar("C", bound=Chartered)


def called(name: str, made: Iterable[C]) -> C:
    """The wallet of this name; where there is but one, it need not be named.

    Raises:
        StateError: there is none.
        UsageError: there are several.
    """
    found = [one for one in made if name in {"", one.charter.name}]
    if not found:
        raise StateError(f"no wallet {name} exists here" if name else "no wallet exists here yet")
    if len(found) > 1:
        raise UsageError(f"say which wallet: {', '.join(one.charter.name for one in found)}")
    return found[0]


def addresses_said(wallet: Wallet) -> AddressesSaid:
    """How far a wallet's coins are looked for, once somebody said which addresses are used."""
    receive, change = wallet.next_indexes
    known = {"next_receive": receive, "next_change": change}
    looked_for = (wallet.public.gap_end(RECEIVE, **known), wallet.public.gap_end(CHANGE, **known))
    return AddressesSaid(wallet.charter.name, receive, change, looked_for)


def complaints_shown(counts: Mapping[tuple[bytes, str], int], roster: Roster) -> tuple[Complaint, ...]:
    """Who sent what they should not have, and how often."""
    return tuple(Complaint(roster.name_of(who), code, count) for (who, code), count in counts.items())


def is_drill_due(passed_ms: int | None, wall_ms: int) -> bool:
    """Whether no drill went well for too long."""
    return passed_ms is None or wall_ms - passed_ms >= DRILL_DUE_MS


def grant_facts(
    grant: Grant, wallet: str, network: str, now_ms: int, here: GrantLeftHere | None = None
) -> GrantShown:
    """What commands show of a grant, and what is left of it `here`, if that is known."""
    return GrantShown(
        id=grant.id.hex(),
        wallet=wallet,
        to=payee_text(grant.script, Network(network)),
        script=grant.script.hex(),
        sum_sats=grant.sum_sats,
        payments=grant.payments,
        until_ms=grant.until_ms,
        expired=now_ms >= grant.until_ms,
        must_sign=grant.must_sign or None,
        made_at_ms=grant.made_at_ms,
        here=here,
    )


def text_of(request: Mapping[str, object], key: str) -> str:
    """A text that a request holds, "" where it does not; UsageError for anything else."""
    value = request.get(key, "")
    if not isinstance(value, str):
        raise UsageError(f"{key} must be a text")
    return value


def bytes_in(request: Mapping[str, object], key: str) -> bytes:
    """A field in hex; UsageError for anything else."""
    try:
        return bytes.fromhex(text_of(request, key))
    except ValueError:
        raise UsageError(f"{key} must be hex") from None


def index_in(request: Mapping[str, object], key: str) -> int:
    """The index of an address; UsageError for anything else."""
    value = request.get(key)
    if not isinstance(value, int) or not 0 <= value < 2**31:
        raise UsageError(f"{key} must be an index")
    return value


def id_in(request: Mapping[str, object], key: str) -> bytes:
    """An id of 32 bytes; UsageError for anything else."""
    value = bytes_in(request, key)
    if len(value) != 32:
        raise UsageError(f"{key} must be 32 bytes")
    return value
