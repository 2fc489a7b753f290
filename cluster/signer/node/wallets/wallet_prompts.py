"""What a node asks its owner about a proposed wallet: to approve it, and later to back it up."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from cluster.protocol.machine.step import ApprovalPrompt
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.charter_summary import charter_lines, leaf_lines, participant_names
from cluster.protocol.wallets.leaf_locks import ChainPosition
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.wallets.wallet_proposals import Stage, WalletProposal


def prompt_for(
    plan: WalletProposal,
    roster: Roster,
    wallets: Mapping[bytes, Wallet],
    suspended: Collection[bytes],
    position: ChainPosition,
    policy: tuple[str, ...] = (),
) -> ApprovalPrompt:
    """Return the owner's prompt for a wallet proposal. `wallets` are the node's, which a proposal may name.

    `policy` describes the policy that approval would apply to the wallet, if that is not the node's own.
    """
    charter = plan.charter
    thresholds = {wallet_id: wallet.charter.t for wallet_id, wallet in wallets.items()}
    move = _move_lines(plan, wallets)
    lines = (
        _backup_lines(charter)
        if plan.stage is Stage.MADE
        else _approval_lines(charter, roster, thresholds, position, (*policy, *move))
    )
    suspensions = tuple(
        f"WARNING: {roster.name_of(member.identity)} is suspended here, and would hold a key; if it was stolen, reject"
        " this wallet"
        for member in charter.members
        if member.identity in suspended
    )
    leaves = leaf_lines(charter, participant_names(charter, roster), position, thresholds)
    warnings = (*(line for line, is_warning in leaves if is_warning), *suspensions, *move)
    return ApprovalPrompt(
        plan.digest, charter.name, (*lines, *suspensions), plan.expires_at_ms, warnings=warnings
    )


def _move_lines(plan: WalletProposal, wallets: Mapping[bytes, Wallet]) -> tuple[str, ...]:
    if plan.succeeds is None or plan.succeeds not in wallets or plan.stage is Stage.MADE:
        return ()
    name = wallets[plan.succeeds].charter.name
    return (
        f"it REPLACES wallet {name}: once it is made, clients and tills hand out no address of that wallet; "
        "reject it unless you mean to move those coins",
    )


def _approval_lines(
    charter: Charter,
    roster: Roster,
    thresholds: Mapping[bytes, int],
    position: ChainPosition,
    policy: tuple[str, ...],
) -> tuple[str, ...]:
    names = participant_names(charter, roster)
    members = ", ".join(names[i] for i in charter.cosigners)
    return (
        f"make wallet {charter.name}: {charter.t} of {len(charter.cosigners)} ({members}), {charter.scheme}, "
        f"{charter.network}",
        *charter_lines(charter, roster, position, thresholds),
        *policy,
        "compare its fingerprint with every other owner before you approve",
    )


def _backup_lines(charter: Charter) -> tuple[str, ...]:
    return (
        f"wallet {charter.name} was created: back it up with `assent backup show --wallet {charter.name}`, "
        "then verify the backup with `assent backup check`",
        "no address is shown until every owner has verified a backup",
    )
