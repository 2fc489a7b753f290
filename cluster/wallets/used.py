"""How many addresses of a wallet are used, as far as its members vouch for it."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.messages.held import HeldWalletId
from cluster.wallets.charter import Charter


def vouched_indexes(
    charter: Charter, said: Mapping[bytes, Mapping[bytes, HeldWalletId]]
) -> tuple[int, int] | None:
    """The first unused index of each branch, as t members say; None while fewer have spoken.

    At most t-1 nodes lie, so what the t-th says at least is no more than what an honest one has seen.

    Args:
        said: the newest word of each node (identity key) about each wallet (id).
    """
    most = min(charter.t, charter.n)
    words = [said.get(member.identity, {}).get(charter.wallet_id) for member in charter.members]
    known = [word for word in words if word is not None]
    if len(known) < most:
        return None
    receive = sorted((word.next_receive for word in known), reverse=True)[most - 1]
    change = sorted((word.next_change for word in known), reverse=True)[most - 1]
    return receive, change
