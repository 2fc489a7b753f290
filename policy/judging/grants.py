"""Grants: an owner's advance approval of several spends to one payee, limited in amount and time."""

from __future__ import annotations

from dataclasses import dataclass

ANY_COUNT = 2**31 - 1
"""The `payments` of a grant that limits only the sum."""


@dataclass(frozen=True, slots=True)
class Grant:
    """An owner's pre-approval to pay `script` up to `sum_sats`, in at most `payments` spends, until `until_ms`.

    `id` is 32 bytes. If `must_sign` is set, the one node with that role must be among the signers, and each
    node may approve the whole amount; otherwise each approves only its portion. A node recovered after
    `made_at_ms` cannot know how much was used, and refuses the grant. With the default of 0, every recovered
    node refuses it.
    """

    id: bytes
    script: bytes
    sum_sats: int
    until_ms: int
    payments: int
    must_sign: str = ""
    made_at_ms: int = 0

    @property
    def name(self) -> str:
        """The short id used in reasons and commands."""
        return self.id.hex()[:16]
