"""What an owner can say yes or no to, as a node shows it: a request, a wallet, its backup, a change of policy.

As in `cluster.admin.replies`, the fields stand in the order of the JSON. A field that has its default is left out:
the matter has ended, or the process is of release 1.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import UNSET, Struct, UnsetType

if TYPE_CHECKING:
    from policy.comparing.diff import Diff


class InvoicePaid(Struct, frozen=True):
    """What a swap pays on, what its provider keeps, and from which block its coins could come back."""

    amount_sats: int
    provider_fee_sats: int
    words: str
    refund_height: int


class Payment(Struct, frozen=True):
    """One payee of a spend; `script:HEX` where the script has no address."""

    to: str
    amount_sats: int


class _Matter(Struct, frozen=True, omit_defaults=True, tag_field="kind"):
    id: str
    wallet: str | None
    state: str

    @property
    def kind(self) -> str:
        """What the JSON calls it."""
        return str(self.__struct_config__.tag)


class RequestShown(_Matter, frozen=True, kw_only=True, tag="request"):
    """A request; `number` says that a yes needs the number, and `unlocked` that it needs no passphrase."""

    expires_at_ms: int
    lines: list[str]
    warnings: list[str] | None = None
    why: list[str]
    reasons: list[str]
    decision: str
    codes: list[str]
    number: bool | None = None
    unlocked: bool | None = None
    client: str
    note: str | None = None
    match_words: str | None = None
    sent_sats: int | None = None
    fee_sats: int | None = None
    change_sats: int | None = None
    payments: list[Payment] | None = None
    invoices: list[InvoicePaid] | None = None
    locked: dict[str, int | None] | UnsetType | None = UNSET
    unusual_fee: str | UnsetType | None = UNSET
    replaces: list[dict[str, str | int | None]] | None = None


class WalletProposed(_Matter, frozen=True, tag="wallet"):
    """A proposed wallet; the command computes the `words` from the charter."""

    expires_at_ms: int
    lines: list[str]
    charter: str
    words: list[str] | None = None


class CopyAwaited(_Matter, frozen=True, tag="copy"):
    """A wallet that is made, and waits for a copy of its backup."""

    expires_at_ms: int
    lines: list[str]
    charter: str | None = None


class Difference(Struct, frozen=True):
    """One thing in which two profiles differ; `line` is 0 where it stands on none."""

    direction: str
    path: str
    line: int
    text: str

    @classmethod
    def all_of(cls, diff: Diff) -> list[Difference]:
        """Each of them, in the order of the file."""
        return [cls(one.direction.value, one.path, one.line, one.text) for one in diff.changes]


class ChangeShown(_Matter, frozen=True, kw_only=True, tag="policy-change"):
    """A change of policy: what this node's `own` still lacks, or how long another node's is announced."""

    version: int | None = None
    digest: str = ""
    base_digest: str = ""
    node: str = ""
    own: bool
    direction: str = ""
    changes: list[Difference] | None = None
    lines: list[str]
    missing_consents: list[str] | None = None
    consents: list[str] | None = None
    missing: list[str] | None = None
    wait_ms: int | None = None
    announced_until_ms: int | None = None
    heard: bool | None = None
    can: list[str] | None = None


class ChangeOver(_Matter, frozen=True, tag="policy-change"):
    """A change that has ended; a command reads it as a `ChangeShown` without a version."""

    lines: list[str]
    own: bool


Matter = RequestShown | WalletProposed | CopyAwaited | ChangeShown


class AnswerTaken(Struct, frozen=True):
    """The owner's yes or no, and how its matter stands now."""

    answered: bool
    about: Matter


class PolicySet(Struct, frozen=True, omit_defaults=True):
    """A proposed profile: in force as this `version`, or waiting as this `change`."""

    digest: str
    direction: str
    changes: list[Difference]
    in_force: bool
    version: int | None = None
    change: ChangeShown | None = None


class PolicyWeighed(Struct, frozen=True):
    """How a profile differs from the active policy. `waits` is True if it would need consents and a cooldown."""

    digest: str
    waits: bool
    direction: str
    changes: list[Difference]


class PendingMatters(Struct, frozen=True):
    """Everything that waits for the owner's decision."""

    pending: list[Matter]


class FoundMatters(Struct, frozen=True):
    """The requests, wallets and policy changes that match an id prefix."""

    found: list[Matter]


class OpenRequests(Struct, frozen=True):
    """The signing requests that have neither ended nor expired."""

    open: list[RequestShown]


class ChangeList(Struct, frozen=True):
    """This node's pending policy changes, then those that other nodes announced."""

    changes: list[ChangeShown]
