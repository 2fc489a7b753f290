"""Freezes the wallets of a stolen node, from a node or an approver's device."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from assent._client.freezes import freeze_as_approver, freeze_everywhere
from assent._device.members.devices import node_named
from assent._device.members.voters import ApproverVoter, NodeVoter, Voter
from assent._device.policies import active_texts
from assent._device.profile_files import profile_of
from assent.node import Node
from cluster.admin.replies import Receipt
from cluster.errors import ClusterError
from cluster.joining.set_ups import is_plain_address
from cluster.members.thefts import ever_held
from cluster.wallets.channel_wallet import is_channel_wallet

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
    board, secured = voter.board(), []
    stolen = {node.identity for name in names if (node := node_named(board, name))}
    for first, charter in zip(board.charters.values(), board.current_charters(), strict=True):
        if stolen & ever_held(board.history, first):
            others = [board.roster.name_of(m.identity) for m in charter.members if m.identity not in stolen]
            secured.append(
                replace(_secure(voter, charter.name, others), is_for_channels=is_channel_wallet(first))
            )
    return tuple(secured)


def _secure(voter: Voter, wallet: str, others: Sequence[str]) -> Secured:
    frozen, trouble, left_ms = set(), "", 0
    try:
        if isinstance(voter, NodeVoter):
            # This holds even if the freeze everywhere is used up.
            if not any(known.name == wallet and known.frozen_by_owner for known in voter.node.wallets()):
                voter.node.freeze(wallet)
            frozen.add(voter.shown().me)
        receipts = _ask_all(voter, wallet)
        frozen.update(name for name, receipt in receipts.items() if receipt.left_ms)
        left_ms = max((receipt.left_ms for receipt in receipts.values()), default=0)
    except ClusterError as error:
        trouble = str(error)
    return Secured(
        wallet,
        tuple(name for name in others if name in frozen),
        tuple(name for name in others if name not in frozen),
        _rescue_address(voter.node, wallet) if isinstance(voter, NodeVoter) else None,
        trouble,
        left_ms,
    )


def _ask_all(voter: Voter, wallet: str) -> Mapping[str, Receipt]:
    if isinstance(voter, NodeVoter):
        spread = freeze_everywhere(voter.node, wallet, FREEZE_MS).frozen_everywhere
        return {} if spread is None else spread.taken
    assert isinstance(voter, ApproverVoter)  # the only other kind
    return freeze_as_approver(voter.connection, voter.board().roster, wallet, FREEZE_MS).taken


def _rescue_address(node: Node, wallet: str) -> str | None:
    try:
        rescue = profile_of(active_texts(node.datadir, wallet), "the policy").rescue
    except ClusterError:
        return None
    if rescue is None:
        return ""
    return rescue.to.words[0] if is_plain_address(rescue.to.words[0]) else None
