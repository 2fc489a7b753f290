"""Gives a restored member the HTLC outputs of the peers' revoked commitments, from the other members' pages."""

from __future__ import annotations

from collections import Counter

from cluster.features.channels.protocol.members.handover import PastPage
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.storing.past_htlcs import PastHtlcs
from cluster.protocol.machine.turn import Turn
from lightning.htlc_duties import PastHtlc
from lightning.log.certificates import check_statement
from lightning.log.returning import last_return
from lightning.values import Refusal


class Relearning:
    """Stores only what more than f members state.

    False outputs would make this member's own pages too large for the next change of members.
    """

    def __init__(self, membership: Membership, past: PastHtlcs) -> None:
        self._membership, self._past = membership, past
        self._pages: dict[int, PastPage] = {}
        """The last page of each member."""

    def take(self, page: PastPage, turn: Turn) -> bool:
        """Return False unless this member was restored, and a present member has signed the page for it."""
        membership, group = self._membership, self._membership.group
        if membership.state.retiring is not None or not last_return(
            group, membership.state, membership.index
        ):
            return False
        try:
            check_statement(group, page.member, page.message(group, group.epoch), page.signature, "page")
        except Refusal:
            return False
        self._pages[page.member], stated = page, Counter[tuple[int, PastHtlc]]()
        for each in (each for each in self._pages.values() if each.channel == page.channel):
            stated.update({(number, htlc) for number, past in each.outputs for htlc in past})
        agreed: dict[int, list[PastHtlc]] = {}
        for number, htlc in (key for key, count in stated.items() if count > group.f):
            agreed.setdefault(number, []).append(htlc)
        for number, past in sorted(agreed.items()):
            self._past.add(page.channel, number, past, turn)
        return True
