"""The commands that an owner can give a node, as parsed from the control socket or terminal.

`Node.answer` accepts each of these values. A command that it rejects changes nothing.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.members.exchange import Offer
from cluster.protocol.members.statements import Edits
from cluster.protocol.records.journal import ChannelTerms
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.shadow import SetShadow
from policy.profile.payee_lists import NO_PAYEES, PayeeLists

__all__ = [
    "AddressesUsed",
    "Answer",
    "BackupShown",
    "ClockConfirmed",
    "EpochAcknowledged",
    "Freeze",
    "GrantEnded",
    "GrantGiven",
    "MemberCommand",
    "MembersAnswered",
    "MembersImported",
    "MembersProposed",
    "NothingToAnswer",
    "OwnerCommand",
    "PolicyProposed",
    "QuarantineEnded",
    "Suspend",
    "Thaw",
]


class NothingToAnswer(ValueError):
    """An owner command cannot be carried out, for the reason in the message."""


@dataclass(frozen=True, slots=True)
class Answer:
    """The owner's approval or rejection of a request, proposed wallet or policy change, by its full 32-byte id.

    `number` is the number shown on the requesting device, if the owner was asked for it. `unlocked` is True if
    the reply came from an unlocked terminal, without the passphrase. A channel wallet on mainnet needs
    `accepts_unreviewed`. A consent to a policy change brings the `payees` files that the owner was shown, and
    `has_read_all` if they were shown the destinations that did not fit in the node's prompt.
    """

    subject: bytes
    yes: bool
    number: str = ""
    unlocked: bool = False
    accepts_unreviewed: bool = False
    payees: PayeeLists = NO_PAYEES
    has_read_all: bool = False
    terms: ChannelTerms | None = None


@dataclass(frozen=True, slots=True)
class BackupShown:
    """The owner's proof of having a wallet backup. `acknowledgement` is computed from the backup's content."""

    wallet_id: bytes
    acknowledgement: bytes


@dataclass(frozen=True, slots=True)
class PolicyProposed:
    """A command to set a wallet's profile. With `NO_WALLET`, it sets the default for wallets without their own.

    `base` is the text of the parent profile, and `payees` holds the payee files. A stricter profile applies at
    once, and a looser one must wait for consents and a cooldown.
    """

    text: str
    wallet_id: bytes = NO_WALLET
    base: str = ""
    payees: PayeeLists = NO_PAYEES


@dataclass(frozen=True, slots=True)
class ClockConfirmed:
    """The owner's confirmation that the wall clock is correct."""


@dataclass(frozen=True, slots=True)
class Freeze:
    """A command to refuse every spend from a wallet at this node until it is thawed. `NO_WALLET` means all.

    `everywhere_ms` is how long the other nodes are asked to freeze it too, or 0 to leave them alone.
    """

    wallet_id: bytes
    everywhere_ms: int = 0


@dataclass(frozen=True, slots=True)
class Thaw:
    """A command to end this node's own freeze of a wallet, or with `NO_WALLET` of all."""

    wallet_id: bytes


@dataclass(frozen=True, slots=True)
class GrantGiven:
    """A command to add a grant (pre-approval of payments). `signature` is by the node's identity key."""

    grant: bytes
    signature: bytes


@dataclass(frozen=True, slots=True)
class GrantEnded:
    """A command to revoke a grant (pre-approval of payments) immediately."""

    grant_id: bytes


@dataclass(frozen=True, slots=True)
class AddressesUsed:
    """A command to mark a wallet's addresses below these indexes as used. An index of 0 changes nothing."""

    wallet_id: bytes
    next_receive: int
    next_change: int


@dataclass(frozen=True, slots=True)
class WalletMoved:
    """A command to mark a wallet as moved, for good."""

    wallet_id: bytes


@dataclass(frozen=True, slots=True)
class QuarantineEnded:
    """A command to sign again after this node stopped because its records may have been restored from a backup.

    If `peer` is set, the command instead clears that peer of the suspicion of being cloned or restored.
    """

    peer: bytes = NO_WALLET


@dataclass(frozen=True, slots=True)
class MembersProposed:
    """A command to propose a change of the roster, which also approves it."""

    edits: Edits


@dataclass(frozen=True, slots=True)
class MembersAnswered:
    """The owner's approval or refusal of a change of the roster. Refusing the node's own proposal withdraws it."""

    proposal_id: bytes
    yes: bool


@dataclass(frozen=True, slots=True)
class Suspend:
    """A command to void a member's requests and approvals at this node, at once."""

    member: bytes


@dataclass(frozen=True, slots=True)
class EpochAcknowledged:
    """A command to acknowledge the current roster epoch, although this node has acknowledged a rival that lost."""

    epoch_id: bytes


@dataclass(frozen=True, slots=True)
class MembersImported:
    """A command to verify and store links, proposals and votes that came by file."""

    offer: Offer


MemberCommand = MembersProposed | MembersAnswered | Suspend | EpochAcknowledged

OwnerCommand = (
    Answer
    | BackupShown
    | PolicyProposed
    | ClockConfirmed
    | QuarantineEnded
    | Freeze
    | Thaw
    | GrantGiven
    | GrantEnded
    | AddressesUsed
    | WalletMoved
    | SetShadow
    | MemberCommand
    | MembersImported
)
"""Any owner command."""
