"""What an owner is told about a client or receiver that has made a false lock."""

from __future__ import annotations

from lightning.values import Refusal

FALSE_LOCK = "channel-false-lock"

MAX_NAMED = 16


def false_lock(name: str) -> Refusal:
    """Return why the host takes no invoices of this client, and what ends that."""
    return Refusal(
        FALSE_LOCK,
        f"{name} made an invoice whose lock is false, which closes a channel by force, so the host takes none of "
        "its invoices; its key is stolen or its machine is faulty",
        f"run `assent member suspend {name}` on every node; then replace it, or if it is safe again, run "
        f"`assent member resume {name}`",
    )
