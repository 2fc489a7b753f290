"""What the core asks of channels where coins depend on the answer. Only type checkers load this module."""

from __future__ import annotations

from typing import Protocol

from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.attempt import Attempt
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.codec import Message
from cluster.protocol.records.journal import ChannelTerms
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import ChannelSpec, Fitness
from cluster.protocol.wallets.charter import Charter
from cluster.signer.judge.profiles import Profiles
from cluster.signer.node.wallets.wallet_proposals import WalletProposal


class ChannelKeygen(Protocol):
    """The further rules for making a channel wallet. A node that lacks them refuses to make one."""

    def check_proposal(self, charter: Charter, spec: ChannelSpec, roster: Roster, fitness: Fitness) -> None:
        """Raise BadMessage unless the wallet's shape is allowed, and this node can do a member's work."""

    def check_policy(
        self, charter: Charter, roster: Roster, me: bytes, profiles: Profiles, terms: ChannelTerms | None
    ) -> None:
        """Raise BadMessage unless this node can make the wallet's policy, with oracles that it can rely on."""

    def check_approval(
        self, charter: Charter, fitness: Fitness, profiles: Profiles, *, is_accepted: bool
    ) -> None:
        """Raise Refused unless the owner has acknowledged any risk, and this node can watch channels."""

    def policy_lines(self, plan: WalletProposal, roster: Roster, profiles: Profiles) -> tuple[str, ...]:
        """Tell the owner which policy this node will apply to the wallet."""

    def store_first_policy(
        self, plan: WalletProposal, roster: Roster, profiles: Profiles, turn: Turn
    ) -> None:
        """Store the policy of a wallet whose key has just been made."""


class ChannelDealing(Protocol):
    """The further rules for dealing a channel wallet's key to other nodes."""

    def tick(self, turn: Turn) -> None:
        """Keep the shares in the epochs of the wallets' logs."""

    def check(self, edits: Edits) -> None:
        """Raise ValueError if channels must close before this change of nodes."""

    def obstacle(self, wallet_id: bytes) -> str:
        """Return why a wallet's members cannot change now, or ""."""

    def is_unsafe(self, attempt: Attempt) -> bool:
        """Return True if this node must not deal the key to these holders."""


class FellowMessages(Protocol):
    """The messages that members of a channel wallet send each other without a coordinator."""

    def is_node(self, sender: bytes) -> bool:
        """Return True for another node of the roster."""

    def admits(self, sender: bytes, size: int, now_ms: int) -> bool:
        """Charge a message before it is verified. Return False if its sender has used up its allowance."""

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a message with a checked header. Raise BadMessage if it is malformed."""


class ChannelDuties(Protocol):
    """What a member of channel wallets adds to its node's backups, anchor file and greetings."""

    def backup_items(self, wallet_id: bytes) -> list[bytes]:
        """Return what a wallet's backup must hold of its channels."""

    @property
    def needs_anchor(self) -> bool:
        """True if every commit must move the anchor file."""

    def greeted(self, coordinator: bytes, boot_id: bytes, now_ms: int) -> None:
        """Make the reports to a coordinator due, if it has restarted."""

    def repeat(self, turn: Turn) -> None:
        """Send the reports again, with the node's greeting."""

    def is_heartbeat_due(self) -> bool:
        """Return True once after each freeze or thaw."""
