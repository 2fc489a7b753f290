"""Warns an air-gapped signer's owner of running freezes. It does not obey them, since it could never end one."""

from __future__ import annotations

from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import OfflineRun
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.passed_freezes import verified_freezes
from policy.profile.wording import remaining


def warn_of_freezes(run: OfflineRun, owner: Owner) -> None:
    """Name each wallet that a freeze in the bundle covers at the bundle's date, and who froze it."""
    node, longest_ms = run.node, dict[tuple[bytes, bytes], int]()
    for freeze in verified_freezes(run.brought.bundle.freezes, node.roster):
        issuer = freeze.header.sender
        for wallet_id in node.keygen.wallets:
            is_covered = freeze.header.wallet_id in {wallet_id, NO_WALLET}
            if is_covered and node.roster.standing(issuer, wallet_id).may_act:
                left_ms = freeze.left_ms(run.now.wall_ms, node.freezes.received.most_ms(wallet_id))
                longest_ms[wallet_id, issuer] = max(left_ms, longest_ms.get((wallet_id, issuer), 0))
    for (wallet_id, issuer), left_ms in longest_ms.items():
        if left_ms:
            name = node.roster.name_of(issuer)
            owner.tell(
                f"WARNING: {name} froze wallet {node.keygen.wallets[wallet_id].charter.name} for {remaining(left_ms)} "
                f"more; this device does not enforce that, so ask {name} why before you approve anything but a rescue "
                "or a spend to the wallet itself"
            )
