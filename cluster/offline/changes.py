"""Handles policy changes on an air-gapped signer.

A tighter policy applies at once. A looser one waits for a cooldown, which the online nodes measure because this
device has no trusted clock.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from cluster.errors import ConfigError
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, open_inner
from cluster.messages.kinds import Kind
from cluster.node.own_changes import Pending
from cluster.node.owner_commands import NothingToAnswer, PolicyProposed
from cluster.offline.owner import Owner
from cluster.offline.round_trip import OfflineRun
from policy.profile.wording import remaining


def advance_changes(run: OfflineRun, owner: Owner) -> None:
    """Update this air-gapped signer's pending policy changes from the online nodes' reports, and show what remains."""
    changes = run.node.policies.own
    for pending in list(changes.pending.values()):
        known_ms = run.do(partial(_witnessed, run, pending))
        name, ended = f"the looser policy {pending.terms.id.hex()[:16]}", changes.ended.get(pending.terms.id)
        if ended is not None:
            owner.tell(f"{name} is {ended.code.replace('-', ' ')}")
            continue
        standing = changes.standing(pending, 0)
        missing = [f"the consent of {who}" for who in standing.missing]
        if known_ms is None:
            missing.append("the other nodes to learn of it and be online at the next export")
        elif known_ms < standing.rule.cooldown_ms:
            missing.append(f"{remaining(standing.rule.cooldown_ms - known_ms)} of its cooldown")
        owner.tell(f"{name} waits for {' and '.join(missing)}")


def propose(run: OfflineRun, proposal: PolicyProposed, owner: Owner) -> None:
    """Propose the owner's new policy. Raise ConfigError if the node rejects it."""
    changes = run.node.policies.own
    before = changes.pending.get(proposal.wallet_id)
    if before is not None and (before.texts.text, before.texts.base) == (proposal.text, proposal.base):
        return  # repeating the command must not restart the cooldown
    try:
        run.apply_owner_command(proposal)
    except NothingToAnswer as why:
        raise ConfigError(str(why)) from None
    pending = changes.pending.get(proposal.wallet_id)
    if pending is None or pending is before:
        owner.tell("the policy is active")
        return
    cooldown = remaining(changes.standing(pending, 0).rule.cooldown_ms)
    owner.tell(
        f"the policy is looser, so a cooldown applies: import the answer, and bring a new bundle {cooldown} after that"
    )


def _witnessed(run: OfflineRun, pending: Pending, turn: Turn) -> int | None:
    """Return how many ms of a policy change's cooldown have passed, and store that time.

    This air-gapped signer has no trusted clock, so it counts how long other nodes have known of the change. For
    each t-of-n wallet, min(t, n-1) other members must know of it, as for confirming a clock. Otherwise return
    None.
    """
    changes, known = run.node.policies.own, {}
    for peer, report in run.brought.reserved.items():
        for seen in (item for item in report.changes if item.change_id == pending.terms.id):
            known[peer] = seen.known_ms
            if seen.consent is not None:
                with suppress(BadMessage):  # one node's invalid consent must not abort the run
                    changes.receive(open_inner(seen.consent, Kind.POLICY_CONSENT), turn)
    per_wallet = []
    for charter in (wallet.charter for wallet in run.node.keygen.wallets.values()):
        times = sorted(known[item.identity] for item in charter.members if item.identity in known)
        needed = min(charter.t, charter.n - 1)
        if not 0 < needed <= len(times):
            return None
        per_wallet.append(times[-needed])
    if per_wallet:
        changes.witnessed(pending, min(per_wallet), turn)
    return min(per_wallet, default=None)
