"""The requests of the control socket: one struct for each command, paired with the type of its reply.

A struct's tag is sent in the JSON field `do`. The owner's signature covers tags and field names.
A `wallet` field may be empty if only one wallet exists.
"""

from __future__ import annotations

from functools import cache
from typing import Any, ClassVar, Self, get_args, get_type_hints

from msgspec import Struct, ValidationError, convert
from msgspec.structs import asdict

from cluster.admin.control import pending, replies, reports, status_replies
from cluster.admin.control.request_fields import (
    Flag,
    Hex,
    Id,
    Index,
    Json,
    Millis,
    OptionalFlag,
    OptionalHex,
    OptionalIndex,
    OptionalText,
    Payees,
    Text,
)
from cluster.errors import PeerError


class Request[R: Struct](Struct, frozen=True, tag_field="do"):
    """A request whose reply has the type `R`."""

    needs_proof: ClassVar[bool] = False
    """True if the JSON must also carry a `challenge` and the owner's signature, `proof` (see `proofs.py`)."""

    def __repr__(self) -> str:
        """Return only the type's name, because a field can hold a secret token from `assent unlock`."""
        return f"{type(self).__name__}(...)"

    @classmethod
    def verb(cls) -> str:
        """Return the name of this request's command, which is sent in the JSON field `do`."""
        return str(cls.__struct_config__.tag)

    @classmethod
    def from_json(cls, request: Json) -> Self:
        """Parse a request, ignoring unknown keys. Raise UsageError if a field is invalid."""
        return cls(*(read(request, name) for name, read in field_readers(cls)))

    def to_json(self) -> dict[str, object]:
        """Return the JSON object to send. Bytes become hex, and fields that are None are left out."""
        fields = {name: value for name, value in asdict(self).items() if value is not None}
        return {"do": self.verb()} | {
            name: value.hex() if isinstance(value, bytes) else value for name, value in fields.items()
        }

    @classmethod
    def parse_reply(cls, reply: Json) -> R:
        """Parse the reply. Raise PeerError if it is malformed."""
        reply_type: type[R] = get_args(cls.__orig_bases__[0])[0]  # type: ignore[attr-defined]
        try:
            return convert(reply, reply_type)
        except ValidationError as error:
            raise PeerError(f"malformed reply to `{cls.verb()}`: {error}", code="malformed-reply") from None


def by_verb(*request_types: type[Request[Any]]) -> dict[str, type[Request[Any]]]:
    """Return the request types keyed by their command name (the JSON field `do`)."""
    return {request_type.verb(): request_type for request_type in request_types}


@cache
def field_readers(request_type: type[Struct]) -> list[tuple[str, Any]]:
    """Return each field's name with the function that reads it. Raise TypeError if a field has none."""
    hints = get_type_hints(request_type, include_extras=True)
    if plain := [name for name in request_type.__struct_fields__ if not hasattr(hints[name], "__metadata__")]:
        raise TypeError(
            f"{request_type.__name__}.{plain[0]} needs a type of cluster.admin.control.request_fields"
        )
    return [(name, hints[name].__metadata__[0]) for name in request_type.__struct_fields__]


# Both nodes and coordinators.


class GetBackup(Request[replies.BackupFile], frozen=True, tag="backup"):
    """Get the backup file of a wallet."""

    wallet: Text


class GetEvidence(Request[replies.EvidenceFile], frozen=True, tag="evidence"):
    """Export the proof of misbehaviour whose id starts with `id`. An empty `id` lists all proofs instead."""

    id: Text


class ListEvidence(Request[replies.EvidenceList], frozen=True, tag="evidence"):
    """List the reports of misbehaving peers for which signed messages are stored as proof."""


# Coordinators.


class GetCoordinatorStatus(Request[status_replies.CoordinatorStatus], frozen=True, tag="status"):
    """Get a coordinator's status."""


class ListCoordinatorWallets(Request[replies.CoordinatorWallets], frozen=True, tag="wallets"):
    """List the wallets whose key generation has finished."""


# Nodes: status and wallets.


class GetStatus(Request[status_replies.NodeStatus], frozen=True, tag="status"):
    """Get a node's status."""


class GetChallenge(Request[replies.Challenge], frozen=True, tag="challenge"):
    """Get a single-use random challenge for the owner to include in the next signed request."""


class ListWallets(Request[replies.NodeWallets], frozen=True, tag="wallets"):
    """List the wallets of which the node holds a share."""


class ConfirmCopy(Request[replies.Copied], frozen=True, tag="copy"):
    """Confirm that a copy of a wallet's backup was read back intact."""

    wallet_id: Id
    acknowledgement: Hex


class GetAddress(Request[replies.AddressShown], frozen=True, tag="receive"):
    """Get the receive address at `index`, or else the first unused one."""

    wallet: Text
    index: OptionalIndex = None


class UseAddresses(Request[replies.AddressWindow], frozen=True, tag="use-addresses"):
    """Mark the receive addresses below `next_receive` and the change addresses below `next_change` as used."""

    needs_proof = True
    wallet: Text
    next_receive: Index
    next_change: Index


class MarkMoved(Request[replies.MarkedMoved], frozen=True, tag="mark-moved"):
    """Mark a wallet as moved, for good."""

    needs_proof = True
    wallet: Text


class ListSigned(Request[replies.SignedSpends], frozen=True, tag="signed"):
    """List the latest spends that the node signed."""

    wallet: Text


class FreezeWallet(Request[replies.FreezeState], frozen=True, tag="freeze"):
    """Freeze a wallet on this node, or all. Unless `everywhere_ms` is 0, also ask its peers to do so for that long."""

    wallet: Text
    everywhere_ms: Millis


class ThawWallet(Request[replies.FreezeState], frozen=True, tag="thaw"):
    """Unfreeze a wallet that this node's owner froze, or all. Freezes requested by others remain."""

    needs_proof = True
    wallet: Text


class ConfirmClock(Request[replies.ClockConfirmation], frozen=True, tag="confirm-clock"):
    """Confirm that the node's wall clock is correct."""

    needs_proof = True


class ConfirmDate(Request[replies.DateConfirmation], frozen=True, tag="confirm-date"):
    """Confirm the clock if it lacks just one peer's confirmation and still agrees with the time shown to the owner."""

    needs_proof = True
    shown_ms: Millis


class EndQuarantine(Request[replies.QuarantineEnd], frozen=True, tag="end-quarantine"):
    """Let a node sign again after its data was restored from an old copy. An empty `peer` means this node."""

    needs_proof = True
    peer: Text


# Nodes: approvals and grants.


class ListPending(Request[pending.PendingMatters], frozen=True, tag="pending"):
    """List everything that waits for the owner's decision. Of signing requests, describe the last `most` and `id`."""

    most: OptionalIndex = None
    id: OptionalHex = None


class ListOpen(Request[pending.OpenRequests], frozen=True, tag="open"):
    """List the signing requests that have neither ended nor expired, and describe the last `most`."""

    most: OptionalIndex = None


class Find(Request[pending.FoundMatters], frozen=True, tag="find"):
    """Find the requests, wallets and policy changes whose id starts with `prefix`."""

    prefix: Text


class Decide(Request[pending.DecisionResult], frozen=True, tag="answer"):
    """Approve or reject a signing request, new wallet or policy change. Approving needs the passphrase or `token`.

    Approving a channel wallet on mainnet also needs `accept_unreviewed`. A consent to a policy change brings the
    `payees` files that it needs, and `has_read_all` if the owner has seen the destinations that a reply left out.
    """

    id: Id
    yes: Flag
    number: OptionalText = None
    token: OptionalHex = None
    accept_unreviewed: OptionalFlag = None
    payees: Payees = None
    has_read_all: OptionalFlag = None


class ListGrants(Request[replies.GrantList], frozen=True, tag="grants"):
    """List the grants (pre-approvals of payments) that have not been revoked."""


class GiveGrant(Request[replies.GrantShown], frozen=True, tag="give-grant"):
    """Store a grant (pre-approval of payments to one payee) that the owner has signed."""

    needs_proof = True
    grant: Hex
    signature: Hex


class EndGrant(Request[replies.GrantEnd], frozen=True, tag="end-grant"):
    """Revoke a grant (pre-approval of payments)."""

    id: Id


# Nodes: policies. An empty `wallet` selects the default policy, which covers wallets without their own.


class ListPolicies(Request[replies.ActivePolicies], frozen=True, tag="policy"):
    """List the active policies."""


class GetPayeeLists(Request[replies.PayeeFiles], frozen=True, tag="policy-payees"):
    """Get the payee lists that the active policies load from files."""


class DescribePolicy(Request[replies.PolicyWords], frozen=True, tag="policy-words"):
    """Describe the active policy in plain English."""

    wallet: Text


class WeighPolicy(Request[pending.PolicyWeighed], frozen=True, tag="weigh-policy"):
    """Compare a profile with the active policy, without changing anything."""

    text: Text
    base: Text
    wallet: Text
    payees: Payees = None


class AskOracles(Request[replies.OraclesAsked], frozen=True, tag="ask-oracles"):
    """Ask the oracles of a profile for their backends, which `set-policy` compares. A repeat keeps the answers."""

    text: Text
    base: Text
    wallet: Text
    is_repeat: Flag
    payees: Payees = None


class SetPolicy(Request[pending.PolicySet], frozen=True, tag="set-policy"):
    """Propose a profile as the new policy."""

    needs_proof = True
    text: Text
    base: Text
    wallet: Text
    payees: Payees = None


class ListChanges(Request[pending.ChangeList], frozen=True, tag="changes"):
    """List the pending policy changes of this node and those that other nodes announced."""


class GetChangeTexts(Request[replies.ChangeTexts], frozen=True, tag="change-texts"):
    """Get the old and the new profile of a policy change."""

    id: Id


class Explain(Request[reports.Verdicts], frozen=True, tag="explain"):
    """Explain the verdicts on the requests whose id starts with `prefix`."""

    prefix: Text


class GetBudgets(Request[reports.BudgetReport], frozen=True, tag="budgets"):
    """Get the remaining budgets of one wallet, or of all if `wallet` is empty."""

    wallet: Text


class Simulate(Request[reports.Simulated], frozen=True, tag="simulate"):
    """Replay a wallet's latest requests against a draft profile."""

    text: Text
    base: Text
    wallet: Text
    payees: Payees = None


class SetShadow(Request[reports.ShadowSet], frozen=True, tag="set-shadow"):
    """Evaluate a draft profile beside the active policy without enforcing it. An empty `text` removes the draft."""

    needs_proof = True
    text: Text
    base: Text
    wallet: Text
    payees: Payees = None


class GetShadowReport(Request[reports.ShadowReport], frozen=True, tag="shadow-report"):
    """Get the requests on which the active policy and a draft evaluated beside it gave different verdicts."""


# Nodes: bundles for air-gapped signers.


class GetRoster(Request[replies.EncodedRoster], frozen=True, tag="roster"):
    """Get the roster."""


class StartBundleJob(Request[replies.BundleJobStatus], frozen=True, tag="bundle-ask"):
    """Start `assent offline export` or `import`. The node forwards `ask`, an encoded `BundleAsk`, to coordinators."""

    ask: Hex


class GetBundleJob(Request[replies.BundleJobStatus], frozen=True, tag="bundle-told"):
    """Get the progress of `assent offline export` or `import`. `errand` is the id that `StartBundleJob` returned."""

    errand: Text


# Nodes: the wallet service on the coordinator's device.


class StartWalletCall(Request[replies.WalletCall], frozen=True, tag="wallet-call"):
    """Sign and send `request`, an encoded `PhoneRequest`. Paying and cancelling need the passphrase or `token`."""

    request: Hex
    token: OptionalHex = None


class GetWalletCall(Request[replies.WalletCall], frozen=True, tag="wallet-call-state"):
    """Get the progress of a request to the wallet service. The final state is returned only once."""

    id: Id


# Nodes: unlocked terminals.


class GetSessionChallenge(Request[replies.Challenge], frozen=True, tag="session-challenge"):
    """Get a single-use random challenge for the owner to sign in an `Unlock` request."""


class Unlock(Request[replies.Unlocked], frozen=True, tag="unlock"):
    """Let a terminal use a token instead of the passphrase for `life_ms`. `digest` is the token's hash.

    `shell` identifies the terminal's shell, whose exit ends the token too.
    """

    needs_proof = True
    digest: Hex
    life_ms: Millis
    shell: OptionalText = None


class Lock(Request[replies.Locked], frozen=True, tag="lock"):
    """Revoke every token that `assent unlock` has issued."""


class GetClientSecret(Request[replies.ClientSecret], frozen=True, tag="client-line"):
    """Get the transport key of the client on this device."""

    token: Hex


class SignAsClient(Request[replies.ClientSignature], frozen=True, tag="client-says"):
    """Sign a message with the identity key of the client on this device."""

    message: Hex
    token: Hex
