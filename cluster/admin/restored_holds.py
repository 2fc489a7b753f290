"""Tells the owner of a restored node which of their decisions it has applied again, and what to do."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.admin.dates import local_date
from cluster.admin.status_replies import RestoredHold
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.holds import HoldKind
from cluster.protocol.records.holds import HoldRestored
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.node import Node

__all__ = ["restored_holds"]

_SHOWN_MS = 7 * 86_400_000
"""How long a decision that was applied again is shown. A policy that the node lacks is shown until one is set."""


def restored_holds(node: Node, now: Now) -> Iterator[RestoredHold]:
    """Yield the holds that a node has got back, except those about wallets that it lacks or members who have left."""
    for restored in node.judge.restored.by_id.values():
        kind = restored.hold.kind
        is_shown = kind is HoldKind.POLICY or now.wall_ms < restored.at_ms + _SHOWN_MS
        if is_shown and (about := _name(node, restored)) is not None:
            yield RestoredHold(kind, about, restored.signed_ms, *_words(restored, about))


def _name(node: Node, restored: HoldRestored) -> str | None:
    subject = restored.subject
    match restored.hold.kind:
        case HoldKind.SUSPENSION:
            return node.roster.name_of(subject) if node.roster.standing(subject).may_act else None
        case HoldKind.REVOKED_GRANT:
            return subject.hex()[:16]
        case HoldKind.POLICY if subject == NO_WALLET:
            return ""
    wallet = node.keygen.wallets.get(subject)
    return None if wallet is None else wallet.charter.name


def _words(restored: HoldRestored, name: str) -> tuple[str, str]:
    """Return what happened, and what the owner can do."""
    when = f" on {local_date(restored.signed_ms, with_zone=True)}" if restored.signed_ms else ""
    again = f"again, because this restored node had lost that decision, which was made{when}"
    match restored.hold.kind:
        case HoldKind.FREEZE:
            return f"wallet {name} is frozen {again}", f"`assent thaw --wallet {name}` ends the freeze"
        case HoldKind.SUSPENSION:
            return f"{name} is suspended {again}", f"`assent member resume {name}` ends that after a delay"
        case HoldKind.REVOKED_GRANT:
            return (
                f"grant {name} is revoked {again}",
                "if you want it back, add a new one with `assent grant make`",
            )
    scope = f" for wallet {name}" if name else ""
    digest = "" if restored.hold.digest is None else f" {restored.hold.digest.hex()[:16]}"
    return (
        f"this restored node lacks the policy{digest} that you set{scope}{when}, so it asks you about every payment",
        f"set that policy, or the present one again, with `assent policy set FILE{name and f' --wallet {name}'}`",
    )
