"""The further conditions under which a member approves a new channel on mainnet. None of them stops a close.

Each member counts the others' backends itself, since the refusal of a member without one would not stop w others.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from cluster.features.channels.protocol.mainnet import backends_fault, dealer_fault, links_fault
from cluster.features.channels.protocol.members.addresses import Standing
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.oracles.independence import blinding_fault, silencing_fault
from lightning.log.state import Proposal
from lightning.values import Refusal
from policy.judging.lightning import channel_tags as tags
from policy.profile.oracles import OracleRule


class MainnetRules:
    """`standing` judges by the addresses that this member has stored, and `claimed` has its fellows' oracle keys."""

    def __init__(
        self,
        membership: Membership,
        standing: Callable[[], Standing],
        claimed: Callable[[], Mapping[bytes, bytes]],
    ) -> None:
        self._membership, self._standing, self._claimed = membership, standing, claimed

    def check(self, proposal: Proposal, host: bytes, oracles: OracleRule | None) -> None:
        """Raise Refusal if the wallet is on mainnet, and would trust its present `host` with a new channel's coins."""
        roster, group = self._membership.roster, self._membership.group
        if group.network != "mainnet":
            return
        standing = self._standing()
        if fault := dealer_fault(roster, host, proposal.book.dealer):
            raise Refusal(tags.DEALER, fault)
        if fault := links_fault(roster, standing):
            raise Refusal(tags.LINKS, fault)
        if fault := backends_fault(roster, group, standing) or self._oracles_fault(oracles, host, standing):
            raise Refusal(tags.ORACLES, fault)

    def _oracles_fault(self, rule: OracleRule | None, host: bytes, standing: Standing) -> str:
        membership = self._membership
        if rule is None or not rule.by_filters:
            return ""
        known = rule, membership.roster, membership.wallet.charter, membership.me, self._claimed(), host
        needs_oracles = membership.me in standing.without_backend
        return str(blinding_fault(*known) or (needs_oracles and silencing_fault(*known)) or "")
