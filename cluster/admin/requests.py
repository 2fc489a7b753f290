"""The requests of the control socket: one struct for each verb, paired with the type of its reply.

The tag is the JSON's `do`. Tags and field names are shared with releases 1 to 3 and covered by the owner's proof, so
they never change. Where `wallet` names a wallet, it may be empty if only one exists.
"""

from __future__ import annotations

from functools import cache
from typing import Any, ClassVar, Generic, Self, TypeVar, get_args, get_type_hints

from msgspec import Struct, ValidationError, convert
from msgspec.structs import asdict

from cluster.admin import pending, replies, reports
from cluster.admin.request_fields import (
    Flag,
    Hex,
    Id,
    Index,
    Json,
    Millis,
    OptionalHex,
    OptionalIndex,
    OptionalText,
    Payees,
    Text,
)
from cluster.errors import PeerError

R = TypeVar("R", bound=Struct)


class Request(Struct, Generic[R], frozen=True, tag_field="do"):
    """A request whose reply has the type `R`."""

    needs_proof: ClassVar[bool] = False
    """True if the JSON must also carry a `challenge` and the owner's `proof` (see `cluster.admin.proofs`)."""

    def __repr__(self) -> str:
        """Return the type's name only, because fields can hold a terminal's token."""
        return f"{type(self).__name__}(...)"

    @classmethod
    def verb(cls) -> str:
        """Return the value of `do`."""
        return str(cls.__struct_config__.tag)

    @classmethod
    def from_json(cls, request: Json) -> Self:
        """Parse a request, ignoring unknown keys. Raise UsageError if a field is invalid."""
        return cls(*(read(request, name) for name, read in _field_readers(cls)))

    def to_json(self) -> dict[str, object]:
        """Return the JSON object to send. Bytes become hex, and fields that are None are left out."""
        fields = {name: value for name, value in asdict(self).items() if value is not None}
        return {"do": self.verb()} | {
            name: value.hex() if isinstance(value, bytes) else value for name, value in fields.items()
        }

    @classmethod
    def parse_reply(cls, reply: Json) -> R:
        """Parse the reply, ignoring fields that a later release added. Raise PeerError if it is malformed."""
        reply_type: type[R] = get_args(cls.__orig_bases__[0])[0]  # type: ignore[attr-defined]
        try:
            return convert(reply, reply_type)
        except ValidationError as error:
            raise PeerError(f"malformed reply to `{cls.verb()}`: {error}", code="malformed-reply") from None


def by_verb(*request_types: type[Request[Any]]) -> dict[str, type[Request[Any]]]:
    """Index request types by their verb."""
    return {request_type.verb(): request_type for request_type in request_types}


@cache
def _field_readers(request_type: type[Struct]) -> list[tuple[str, Any]]:
    hints = get_type_hints(request_type, include_extras=True)
    return [(name, hints[name].__metadata__[0]) for name in request_type.__struct_fields__]


# Both nodes and coordinators.


class GetBackup(Request[replies.BackupFile], frozen=True, tag="backup"):
    """Get the backup file of a wallet."""

    wallet: Text


class GetEvidence(Request[replies.EvidenceFile], frozen=True, tag="evidence"):
    """Get the evidence whose id starts with `id`. An empty `id` makes this a `ListEvidence`."""

    id: Text


class ListEvidence(Request[replies.EvidenceList], frozen=True, tag="evidence"):
    """List the complaints that are backed by signed messages."""


# Coordinators.


class GetCoordinatorStatus(Request[replies.CoordinatorStatus], frozen=True, tag="status"):
    """Get a coordinator's status."""


class ListCoordinatorWallets(Request[replies.CoordinatorWallets], frozen=True, tag="wallets"):
    """List the wallets whose key generation has finished."""


# Nodes: status and wallets.


class GetStatus(Request[replies.NodeStatus], frozen=True, tag="status"):
    """Get a node's status."""


class GetChallenge(Request[replies.Challenge], frozen=True, tag="challenge"):
    """Get a single-use challenge for the owner's next proof."""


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
    """Mark the addresses below two indexes as used."""

    needs_proof = True
    wallet: Text
    next_receive: Index
    next_change: Index


class ListSigned(Request[replies.SignedSpends], frozen=True, tag="signed"):
    """List the latest spends that the node signed."""

    wallet: Text


class FreezeWallet(Request[replies.FreezeState], frozen=True, tag="freeze"):
    """Freeze a wallet here, and at the other nodes for `everywhere_ms` unless that is 0."""

    wallet: Text
    everywhere_ms: Millis


class ThawWallet(Request[replies.FreezeState], frozen=True, tag="thaw"):
    """Lift the owner's own freeze of a wallet."""

    needs_proof = True
    wallet: Text


class ConfirmClock(Request[replies.ClockConfirmation], frozen=True, tag="confirm-clock"):
    """Confirm that the node's wall clock is correct."""

    needs_proof = True


class EndQuarantine(Request[replies.QuarantineEnd], frozen=True, tag="end-quarantine"):
    """End the quarantine of `peer`, or the node's own if `peer` is empty."""

    needs_proof = True
    peer: Text


# Nodes: approvals and grants.


class ListPending(Request[pending.PendingMatters], frozen=True, tag="pending"):
    """List everything that waits for the owner's decision."""


class ListOpen(Request[pending.OpenRequests], frozen=True, tag="open"):
    """List the signing requests that have neither ended nor expired."""


class Find(Request[pending.FoundMatters], frozen=True, tag="find"):
    """Find the requests, wallets and policy changes whose id starts with `prefix`."""

    prefix: Text


class Decide(Request[pending.DecisionResult], frozen=True, tag="answer"):
    """Approve or reject. An approval needs the owner's proof or the `token` of an unlocked terminal."""

    id: Id
    yes: Flag
    number: OptionalText = None
    token: OptionalHex = None


class ListGrants(Request[replies.GrantList], frozen=True, tag="grants"):
    """List the grants that have not been revoked."""


class GiveGrant(Request[replies.GrantShown], frozen=True, tag="give-grant"):
    """Store a grant that the owner has signed."""

    needs_proof = True
    grant: Hex
    signature: Hex


class EndGrant(Request[replies.GrantEnd], frozen=True, tag="end-grant"):
    """Revoke a grant."""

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
    """Run a draft profile in shadow mode. An empty `text` ends shadow mode."""

    needs_proof = True
    text: Text
    base: Text
    wallet: Text
    payees: Payees = None


class GetShadowReport(Request[reports.ShadowReport], frozen=True, tag="shadow-report"):
    """Get the requests on which a shadow draft and the active policy disagreed."""


# Nodes: bundles for air-gapped signers.


class GetRoster(Request[replies.EncodedRoster], frozen=True, tag="roster"):
    """Get the roster."""


class StartBundleJob(Request[replies.BundleJobStatus], frozen=True, tag="bundle-ask"):
    """Relay an encoded `BundleAsk` to the coordinators."""

    ask: Hex


class GetBundleJob(Request[replies.BundleJobStatus], frozen=True, tag="bundle-told"):
    """Poll the bundle job whose id is `errand`."""

    errand: Text


# Nodes: unlocked terminals.


class GetSessionChallenge(Request[replies.Challenge], frozen=True, tag="session-challenge"):
    """Get a single-use challenge for `Unlock`."""


class Unlock(Request[replies.Unlocked], frozen=True, tag="unlock"):
    """Accept the token with this digest for `life_ms`."""

    needs_proof = True
    digest: Hex
    life_ms: Millis


class Lock(Request[replies.Locked], frozen=True, tag="lock"):
    """Invalidate the tokens of all terminals."""


class GetClientSecret(Request[replies.ClientSecret], frozen=True, tag="client-line"):
    """Get the transport key of the client on this device."""

    token: Hex


class SignAsClient(Request[replies.ClientSignature], frozen=True, tag="client-says"):
    """Sign a message with the identity key of the client on this device."""

    message: Hex
    token: Hex
