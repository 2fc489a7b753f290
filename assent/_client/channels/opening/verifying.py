"""The client's own check of a new channel, before it lets the funding transaction be signed.

The host could otherwise have coins sent to a script from which only the peer can release them.
"""

from __future__ import annotations

from cluster.errors import Misbehaviour
from lightning.bolt3.scripts import funding_script
from lightning.bolt3.tx import Output, Tx
from lightning.group import Group
from lightning.keys import basepoints
from lightning.log.sessions import our_session
from lightning.log.state import Channel, Stage
from lightning.values import Refusal

__all__ = ["check_fundable"]


def check_fundable(group: Group, channel: Channel, peer: bytes, amount_sats: int, funding: Tx) -> None:
    """Raise Misbehaviour unless a certified channel is the one that was asked for, and has an exit from `funding`."""
    if problem := _other_channel(group, channel, peer, amount_sats, funding) or _no_exit(channel):
        raise Misbehaviour(
            f"the certified channel {problem}, so it was not funded and no coins moved; check the host's machine",
            code="channel-unverified",
        )


def _other_channel(group: Group, channel: Channel, peer: bytes, amount_sats: int, funding: Tx) -> str:
    proposal, terms = channel.proposal, channel.terms
    if proposal.peer != peer:
        return "has another peer"
    if (proposal.sats, proposal.we_fund, proposal.push_msat) != (amount_sats, True, 0):
        return "has another amount, or gives a part of it to the peer"
    if terms is None or terms.txid != funding.txid() or (terms.sats, terms.we_fund) != (amount_sats, True):
        return "has another funding transaction"
    if terms.ours.keys != basepoints(group, proposal.index):
        return "has keys that are not this wallet's"
    paid = Output(amount_sats, funding_script(terms.ours.keys.funding, terms.theirs.keys.funding))
    return "" if funding.outputs[terms.vout : terms.vout + 1] == (paid,) else "has another funding output"


def _no_exit(channel: Channel) -> str:
    if channel.stage is not Stage.FUNDING:
        return f"is already {channel.stage}"
    if not channel.ours or channel.ours[-1].balances.ours_msat != 1000 * channel.proposal.sats:
        return "has no commitment that returns all of its coins"
    ours = channel.ours[-1]
    try:
        session = our_session(channel, ours)
        is_signed = session.verify_peer(ours.peer_psig) and session.verify_ours(ours.presignature)
    except (Refusal, ValueError):
        is_signed = False
    return "" if is_signed else "has no valid pre-signed exit"
