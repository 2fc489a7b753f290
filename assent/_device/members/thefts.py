"""Freezes the wallets of a stolen node, from a node or an approver's device."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from assent._client.rescue.freezes import freeze_as_approver, freeze_as_owner
from assent._device.members.devices import node_named
from assent._device.members.voters import ApproverVoter, NodeVoter, Voter
from assent._device.policies.policies import active_texts
from assent._device.policies.profile_files import profile_of
from assent.node import Node
from cluster.admin.control.status_replies import Receipt
from cluster.errors import ClusterError
from cluster.features.pairing.protocol.set_ups import is_plain_address
from cluster.protocol.members.thefts import ever_held
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter

__all__ = ["FREEZE_MS", "Secured", "secure_wallets"]

FREEZE_MS = 72 * 3_600_000
"""How long the other nodes are asked to freeze, as by `assent freeze --everywhere`."""


class Secured(Struct, frozen=True):
    """A wallet with a stolen share, and the other nodes at which it is frozen and is not known to be.

    `rescue_to` is the rescue address in this node's policy, "" if there is none, or None if that is not known here.
    `left_ms` is how long the longest freeze at another node lasts.
    """

    name: str
    frozen: tuple[str, ...]
    not_frozen: tuple[str, ...]
    rescue_to: str | None
    trouble: str = ""
    left_ms: int = 0
    is_for_channels: bool = False


def secure_wallets(voter: Voter, names: Sequence[str]) -> tuple[Secured, ...]:
    """Freeze everywhere each wallet in which a named node has ever held a share. A failure is in the result."""
    roster_store = voter.roster_store()
    stolen = {node.identity for name in names if (node := node_named(roster_store, name))}
    pairs = zip(roster_store.charters.values(), roster_store.current_charters(), strict=True)
    charters = [charter for first, charter in pairs if stolen & ever_held(roster_store.history, first)]
    wallets = [charter.name for charter in charters]
    try:
        outcomes = _freeze(voter, wallets) if wallets else {}
    except ClusterError as error:
        outcomes = dict.fromkeys(wallets, _Outcome({}, str(error)))
    secured = []
    for charter in charters:
        others = [
            roster_store.roster.name_of(m.identity) for m in charter.members if m.identity not in stolen
        ]
        secured.append(_secured(voter, charter, others, outcomes.get(charter.name, _Outcome({}))))
    return tuple(secured)


class _Outcome(Struct, frozen=True):
    receipts: Mapping[str, Receipt]
    trouble: str = ""
    is_frozen_here: bool = False


def _freeze(voter: Voter, wallets: Sequence[str]) -> dict[str, _Outcome]:
    """Freeze all wallets in one go, since each would otherwise wait for the stolen node's receipt for the last."""
    if isinstance(voter, ApproverVoter):
        results = freeze_as_approver(voter.connection, voter.roster_store().roster, wallets, FREEZE_MS)
        return {result.wallet: _Outcome(result.taken) for result in results}
    assert isinstance(voter, NodeVoter)  # the only other kind
    frozen, outcomes = freeze_as_owner(voter.node, wallets, FREEZE_MS), {}
    for wallet in frozen.wallets:
        trouble, spread = str(frozen.troubles.get(wallet.name, "")), wallet.frozen_everywhere
        receipts = {} if trouble or spread is None else spread.taken
        outcomes[wallet.name] = _Outcome(receipts, trouble, wallet.frozen_by_owner)
    return outcomes


def _secured(voter: Voter, charter: Charter, others: Sequence[str], outcome: _Outcome) -> Secured:
    frozen = {name for name, receipt in outcome.receipts.items() if receipt.left_ms}
    if outcome.is_frozen_here:
        frozen.add(voter.shown().me)
    return Secured(
        charter.name,
        tuple(name for name in others if name in frozen),
        tuple(name for name in others if name not in frozen),
        _rescue_address(voter.node, charter.name) if isinstance(voter, NodeVoter) else None,
        outcome.trouble,
        max((receipt.left_ms for receipt in outcome.receipts.values()), default=0),
        is_channel_wallet(charter),
    )


def _rescue_address(node: Node, wallet: str) -> str | None:
    try:
        rescue = profile_of(active_texts(node.datadir, wallet), "the policy").rescue
    except ClusterError:
        return None
    if rescue is None:
        return ""
    return rescue.to.words[0] if is_plain_address(rescue.to.words[0]) else None
