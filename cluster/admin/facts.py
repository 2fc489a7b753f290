"""Wallet lookup, summaries and errors that nodes, coordinators and commands share."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Protocol

from cluster.admin.control.replies import AddressWindow, GrantLeftHere, GrantShown
from cluster.admin.control.status_replies import Complaint
from cluster.errors import StateError, UsageError
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import covered, meant
from cluster.protocol.wallets.charter import Charter
from policy.judging.grants import Grant
from taproot import CHANGE, RECEIVE, Network, payee_text

if TYPE_CHECKING:
    from cluster.protocol.wallets.wallet import Wallet

__all__ = [
    "DRILL_DUE_MS",
    "address_window",
    "all_called",
    "called",
    "complaints_shown",
    "grant_facts",
    "is_drill_due",
    "no_policy",
    "no_wallet",
    "several_wallets",
    "wallet_moved",
]

DRILL_DUE_MS = 90 * 86_400_000
"""How long after a drill (test signature) the next one is due."""


class Chartered(Protocol):
    """Any object with a `charter`, so that `called` can look it up by wallet name."""

    @property
    def charter(self) -> Charter:
        """The wallet's agreed parameters."""


def called[C: Chartered](name: str, wallets: Iterable[C]) -> C:
    """Return the wallet called `name`, or the only wallet if `name` is empty. Then channel wallets come last.

    Raises StateError if none matches, and UsageError if several do.
    """
    matches = meant(name, wallets, lambda wallet: (wallet.charter.name, wallet.charter.spec))
    if not matches:
        raise no_wallet(name)
    if len(matches) > 1:
        raise several_wallets(wallet.charter.name for wallet in matches)
    return matches[0]


def all_called[C: Chartered](name: str, wallets: Iterable[C]) -> list[C]:
    """Return the wallets that `covered` chooses. Raise StateError if there is none."""
    if matches := covered(name, wallets, lambda wallet: (wallet.charter.name, wallet.charter.spec)):
        return matches
    raise no_wallet(name)


def wallet_moved(name: str, advice: str = "receive into the wallet that replaces it") -> UsageError:
    """Return the error for a request for an address of a wallet that has been moved."""
    return UsageError(
        f"wallet {name} has been moved, and hands out no address; {advice}", code="wallet-moved"
    )


def address_window(wallet: Wallet) -> AddressWindow:
    """Return the next unused receive and change address indexes, and where scanning stops for each (gap limit)."""
    receive, change = wallet.next_indexes
    known = {"next_receive": receive, "next_change": change}
    looked_for = (wallet.public.gap_end(RECEIVE, **known), wallet.public.gap_end(CHANGE, **known))
    return AddressWindow(wallet.charter.name, receive, change, looked_for)


def findable_index(
    wallet: Wallet, index: int | None, gap_start: int, *, code: str = "index-beyond-gap"
) -> int:
    """Return `index`, or else the first not known as used. Raise UsageError if it is beyond the gap from `gap_start`.

    The wallet's own `next_receive` cannot start the gap, because a requester can move it.
    """
    end = gap_start + wallet.public.gap_limit
    if index is None:
        return max(gap_start, wallet.next_receive) if wallet.next_receive < end else gap_start
    if index >= end:
        raise UsageError(
            f"index {index} is beyond the gap limit: as far as this device has seen, a recovery finds only the "
            f"addresses below {end}; if you know that more were used, run `assent address --used {end}`",
            code=code,
        )
    return index


def complaints_shown(counts: Mapping[tuple[bytes, str], int], roster: Roster) -> tuple[Complaint, ...]:
    """Return the number of invalid messages received, for each sender and error code."""
    return tuple(Complaint(roster.name_of(who), code, count) for (who, code), count in counts.items())


def is_drill_due(passed_ms: int | None, wall_ms: int) -> bool:
    """Return True if no drill (test signature) has ever passed, or none within the last `DRILL_DUE_MS`."""
    return passed_ms is None or wall_ms - passed_ms >= DRILL_DUE_MS


def grant_facts(
    grant: Grant, wallet: str, network: str, now_ms: int, here: GrantLeftHere | None = None
) -> GrantShown:
    """Summarize a grant (pre-approval of payments) for display. `here` is this node's remaining allowance."""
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


def no_wallet(name: str) -> StateError:
    """Return the error for a wallet that does not exist. An empty `name` means that there are no wallets at all."""
    text = (
        f"no wallet {name} exists here; `assent wallets` lists the wallets"
        if name
        else "no wallet exists here yet"
    )
    return StateError(text, code="unknown-wallet" if name else "no-wallet")


def several_wallets(names: Iterable[str]) -> UsageError:
    """Return the error for a command that names no wallet although several exist."""
    return UsageError(f"there are several wallets ({', '.join(names)})", code="ambiguous-wallet")


def no_policy() -> StateError:
    """Return the error for a node without an active policy."""
    return StateError(
        "this node has no policy, so it refuses everything; set one with `assent policy set FILE`",
        code="no-policy",
    )
