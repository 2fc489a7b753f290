"""What the owners of a seller's set-up approve besides the savings: a channel wallet, and a receiver for it.

Every device derives both from the plan whose codes the owners compare, so the first device chooses nothing later.
"""

from __future__ import annotations

from itertools import count

from msgspec.structs import replace

from assent._client.channels.opening.setup import choose_threshold
from cluster.admin.control.channel_requests import MemberNeeds
from cluster.admin.control.pending import WalletProposed
from cluster.errors import Misbehaviour
from cluster.features.pairing.protocol.admission.messages import SeatKeys
from cluster.features.pairing.protocol.admission.vacancies import Vacancy
from cluster.features.pairing.protocol.plan import CHANNEL_WALLET, CheckedPlan
from cluster.features.pairing.protocol.retries import MAX_ATTEMPTS
from cluster.protocol.members.statements import Edits
from cluster.protocol.roster.roster import wallet_keys
from cluster.protocol.wallets.channel_wallet import spec_for_channels
from cluster.protocol.wallets.charter import Charter, CharterMember
from curve import tagged_hash

__all__ = ["channel_charter", "check_proposal", "fills_only", "receiver_name"]

_HOSTILE = 1

_INDEX = MAX_ATTEMPTS
"""The first key index that no attempt at the savings uses."""


def channel_charter(plan: CheckedPlan) -> Charter:
    """Return the charter of the channel wallet, as `assent channel setup` would shape it for all nodes."""
    roster = plan.roster
    return replace(
        plan.charter,
        wallet_id=tagged_hash("assent/joining/channels", plan.digest),
        name=CHANNEL_WALLET,
        spec=spec_for_channels(plan.charter.spec, _HOSTILE, roster.coordinators[0].identity),
        index=_INDEX,
        t=choose_threshold(len(roster.nodes), _HOSTILE, None),
        members=tuple(CharterMember(node.identity, *wallet_keys(node, _INDEX)) for node in roster.nodes),
    )


def check_proposal(plan: CheckedPlan, proposal: WalletProposed, needs: MemberNeeds) -> None:
    """Raise Misbehaviour if the proposal of the channel wallet has more in it than its charter.

    Its sender becomes the dealer, and it can name the savings as the wallet that it replaces.
    """
    if proposal.warnings or needs.proposer != plan.roster.clients[0].name:
        raise Misbehaviour(
            f"{needs.proposer} proposed the wallet {CHANNEL_WALLET} on other terms than you approved, so it was not "
            "made; read them in `assent pending`, and deposit nothing until you know why",
            code="wallet-not-approved",
        )


def receiver_name(plan: CheckedPlan) -> str:
    """Return `web`, with a number if a device has that name."""
    roster = plan.roster
    taken = {entry.name for entry in (*roster.nodes, *roster.clients, *roster.coordinators)}
    names = ("web" if number == 1 else f"web-{number}" for number in count(1))
    return next(name for name in names if name not in taken)


def fills_only(vacancy: Vacancy, edits: Edits) -> bool:
    """Return True if a change gives the vacancy's one seat to somebody, and does nothing else."""
    keys = tuple(SeatKeys(member.identity, member.transport) for member in edits.added)
    return len(keys) == 1 and edits == vacancy.edits(keys)
