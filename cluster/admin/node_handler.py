"""Handle the control requests that a running node receives.

There is no I/O here: a JSON request yields a reply and a `Step` (records to commit before replying). A request that
could release funds or loosen a rule must be signed, together with a fresh challenge, by the node's identity key. That
key comes from the passphrase-encrypted seed, so the signature shows that the sender knows the passphrase without
revealing it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any

from cluster.admin.control import member_requests, replies, requests
from cluster.admin.control.pending import DecisionResult, PolicySet
from cluster.admin.control.proofs import Challenges, proof_of
from cluster.admin.control.reports import ShadowSet
from cluster.admin.control.request_fields import Json
from cluster.admin.control.verbs import Check, Proof, Result, Verb, VerbTable, controlled
from cluster.admin.facts import address_window, all_called, called
from cluster.admin.node_queries import NodeQueries
from cluster.admin.policy.policies import (
    check_oracles,
    lists_in,
    own_change,
    texts_in,
    wallet_named,
    weighed,
    weighed_facts,
    with_wallet_ids,
)
from cluster.admin.sessions import Sessions, passphrase_required
from cluster.admin.status.node_facts import grants_facts, wallet_of_node
from cluster.errors import StateError, UsageError
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.shadow import SetShadow
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import (
    AddressesUsed,
    Answer,
    BackupShown,
    ClockConfirmed,
    Freeze,
    GrantEnded,
    GrantGiven,
    NothingToAnswer,
    OwnerCommand,
    PolicyProposed,
    QuarantineEnded,
    Thaw,
    WalletMoved,
)
from policy.budget.clock import SLACK_MS
from policy.reading.alarms import MAX_FREEZE_MS

if TYPE_CHECKING:
    from cluster.admin.wallet_relay import NodeCalls

__all__ = ["NodeHandler", "proof_of"]

_UNKNOWN = "the running node does not support this command; if you upgraded Assent, restart the node"


class NodeHandler(VerbTable):
    """The verbs of a node's control socket: its commands, the read-only ones of `NodeQueries`, and its features'."""

    def __init__(
        self,
        node: Node,
        roster_exact: bytes,
        judge: Judge,
        records: Callable[[], Iterable[Record]] = tuple,
        sessions: Sessions | None = None,
    ) -> None:
        """Create the handler. `records` yields the stored records. `sessions` tracks unlocked terminals."""
        self._node = node
        self._judge = judge
        self._calls: NodeCalls | None = None
        self._challenges = Challenges(node.me)
        self._sessions = sessions or Sessions(node.me)
        self._view = NodeQueries(node, roster_exact, judge, records)
        checks: dict[Proof, Check] = {
            Proof.OWNER: self._challenges.check,
            Proof.OWNER_FOR_YES: self._check_yes,
            Proof.APPROVAL: self._check_approval,
            Proof.RELAYED: self._check_relayed,
            **self._sessions.checks(),
        }
        super().__init__((*self._view.verbs(), *self._commands()), checks, _UNKNOWN)
        self.add(() if sessions is None else sessions.verbs())
        self.add(verb for feature in controlled(node.parts) for verb in feature.verbs(node))

    def _commands(self) -> tuple[Verb, ...]:
        return (
            Verb(requests.GetChallenge, Proof.NONE, self._challenge),
            Verb(requests.Decide, Proof.APPROVAL, self._decide),
            Verb(requests.ConfirmCopy, Proof.NONE, self._confirm_copy),
            Verb(requests.ConfirmClock, Proof.OWNER, self._confirm_clock),
            Verb(requests.ConfirmDate, Proof.OWNER, self._confirm_date),
            Verb(requests.FreezeWallet, Proof.NONE, self._freeze),
            Verb(requests.ThawWallet, Proof.OWNER, self._freeze),
            Verb(requests.GiveGrant, Proof.OWNER, self._give_grant),
            Verb(requests.EndGrant, Proof.NONE, self._end_grant),
            Verb(requests.SetPolicy, Proof.OWNER, self._set_policy),
            Verb(requests.SetShadow, Proof.OWNER, self._set_shadow),
            Verb(requests.EndQuarantine, Proof.OWNER, self._end_quarantine),
            Verb(requests.UseAddresses, Proof.OWNER, self._use_addresses),
            Verb(requests.MarkMoved, Proof.OWNER, self._mark_moved),
            Verb(requests.StartWalletCall, Proof.RELAYED, self._wallet_call),
            Verb(requests.GetWalletCall, Proof.NONE, self._wallet_call),
            Verb(member_requests.ListMembers, Proof.NONE, self._members),
            Verb(member_requests.ExportMembers, Proof.NONE, self._members),
            Verb(member_requests.ImportMembers, Proof.NONE, self._members),
            Verb(member_requests.ProposeMembers, Proof.OWNER, self._members),
            Verb(member_requests.ProposeNodes, Proof.OWNER, self._members),
            Verb(member_requests.AnswerMembers, Proof.OWNER_FOR_YES, self._members),
            Verb(member_requests.AcknowledgeEpoch, Proof.OWNER, self._members),
            Verb(member_requests.SuspendMember, Proof.OWNER, self._members),
        )

    # Proofs.

    def _check_yes(self, request: Json, now: Now) -> None:
        if member_requests.AnswerMembers.from_json(request).yes:
            self._challenges.check(request, now)

    def _check_approval(self, request: Json, now: Now) -> None:
        """Require the owner's signature, or an `assent unlock` token if the policy allows one for this payment."""
        approval = requests.Decide.from_json(request)
        if not approval.yes:
            return
        self._check_owner_or_token(approval.token, request, now)
        ticket = self._node.ticket(approval.id)
        if approval.token is not None and (ticket is None or not ticket.judgement.unlocked):
            raise passphrase_required()

    def _check_relayed(self, request: Json, now: Now) -> None:
        from cluster.admin import wallet_relay  # imported late: most nodes never need it

        call = requests.StartWalletCall.from_json(request)
        if wallet_relay.may_move_funds(call):
            self._check_owner_or_token(call.token, request, now)

    def _check_owner_or_token(self, token: bytes | None, request: Json, now: Now) -> None:
        if token is None:
            self._challenges.check(request, now)
        else:
            self._sessions.check_token(token, now)

    # Commands.

    def _wallet_call(
        self, call: requests.StartWalletCall | requests.GetWalletCall, now: Now, entropy: bytes
    ) -> Result:
        from cluster.admin import wallet_relay

        self._calls = self._calls or wallet_relay.NodeCalls(self._node)
        if isinstance(call, requests.GetWalletCall):
            return self._calls.poll(call, now, entropy)
        return self._calls.start(call, now, entropy)

    def _members(self, request: requests.Request[Any], now: Now, entropy: bytes) -> Result:
        from cluster.admin.members.member_verbs import answer_request  # imported late, like the relay above

        run = partial(self._run, now=now, entropy=entropy)
        return answer_request(self._node, self._judge, request, now, run)

    def _challenge(self, request: requests.GetChallenge, now: Now, entropy: bytes) -> Result:
        return replies.Challenge(self._challenges.fresh(now, entropy)), None

    def _decide(self, request: requests.Decide, now: Now, entropy: bytes) -> Result:
        by_token = request.yes and request.token is not None
        answer = Answer(
            request.id,
            request.yes,
            request.number or "",
            by_token,
            bool(request.accept_unreviewed),
            lists_in(request.payees or {}),
            bool(request.has_read_all),
        )
        step = self._run(answer, now, entropy)
        return DecisionResult(request.yes, self._view.matter(request.id, self._judge.budget_time(now))), step

    def _confirm_copy(self, request: requests.ConfirmCopy, now: Now, entropy: bytes) -> Result:
        step = self._run(BackupShown(request.wallet_id, request.acknowledgement), now, entropy)
        plan = next(plan for plan in self._view.keyed_plans() if plan.charter.wallet_id == request.wallet_id)
        return replies.Copied(True, plan.stage), step

    def _confirm_clock(self, request: requests.ConfirmClock, now: Now, entropy: bytes) -> Result:
        return replies.ClockConfirmation(now.wall_ms), self._run(ClockConfirmed(), now, entropy)

    def _confirm_date(self, request: requests.ConfirmDate, now: Now, entropy: bytes) -> Result:
        was_shown = abs(now.wall_ms - request.shown_ms) <= SLACK_MS
        if not was_shown or not self._node.clocks.lacks_one_voucher(now):
            return replies.DateConfirmation(False), None
        return replies.DateConfirmation(True), self._run(ClockConfirmed(), now, entropy)

    def _freeze(
        self, request: requests.FreezeWallet | requests.ThawWallet, now: Now, entropy: bytes
    ) -> Result:
        """Freeze or thaw the named wallet, or all, and describe the first. Only a thaw needs the owner's signature."""
        plan = all_called(request.wallet, self._view.keyed_plans())[0]
        command: Freeze | Thaw = Thaw(plan.charter.wallet_id if request.wallet else NO_WALLET)
        if isinstance(request, requests.FreezeWallet):
            if request.everywhere_ms > MAX_FREEZE_MS:
                raise UsageError("everywhere_ms must be at most 30 days", code="invalid-field")
            command = Freeze(command.wallet_id, request.everywhere_ms)
        step = self._run(command, now, entropy)
        wallet = wallet_of_node(self._node, self._judge, plan, now)
        freezes = (wallet.frozen_by_owner, wallet.frozen_by, wallet.frozen_everywhere)
        return replies.FreezeState(wallet.name, wallet.rescue, bool(wallet.frozen), *freezes), step

    def _give_grant(self, request: requests.GiveGrant, now: Now, entropy: bytes) -> Result:
        step = self._run(GrantGiven(request.grant, request.signature), now, entropy)
        return grants_facts(self._node, self._judge, now)[-1], step

    def _end_grant(self, request: requests.EndGrant, now: Now, entropy: bytes) -> Result:
        return replies.GrantEnd(request.id.hex(), True), self._run(GrantEnded(request.id), now, entropy)

    def _set_policy(self, request: requests.SetPolicy, now: Now, entropy: bytes) -> Result:
        texts = with_wallet_ids(self._judge.profiles, texts_in(request))
        wallet_id = wallet_named(self._node, request.wallet)
        weighing = weighed(self._node, texts, wallet_id)
        check_oracles(self._node, weighing)
        summary = (weighing.digest.hex(), *weighed_facts(self._node, weighing, texts, wallet_id))
        earlier = self._node.policies.own.pending.get(wallet_id)
        step = self._run(PolicyProposed(texts.text, wallet_id, texts.base, texts.payees), now, entropy)
        pending = self._node.policies.own.pending.get(wallet_id)
        if weighing.loosens and pending is not None:
            change = own_change(self._node, pending, self._judge.budget_time(now))
            replaced = None if earlier is None else earlier.terms.id.hex()
            return PolicySet(*summary, in_force=False, change=change, replaced=replaced), step
        version = self._node.policies.profiles.version_for(wallet_id)
        return PolicySet(*summary, in_force=True, version=version), step

    def _set_shadow(self, request: requests.SetShadow, now: Now, entropy: bytes) -> Result:
        wallet_id = wallet_named(self._node, request.wallet)
        texts = with_wallet_ids(self._judge.profiles, texts_in(request))
        draft = SetShadow(texts.text, texts.base, wallet_id, texts.payees)
        return ShadowSet(bool(draft.text)), self._run(draft, now, entropy)

    def _end_quarantine(self, request: requests.EndQuarantine, now: Now, entropy: bytes) -> Result:
        peers = [entry.identity for entry in self._node.roster.nodes if entry.name == request.peer]
        # A retiring node and its successor can have one name.
        doubted = {key for key, peer in self._node.beats.peers.items() if peer.doubt}
        peers.sort(key=lambda key: key not in doubted)
        if request.peer and not peers:
            raise UsageError(
                f"the cluster has no node {request.peer}; `assent quarantine show` lists the peers",
                code="unknown-node",
            )
        step = self._run(QuarantineEnded(peers[0]) if request.peer else QuarantineEnded(), now, entropy)
        return replies.QuarantineEnd(request.peer, self._node.heads.lineage), step

    def _use_addresses(self, request: requests.UseAddresses, now: Now, entropy: bytes) -> Result:
        wallet_id = called(request.wallet, self._view.keyed_plans()).charter.wallet_id
        step = self._run(AddressesUsed(wallet_id, request.next_receive, request.next_change), now, entropy)
        return address_window(self._node.keygen.wallets[wallet_id]), step

    def _mark_moved(self, request: requests.MarkMoved, now: Now, entropy: bytes) -> Result:
        charter = called(request.wallet, self._view.keyed_plans()).charter
        return replies.MarkedMoved(charter.name), self._run(WalletMoved(charter.wallet_id), now, entropy)

    def _run(self, command: OwnerCommand, now: Now, entropy: bytes) -> Step:
        try:
            return self._node.answer(command, now, entropy)
        except NothingToAnswer as error:
            raise StateError(str(error), code="command-not-applicable") from None
