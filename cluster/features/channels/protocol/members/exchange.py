"""What a channel wallet's members tell each other. They also send states, `Publish` and `ShowRevocation`.

Members check no release among themselves, or a 3-of-4 that is split two and two could not exit. So these messages
change only with the version of the log's rules.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.members.orders import AskExit, Reply
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, SignClaim
from cluster.protocol.messages.types import SignedMessage
from lightning.log.openings import SignedOpenings
from lightning.log.steps import Certificate, Entry
from lightning.values import MAX_CHANNELS, MAX_MEMBERS, U63, Bytes32, Member, Value
from lightning.views import Claim

MAX_TXIDS, MAX_PREIMAGES, MAX_OPENINGS = 1_024, 2_048, 300

_ByChannel = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)]


class Summary(Value, frozen=True, tag="summary"):
    """What a member holds and needs. A fellow answers with what the member lacks and, unless `is_reply`, its own."""

    height: U63
    is_reply: bool = False
    has_fault: bool = False
    """True if it gives no acknowledgement, verdict or opening now."""
    acked: Annotated[tuple[Member, ...], Meta(max_length=MAX_MEMBERS)] = ()
    """The members of whom it holds an acknowledged entry on top of `height`."""
    txids: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_TXIDS)] = ()
    """The signed transactions that it broadcasts."""
    exits: _ByChannel = ()
    """The channels whose exit lock it would open."""
    exiting: _ByChannel = ()
    """Those that it wants closed, and whose signed commitment it lacks."""
    requests: Annotated[tuple[tuple[Bytes32, SignedMessage], ...], Meta(max_length=MAX_CHANNELS)] = ()
    """By channel, clients' requests for those forced closes."""
    claims: Annotated[tuple[Claim, ...], Meta(max_length=3 * MAX_CHANNELS)] = ()
    secrets: _ByChannel = ()
    """The secrets of the peers' mined commitments that its certified state lacks."""
    preimages: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_PREIMAGES)] = ()
    openings: Annotated[tuple[tuple[Bytes32, SignedOpenings], ...], Meta(max_length=MAX_OPENINGS)] = ()
    """By payment hash, the openings of accepted invoices whose preimage it lacks."""
    is_low_on_disk: bool = False


class ShownEntry(Value, frozen=True, tag="entry"):
    """An entry on top of the sender's certified state. `acked` has acknowledgements of it, perhaps only one."""

    entry: Entry
    acked: Certificate


class Ask(Value, frozen=True, tag="ask"):
    """An order of a member that leads an exit or a claim."""

    session: Bytes32
    order: AskExit | AskClaimNonces | SignClaim


class Answer(Value, frozen=True, tag="answer"):
    """The reply to the `Ask` of this session."""

    session: Bytes32
    reply: Reply
