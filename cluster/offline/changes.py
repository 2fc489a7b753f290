"""An offline node's own policy: what tightens holds at once, and the other nodes count a looser one's cooldown."""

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


def go_on(visit: OfflineRun, owner: Owner) -> None:
    """Take what the others say of each change that waits, and tell the owner how it stands."""
    changes = visit.node.policies.own
    for pending in list(changes.pending.values()):
        known_ms = visit.do(partial(_witnessed, visit, pending))
        name, ended = f"the looser policy {pending.terms.id.hex()[:16]}", changes.ended.get(pending.terms.id)
        if ended is not None:
            owner.tell(f"{name} is {ended.code.replace('-', ' ')}")
            continue
        standing = changes.standing(pending, 0)
        lacks = [f"the consent of {who}" for who in standing.missing]
        if known_ms is None:
            lacks.append("the other nodes to hear of it, and to be on at the next export")
        elif known_ms < standing.rule.cooldown_ms:
            lacks.append(f"{remaining(standing.rule.cooldown_ms - known_ms)} of its cooldown")
        owner.tell(f"{name} waits for {' and '.join(lacks)}")


def propose(visit: OfflineRun, word: PolicyProposed, owner: Owner) -> None:
    """The owner's new profile; ConfigError when it cannot be."""
    changes = visit.node.policies.own
    before = changes.pending.get(word.wallet_id)
    if before is not None and (before.texts.text, before.texts.base) == (word.text, word.base):
        return  # the same command again must not begin the cooldown anew
    try:
        visit.owner_says(word)
    except NothingToAnswer as why:
        raise ConfigError(str(why)) from None
    pending = changes.pending.get(word.wallet_id)
    if pending is None or pending is before:
        owner.tell("the policy is in force")
        return
    cooldown = remaining(changes.standing(pending, 0).rule.cooldown_ms)
    owner.tell(f"the policy is looser: import the answer, and bring a new bundle {cooldown} after that")


def _witnessed(visit: OfflineRun, pending: Pending, turn: Turn) -> int | None:
    """For how long min(t, n-1) other nodes of every wallet have known of it: as many as vouch for a clock."""
    changes, known = visit.node.policies.own, {}
    for peer, said in visit.brought.reserved.items():
        for seen in (one for one in said.changes if one.change_id == pending.terms.id):
            known[peer] = seen.known_ms
            if seen.consent is not None:
                with suppress(BadMessage):  # one node's nonsense must not spoil the visit
                    changes.receive(open_inner(seen.consent, Kind.POLICY_CONSENT), turn)
    least = []
    for charter in (wallet.charter for wallet in visit.node.keygen.wallets.values()):
        times = sorted(known[one.identity] for one in charter.members if one.identity in known)
        needed = min(charter.t, charter.n - 1)
        if not 0 < needed <= len(times):
            return None
        least.append(times[-needed])
    if least:
        changes.witnessed(pending, min(least), turn)
    return min(least, default=None)
