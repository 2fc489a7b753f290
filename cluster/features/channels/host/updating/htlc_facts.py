"""Enters what w members say has become of our HTLCs, and says why a failed one still waits for that."""

from __future__ import annotations

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.troubles import Trouble
from lightning.log.failing import failed_parts, is_failed
from lightning.log.paying import open_ids
from lightning.log.state import Channel, Stage, State
from lightning.log.steps import Fact, FactKind, Seen
from lightning.values import Refusal


def htlc_facts(wallet: WalletParts, state: State) -> list[Seen]:
    """Return the steps for our open HTLCs that the peer has failed, or that are in closed channels."""
    facts = wallet.members.agreed_facts() if state.payments or state.forwards else ()
    return [Seen(fact, wallet.members.verdicts(fact)) for fact in facts if _is_due(state, fact)]


def _is_due(state: State, fact: Fact) -> bool:
    if fact.htlc is None or (channel := state.channel(fact.channel)) is None:
        return False
    if channel.stage is Stage.CLOSED:
        return fact.htlc in open_ids(state, channel.id)
    return fact.kind is FactKind.HTLC_GONE and is_failed(state, channel, fact.htlc)


def lacking_views(wallet: WalletParts, channel: Channel) -> Refusal | None:
    """Return whose chain backends a failed HTLC of this certified channel waits for, if any."""
    if not failed_parts(wallet.records.state, channel):
        return None
    members, group = wallet.members, wallet.group
    seeing = {
        member
        for member, report in members.reports().items()
        for view in (report.views if report.tip and not report.trouble else ())
        if view.channel == channel.id and (view.funding_height or view.closing_height)
    }
    if len(seeing) >= group.w:
        return None
    names = ", ".join(members.name(member) for member in range(group.n) if member not in seeing)
    reason = f"a failed payment ends only when {group.w} members see its channel on the chain"
    return Refusal(Trouble.MEMBERS_ASLEEP, f"{reason}", f"check the chain backend of {names}")
