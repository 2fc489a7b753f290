"""A Python API for controlling a running node or coordinator through its control socket. No call prompts.

Calls reserved for the node's owner take a `Signer`: a function that signs with the node's identity key, and so
proves that the caller can decrypt the seed.

Ids are hex strings. `wallet` is a wallet's name, and may be empty if there is only one wallet. In calls about
policies, an empty `wallet` selects the default policy, which applies to every wallet that has no policy of its
own.
"""

from __future__ import annotations

import os
import time
from base64 import b64encode
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from assent._control import Process, Signer
from cluster.admin.control import member_requests, replies, reports, requests, status_replies
from cluster.admin.control.channel_replies import HostApproved, MemberChannel
from cluster.admin.control.channel_requests import (
    ApproveChannels,
    ApproveExit,
    ApproveHost,
    GetMemberNeeds,
    MemberNeeds,
    UseSettings,
)
from cluster.admin.control.member_replies import MembersProposal, MembersShown
from cluster.admin.control.payee_requests import (
    FindPayee,
    GetOurWallets,
    GetPayeeNames,
    ListPayees,
    PayeeFound,
    ProposeAmounts,
    ProposePayee,
    RemovePayee,
)
from cluster.admin.control.pending import (
    AmountsProposed,
    ChangeShown,
    DecisionResult,
    Matter,
    PayeeProposed,
    PolicySet,
    PolicyWeighed,
    RemovalProposed,
    RequestShown,
)
from cluster.admin.control.request_fields import id_of
from cluster.errors import ConfigError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from policy.judging.grants import ANY_COUNT, fee_allowance

if TYPE_CHECKING:
    from cluster.admin.control.limit_replies import AmountsShown
    from cluster.protocol.members.statements import Edits
    from cluster.protocol.messages.spending.offline import BundleAsk
    from cluster.protocol.roster.roster import Roster
    from cluster.signer.judge.profiles import Texts
    from policy.profile.named_wallets import NamedWallet
    from policy.profile.payee_lists import PayeeLists

__all__ = ["Coordinator", "Node", "Signer", "process_of"]


SIMULATION_TIMEOUT_S = 300.0

_ORACLE_TURNS, _ORACLE_PAUSE_S = 20, 0.25
"""How long the oracles of a new policy get to tell their backends."""


class Node(Process):
    """The owner's interface to a running node. See `Process` for the errors that every call can raise."""

    # Status and wallets.

    def is_running(self) -> bool:
        """Return True if the node answers on its control socket. Raise StateError if it must be restarted first."""
        try:
            self.policies()
        except StateError as error:
            if error.code == "restart-needed":
                raise
            return False
        return True

    def require_running(self) -> None:
        """Raise ConfigError if this is not a node's data directory, and StateError if the node is not running."""
        role = read_config(self.datadir).role
        if role != "node":
            raise ConfigError(
                f"{self.datadir.path}: this is a {role}'s data directory; run this command on a node",
                code="wrong-role",
            )
        self._call(requests.GetChallenge())

    def status(self) -> status_replies.NodeStatus:
        """Return the state of the node's wallets, policies, peers and record log."""
        return self._call(requests.GetStatus())

    def wallets(self) -> list[status_replies.NodeWallet]:
        """Return the wallets of which the node holds a share."""
        return self._call(requests.ListWallets()).wallets

    def confirm_copy(self, wallet_id: bytes, acknowledgement: bytes) -> replies.Copied:
        """Tell the node that its owner has verified a backup of a wallet.

        As proof, read the backup file and pass the `wallet_id` and `acknowledgement` of the wallet in it.
        """
        return self._call(requests.ConfirmCopy(wallet_id, acknowledgement))

    def address(self, wallet: str = "", index: int | None = None) -> replies.AddressShown:
        """Return the receive address at `index`, or else the first one not known to be used."""
        return self._call(requests.GetAddress(wallet, index))

    def use_addresses(
        self, wallet: str, next_receive: int, next_change: int, signer: Signer
    ) -> replies.AddressWindow:
        """Mark all receive addresses below `next_receive` and all change addresses below `next_change` as used.

        The node then applies its gap limit from these indexes on.
        """
        return self._call_as_owner(requests.UseAddresses(wallet, next_receive, next_change), signer)

    def mark_moved(self, wallet: str, signer: Signer) -> None:
        """Mark a wallet as moved, for good. Clients and tills hand out no address of it once two nodes have."""
        self._call_as_owner(requests.MarkMoved(wallet), signer)

    def signed(self, wallet: str = "") -> list[replies.SignedHere]:
        """Return the last 100 spends that the node signed, newest first."""
        return self._call(requests.ListSigned(wallet)).signed

    def freeze(self, wallet: str = "", *, everywhere_ms: int = 0) -> replies.FreezeState:
        """Block spending from a wallet, or without a name from all, at this node until `thaw`.

        If `everywhere_ms` is not 0, also ask the other nodes to block it for that long.
        """
        return self._call(requests.FreezeWallet(wallet, everywhere_ms))

    def thaw(self, wallet: str, signer: Signer) -> replies.FreezeState:
        """Undo `freeze`, so that this node signs for the wallet again.

        A freeze that another node or an approver requested is not lifted, and lasts until it expires.
        """
        return self._call_as_owner(requests.ThawWallet(wallet), signer)

    def approve_exit(self, wallet: str, channel_id: bytes, signer: Signer) -> MemberChannel:
        """Approve the forced close of a channel for this node, for good. It closes once t members have approved."""
        return self._call_as_owner(ApproveExit(wallet, channel_id), signer)

    def approve_host(self, wallet: str, host: str, signer: Signer) -> HostApproved:
        """Approve the coordinator that a client has named as a channel wallet's host. It takes t members' approvals."""
        return self._call_as_owner(ApproveHost(wallet, host), signer)

    def member_needs(self, subject_id: str) -> MemberNeeds:
        """Return what the owner has to choose before approving a proposed channel wallet."""
        return self._call(GetMemberNeeds(_id(subject_id)))

    def approve_channels(
        self,
        subject_id: str,
        signer: Signer,
        *,
        cap: str,
        dealer: str = "",
        peers: str = "none",
        accept_unreviewed: bool = False,
    ) -> None:
        """Approve a proposed channel wallet with a cap such as `0.015btc`, its dealer, and who may open channels."""
        self._call_as_owner(ApproveChannels(_id(subject_id), accept_unreviewed, cap, dealer, peers), signer)

    def use_settings(self, digest: bytes, signer: Signer) -> None:
        """Make the node use the chain backends, proxy and listener in config.yaml, whose hash is `digest`."""
        if self._call_as_owner(UseSettings(digest), signer).is_new:
            self.require_running()  # it answers again once it has reconnected with them

    def confirm_clock(self, signer: Signer) -> replies.ClockConfirmation:
        """Tell the node that the system clock is correct, after the node has stopped trusting it.

        Time-based spending limits do not refill while the clock is untrusted.
        """
        return self._call_as_owner(requests.ConfirmClock(), signer)

    def confirm_date(self, shown_ms: int, signer: Signer) -> bool:
        """Confirm the time `shown_ms`, the `date_to_confirm_ms` of `status`, after the owner has seen it.

        Return False, and change nothing, if it is no longer that time or the other nodes no longer agree.
        """
        return self._call_as_owner(requests.ConfirmDate(shown_ms), signer).confirmed

    def end_quarantine(self, signer: Signer, *, peer: str = "") -> replies.QuarantineEnd:
        """Let the node sign again after it stopped because its data seemed to be restored from an old copy.

        If the suspect data is another node's, pass that node's name as `peer`. This node then signs together
        with it again.
        """
        return self._call_as_owner(requests.EndQuarantine(peer), signer)

    # Approvals and grants.

    def pending(self) -> list[Matter]:
        """Return the requests, wallets and policy changes that wait for the owner's decision."""
        return self._call(requests.ListPending()).pending

    def open_requests(self) -> list[RequestShown]:
        """Return the signing requests that have neither ended nor expired."""
        return self._call(requests.ListOpen()).open

    def find(self, prefix: str) -> list[Matter]:
        """Return up to 16 requests, wallets and policy changes, in any state, whose id starts with `prefix`."""
        return self._call(requests.Find(prefix)).found

    def approve(
        self, subject_id: str, signer: Signer, *, number: str = "", accept_unreviewed: bool = False
    ) -> DecisionResult:
        """Approve a request or a proposed wallet.

        Some policies require `number`, the six-digit verification number that the requesting device shows.
        Spaces in it are ignored. On mainnet a channel wallet needs `accept_unreviewed`, because no outsider has
        reviewed its protocol.
        """
        approval = requests.Decide(
            _id(subject_id), True, "".join(number.split()), None, accept_unreviewed or None
        )
        return self._call_as_owner(approval, signer)

    def approve_unlocked(self, request_id: str, token: bytes, *, number: str = "") -> DecisionResult:
        """Approve a signing request without the passphrase, using a `token` that was registered with `unlock`.

        Raise AuthenticationError if the token is not accepted for this request.
        """
        return self._call(requests.Decide(_id(request_id), True, "".join(number.split()), token))

    def refuse(self, subject_id: str) -> DecisionResult:
        """Reject a request or a proposed wallet, or cancel a policy change."""
        return self._call(requests.Decide(_id(subject_id), False))

    def grants(self) -> list[replies.GrantShown]:
        """Return the grants (pre-approved payments) that have not been revoked, oldest first."""
        return self._call(requests.ListGrants()).grants

    def make_grant(
        self,
        to: str,
        signer: Signer,
        *,
        sum_sats: int,
        until_ms: int,
        payments: int | None = None,
        wallet: str = "",
        fees_sats: int | None = None,
    ) -> replies.GrantShown:
        """Sign and store a grant to an address, an offer or `node:KEY`, for `sum_sats` plus `fees_sats` in all.

        Fees count against that total. By default, `fees_sats` is 5,000 for each payment, but at most a quarter of
        `sum_sats`, and 0 for an offer.
        """
        from cluster.admin.policy.grant_wallets import granting_wallet
        from cluster.protocol.inputs.policy_payees import check_grant_sum, grant_total, read_grant_payee
        from cluster.signer.judge.grants import GrantBody, sign_grant
        from taproot import Network

        now_ms = time.time_ns() // 1_000_000
        payee, offer = read_grant_payee(to, Network(self.datadir.network), "to", now_ms, payments)
        check_grant_sum(offer, sum_sats, "sum_sats")
        payments = ANY_COUNT if payments is None else payments
        fees_sats = fee_allowance(payee, sum_sats, payments) if fees_sats is None else fees_sats
        sum_sats = grant_total(sum_sats, fees_sats, "fees_sats")
        wallets = {each.name: (bytes.fromhex(each.wallet_id), each.scheme) for each in self.wallets()}
        wallet_id = granting_wallet(wallets, wallet, payee)
        body = GrantBody(wallet_id, payee, sum_sats, until_ms, payments, "", now_ms, os.urandom(32))
        return self.give_grant(*sign_grant(body, signer), signer)

    def give_grant(self, grant: bytes, signature: bytes, signer: Signer) -> replies.GrantShown:
        """Store a grant: the owner's signed pre-approval of payments to one payee.

        Get `grant` and `signature` from `sign_grant`.
        """
        return self._call_as_owner(requests.GiveGrant(grant, signature), signer)

    def revoke_grant(self, grant_id: str) -> replies.GrantEnd:
        """Revoke a grant (pre-approval of payments) immediately."""
        return self._call(requests.EndGrant(_id(grant_id)))

    # Policies.

    def policies(self) -> list[status_replies.PolicyShown]:
        """Return the active policies, with the default policy first."""
        return self._call(requests.ListPolicies()).policies

    def our_wallets(self) -> list[NamedWallet]:
        """Return the id and name of each wallet that a policy can name as `wallet:NAME`."""
        from policy.profile.named_wallets import NamedWallet

        names = self._call(GetOurWallets()).names
        return [NamedWallet(bytes.fromhex(key), name) for key, name in names.items()]

    def wallet_name(self, wallet_id: bytes) -> str:
        """Return the name of one of `our_wallets`, or "" for any other id."""
        return next((wallet.name for wallet in self.our_wallets() if wallet.id == wallet_id), "")

    def payee_lists(self) -> PayeeLists:
        """Return the payee lists that the active policies load from files."""
        from cluster.admin.policy.policies import lists_in

        return lists_in(self._call(requests.GetPayeeLists()).payees)

    def describe_policy(self, wallet: str = "") -> replies.PolicyWords:
        """Return the active policy in plain English."""
        return self._call(requests.DescribePolicy(wallet))

    def weigh_policy(self, texts: Texts, wallet: str = "") -> PolicyWeighed:
        """Compare a profile with the active policy, without changing anything."""
        return self._call(requests.WeighPolicy(texts.text, texts.base, wallet, _payees(texts)))

    def set_policy(self, texts: Texts, signer: Signer, *, wallet: str = "") -> PolicySet:
        """Change the node's policy to the profile `texts`.

        A stricter profile applies at once. A looser profile applies only after a delay and any consents that
        the active policy requires. It is refused if oracles that it names report the same chain backend.
        """
        if "oracles" in texts.text + texts.base:
            self._hear_oracles(texts, wallet)
        return self._call_as_owner(requests.SetPolicy(texts.text, texts.base, wallet, _payees(texts)), signer)

    def _hear_oracles(self, texts: Texts, wallet: str) -> None:
        for turn in range(_ORACLE_TURNS):
            asks = requests.AskOracles(texts.text, texts.base, wallet, bool(turn), _payees(texts))
            if not self._call(asks).unheard:
                return
            time.sleep(_ORACLE_PAUSE_S)

    def changes(self) -> list[ChangeShown]:
        """Return this node's pending policy changes, then those that other nodes announced."""
        return self._call(requests.ListChanges()).changes

    def upgraded_changes(self) -> list[ChangeShown]:
        """Return the node's policy changes that an upgrade has ended, until the owner proposes another."""
        return self._call(requests.ListChanges()).upgraded

    def payees(self) -> list[PayeeProposed]:
        """Return the proposals to all nodes that are pending at this node, or wait for its owner."""
        return self._call(ListPayees()).payees

    def payee_names(self, wallet: str = "") -> dict[str, str]:
        """Return the name of each address that t of a wallet's nodes have added by a proposal."""
        return self._call(GetPayeeNames(wallet)).names

    def why_unnamed(self, name: str, wallet: str = "") -> str:
        """Say why the proposed payee with this name cannot be paid by it, or return "" if none was proposed."""
        return self._call(GetPayeeNames(wallet, name)).why_not

    def propose_payee(
        self, addresses: Sequence[str], name: str, signer: Signer, *, wallet: str = ""
    ) -> PayeeProposed:
        """Propose a payee to all nodes and consent to it, or only consent if the same proposal is pending."""
        return self._call_as_owner(ProposePayee(" ".join(addresses), name, wallet), signer)

    def find_payee(self, payee: str, *, wallet: str = "") -> PayeeFound:
        """Return the addresses of a payee that is given by its name or as for `propose_payee`, to remove them."""
        return self._call(FindPayee(payee, wallet))

    def remove_payee(self, payee: PayeeFound, signer: Signer, *, wallet: str = "") -> RemovalProposed:
        """Remove a payee here, and at every node at which this node's owner may cancel changes. Others are asked."""
        return self._call_as_owner(RemovePayee(" ".join(payee.addresses), payee.name, wallet), signer)

    def amounts(self, typed: Mapping[str, str] | None = None, *, wallet: str = "") -> AmountsShown:
        """Return the amounts of a wallet's policy by name, and what the `typed` ones would change."""
        from cluster.admin.policy.limit_verbs import GetAmounts

        return self._call(GetAmounts(wallet, dict(typed or {})))

    def propose_amounts(self, amounts: AmountsShown, signer: Signer, *, wallet: str = "") -> AmountsProposed:
        """Propose to all nodes exactly the changes that `amounts` has returned, and consent to them."""
        return self._call_as_owner(ProposeAmounts(amounts.parts, wallet), signer)

    def change_texts(self, change_id: str) -> replies.ChangeTexts:
        """Return the old and the new profile of a pending policy change."""
        return self._call(requests.GetChangeTexts(_id(change_id)))

    def consent(
        self, change_id: str, signer: Signer, *, payees: PayeeLists = (), has_read_all: bool = False
    ) -> DecisionResult:
        """Consent to another node's policy change.

        The node refuses unless `payees` has the change's `payee_files_needed`. If it has `more_destinations`, read
        them in `change_texts`, and pass `has_read_all`.
        """
        consent = requests.Decide(
            _id(change_id), True, payees=_encoded(payees), has_read_all=has_read_all or None
        )
        return self._call_as_owner(consent, signer)

    def explain(self, prefix: str) -> list[reports.VerdictShown]:
        """Return the verdicts, with their reasons, on up to 8 requests whose id starts with `prefix`."""
        return self._call(requests.Explain(prefix)).found

    def budgets(self, wallet: str = "") -> list[reports.WalletBudgets]:
        """Return the remaining budgets of one wallet, or of all if `wallet` is empty."""
        return self._call(requests.GetBudgets(wallet)).wallets

    def simulate(self, draft: Texts, wallet: str = "") -> reports.Simulated:
        """Replay a wallet's last 500 requests against a draft profile. The node pauses signing while this runs."""
        return self._call(
            requests.Simulate(draft.text, draft.base, wallet, _payees(draft)), SIMULATION_TIMEOUT_S
        )

    def set_shadow(self, draft: Texts, signer: Signer, *, wallet: str = "") -> reports.ShadowSet:
        """Try out a `draft` profile on future signing requests, without enforcing it.

        The node records where the draft disagrees with the active policy, and `shadow_report` returns the
        results. Pass a draft with empty text to stop.
        """
        return self._call_as_owner(requests.SetShadow(draft.text, draft.base, wallet, _payees(draft)), signer)

    def shadow_report(self) -> list[reports.DraftShown]:
        """Return each draft profile being tried out, with the requests that it judged differently from the
        active policy.
        """
        return self._call(requests.GetShadowReport()).drafts

    # Members.

    def propose_members(
        self, edits: Edits, signer: Signer, *, accept_unreviewed: bool = False
    ) -> MembersProposal:
        """Propose and approve a change of members. This does not check that the wallets can still pay after it.

        On mainnet a change of nodes needs `accept_unreviewed`, because no outsider has reviewed its protocol.
        """
        from cluster.protocol.members.statements import NodeEdits
        from cluster.protocol.messages.codec import encode

        if isinstance(edits, NodeEdits):
            return self._call_as_owner(member_requests.ProposeNodes(encode(edits), accept_unreviewed), signer)
        return self._call_as_owner(member_requests.ProposeMembers(encode(edits)), signer)

    def approve_members(
        self, change_id: str, signer: Signer, *, accept_unreviewed: bool = False
    ) -> MembersShown:
        """Approve a change of members. The parties that it removes are suspended at this node at once.

        That spares a node which still works. `accept_unreviewed` is as for `propose_members`.
        """
        return self._call_as_owner(
            member_requests.AnswerMembers(_id(change_id), True, accept_unreviewed), signer
        )

    def refuse_members(self, change_id: str) -> MembersShown:
        """Refuse a change of members, or withdraw this node's own."""
        return self._call(member_requests.AnswerMembers(_id(change_id), False))

    def suspend_member(self, identity: str, signer: Signer) -> MembersShown:
        """Void the requests and approvals of the party with this identity key, at this node.

        That includes its `parts`, which `members` lists: the rest of a node's device, or a person's clients.
        """
        return self._call_as_owner(member_requests.SuspendMember(_id(identity)), signer)

    def acknowledge_epoch(self, epoch_id: str, signer: Signer) -> MembersShown:
        """Acknowledge the current epoch of the roster, although this node has acknowledged a rival that lost."""
        return self._call_as_owner(member_requests.AcknowledgeEpoch(_id(epoch_id)), signer)

    def open_invitation(
        self, coordinator: bytes, secret: bytes, inviter_key: bytes, *, is_further: bool = False
    ) -> bool:
        """Ask a coordinator to relay an invitation. Return False if it is not connected."""
        return self._call(member_requests.OpenInvitation(coordinator, secret, inviter_key, is_further)).sent

    def import_members(self, file: str) -> MembersShown:
        """Verify and store the links, proposals and votes in the text of a members file."""
        return self._call(member_requests.ImportMembers(file))

    # Bundles for air-gapped signers.

    def roster(self) -> Roster:
        """Return the node's roster."""
        from cluster.protocol.messages.codec import decode
        from cluster.protocol.roster.roster import Roster

        return decode(bytes.fromhex(self._call(requests.GetRoster()).roster), Roster)

    def start_bundle_job(self, ask: BundleAsk) -> replies.BundleJobStatus:
        """Have the node contact the coordinators in the background, on behalf of an air-gapped signer.

        `ask` either requests a bundle (file of messages for the signer) or submits the signer's answer. Poll
        the returned job with `bundle_job`. Starting a job discards the previous job.
        """
        from cluster.protocol.messages.codec import encode

        return self._call(requests.StartBundleJob(encode(ask)))

    def bundle_job(self, job: replies.BundleJobStatus) -> replies.BundleJobStatus:
        """Poll a background job that `start_bundle_job` started for an air-gapped signer, and return its
        status.

        Raise StateError if a newer job has been started since.
        """
        return self._call(requests.GetBundleJob(job.errand))

    # The wallet service on the coordinator's device.

    def start_wallet_call(
        self, request: bytes, *, signer: Signer | None = None, token: bytes | None = None
    ) -> replies.WalletCall:
        """Have the node sign an encoded `PhoneRequest` and send it to the wallet service. Poll with `wallet_call`.

        A request that pays or cancels needs the owner's `signer`, or a `token` that was registered with `unlock`.
        """
        call = requests.StartWalletCall(request, token)
        return self._call(call) if signer is None else self._call_as_owner(call, signer)

    def wallet_call(self, call_id: str) -> replies.WalletCall:
        """Return the progress of a request to the wallet service. The final state is returned only once."""
        return self._call(requests.GetWalletCall(_id(call_id)))

    # Unlocked terminals. `cluster.process.lending.LentKeys` makes the calls that use a token to sign as the client.

    def unlock(
        self, token: bytes, life_ms: int, signer: Signer, *, shell: str | None = None
    ) -> replies.Unlocked:
        """Make the node accept a random `token` in place of the passphrase for `life_ms`, at most one hour.

        If `shell` comes from `cluster.process.shells.current_shell`, the token also ends when that shell exits.
        """
        from cluster.admin.sessions import token_digest

        challenge = self._call(requests.GetSessionChallenge())
        return self._call_with_proof(requests.Unlock(token_digest(token), life_ms, shell), challenge, signer)

    def lock(self) -> None:
        """Invalidate the tokens of all unlocked terminals."""
        self._call(requests.Lock())

    def _call_as_owner[R: Struct](self, request: requests.Request[R], signer: Signer) -> R:
        return self._call_with_proof(request, self._call(requests.GetChallenge()), signer)

    def _call_with_proof[R: Struct](
        self, request: requests.Request[R], challenge: replies.Challenge, signer: Signer
    ) -> R:
        from cluster.admin.control.proofs import proof_of

        return request.parse_reply(
            self._send(proof_of({**request.to_json(), "challenge": challenge.challenge}, signer))
        )


class Coordinator(Process):
    """The read-only interface to a running coordinator. See `Process` for the errors that every call can raise."""

    def status(self) -> status_replies.CoordinatorStatus:
        """Return the state of the coordinator's nodes, wallets, requests and gateway."""
        return self._call(requests.GetCoordinatorStatus())

    def wallets(self) -> list[status_replies.WalletShown]:
        """Return the wallets whose key generation has finished."""
        return self._call(requests.ListCoordinatorWallets()).wallets


def process_of(datadir: DataDir) -> Node | Coordinator:
    """Return a `Coordinator` for a coordinator's data directory, and a `Node` for any other."""
    return Coordinator(datadir) if read_config(datadir).role == "coordinator" else Node(datadir)


def _id(text: str) -> bytes:
    return id_of({"id": text}, "id")


def _payees(texts: Texts) -> dict[str, str] | None:
    return _encoded(texts.payees)


def _encoded(payees: PayeeLists) -> dict[str, str] | None:
    return {digest.hex(): b64encode(data).decode() for digest, data in payees} or None
