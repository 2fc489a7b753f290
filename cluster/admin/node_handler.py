"""Handle the control requests that a running node receives.

There is no I/O here: a JSON request yields a reply and a `Step` (records to commit before replying). A request that
could release funds or loosen a rule must be signed, together with a fresh challenge, by the node's identity key. That
key comes from the passphrase-encrypted seed, so the signature shows that the sender knows the passphrase without
revealing it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Protocol

from msgspec import Struct

from cluster.admin import bundles, replies, requests
from cluster.admin.channel_requests import ApproveExit, ApproveHost
from cluster.admin.facts import address_window, all_called, called
from cluster.admin.member_requests import MEMBER_REQUESTS, AnswerMembers
from cluster.admin.node_facts import grants_facts, wallet_of_node
from cluster.admin.node_queries import NodeQueries, Query
from cluster.admin.pending import DecisionResult, PolicySet
from cluster.admin.policies import diff_facts, own_change, texts_in, wallet_named, weighed
from cluster.admin.proofs import Challenges, proof_of
from cluster.admin.reports import ShadowSet
from cluster.admin.request_fields import Json
from cluster.admin.sessions import Sessions, passphrase_required
from cluster.errors import StateError, UsageError
from cluster.judge.judgement import Judge
from cluster.judge.shadow import SetShadow
from cluster.machine.step import Now, Step
from cluster.node.node import Node
from cluster.node.owner_commands import (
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
)
from cluster.records.log import NO_WALLET, Record
from policy.budget.clock import SLACK_MS
from policy.reading.alarms import MAX_FREEZE_MS

__all__ = ["Handler", "NodeHandler", "proof_of"]

Result = tuple[Struct, Step | None]
Command = Callable[[Any, Now, bytes], Result]


class Handler(Protocol):
    """An object that answers the requests on a running process's control socket."""

    def handle(self, request: Json, now: Now, entropy: bytes) -> Result:
        """Answer a request, and return any records to store first. If ClusterError is raised, nothing changed."""


class NodeHandler:
    """Runs the commands on a node's control socket, and passes the read-only requests to `NodeQueries`."""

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
        self._challenges = Challenges(node.me)
        self._sessions = sessions or Sessions(node.me)
        self._view = NodeQueries(node, roster_exact, judge, records)
        self._queries: dict[type[requests.Request[Any]], Query] = self._view.table()
        self._commands: dict[type[requests.Request[Any]], Command] = {
            requests.GetChallenge: self._challenge,
            requests.Decide: self._decide,
            requests.ConfirmCopy: self._confirm_copy,
            requests.ConfirmClock: self._confirm_clock,
            requests.ConfirmDate: self._confirm_date,
            requests.FreezeWallet: self._freeze,
            requests.ThawWallet: self._freeze,
            requests.GiveGrant: self._give_grant,
            requests.EndGrant: self._end_grant,
            requests.SetPolicy: self._set_policy,
            requests.SetShadow: self._set_shadow,
            requests.EndQuarantine: self._end_quarantine,
            requests.UseAddresses: self._use_addresses,
            requests.StartBundleJob: lambda *args: bundles.start_job(node, *args),
            ApproveExit: self._approve_exit,
            ApproveHost: self._approve_host,
            **dict.fromkeys(MEMBER_REQUESTS, self._members),
        }
        self.verbs = requests.by_verb(
            *self._queries, *self._commands, requests.StartWalletCall, requests.GetWalletCall
        )

    def handle(self, request: Json, now: Now, entropy: bytes) -> Result:
        """Authenticate, parse and run one request."""
        if request.get("do") == "refusals":  # its types are loaded only on demand
            return self._view.refusals(now), None
        if request.get("do") in ("limits", "edit-limits", "review-policy"):
            from cluster.admin.limit_verbs import answer_request  # imported late: only the page asks these

            return answer_request(self._node, self._judge, request, now), None
        if request.get("do") in ("weigh-draft", "check-cancel", "payee", "find-psbt"):
            from cluster.admin import draft_verbs  # imported late: only the dashboard asks

            answered = partial(self._view.answered, now)
            return draft_verbs.answer_request(self._node, self._judge, request, now, answered), None
        request_type = self.verbs.get(str(request.get("do")))
        if request_type is None:
            raise UsageError(
                "the running node does not support this command; if you upgraded Assent, restart the node",
                code="unknown-verb",
            )
        if request_type.needs_proof:
            self._challenges.check(request, now)
        parsed = request_type.from_json(request)
        if isinstance(parsed, requests.Decide) and parsed.yes:
            self._authenticate_approval(parsed, request, now)
        if isinstance(parsed, AnswerMembers) and parsed.yes:
            self._challenges.check(request, now)
        if isinstance(parsed, requests.StartWalletCall | requests.GetWalletCall):
            return self._wallet_call(parsed, request, now, entropy)
        if request_type in self._queries:
            return self._queries[request_type](parsed, now), None
        return self._commands[request_type](parsed, now, entropy)

    def _authenticate_approval(self, approval: requests.Decide, request: Json, now: Now) -> None:
        """Require the owner's signature, or an `assent unlock` token if the policy allows one for this payment."""
        if approval.token is None:
            self._challenges.check(request, now)
            return
        self._sessions.check_token(approval.token, now)
        ticket = self._node.ticket(approval.id)
        if ticket is None or not ticket.judgement.unlocked:
            raise passphrase_required()

    def _wallet_call(
        self, call: requests.StartWalletCall | requests.GetWalletCall, request: Json, now: Now, entropy: bytes
    ) -> Result:
        from cluster.admin import wallet_relay  # imported late: most nodes never need it

        if isinstance(call, requests.GetWalletCall):
            return wallet_relay.poll_call(self._node, call), None
        if call.token is None:
            authenticate = partial(self._challenges.check, request, now)
        else:
            authenticate = partial(self._sessions.check_token, call.token, now)
        return wallet_relay.start_call(self._node, call, authenticate, now, entropy)

    def _members(self, request: requests.Request[Any], now: Now, entropy: bytes) -> Result:
        from cluster.admin.member_verbs import answer_request  # imported late, like the relay above

        run = partial(self._run, now=now, entropy=entropy)
        return answer_request(self._node, self._judge, request, now, run)

    def _approve_exit(self, request: ApproveExit, now: Now, entropy: bytes) -> Result:
        if self._node.channels is None:
            raise UsageError("this node has no channel wallet", code="unknown-id")
        from cluster.admin.channel_facts import approve_exit

        return approve_exit(self._node, request, now, entropy)

    def _approve_host(self, request: ApproveHost, now: Now, entropy: bytes) -> Result:
        from cluster.admin.channel_hosts import approve_host

        return approve_host(self._node, request, now, entropy)

    def _challenge(self, request: requests.GetChallenge, now: Now, entropy: bytes) -> Result:
        return replies.Challenge(self._challenges.fresh(now, entropy)), None

    def _decide(self, request: requests.Decide, now: Now, entropy: bytes) -> Result:
        by_token = request.yes and request.token is not None
        answer = Answer(
            request.id, request.yes, request.number or "", by_token, bool(request.accept_unreviewed)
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
        texts = texts_in(request)
        wallet_id = wallet_named(self._node, request.wallet)
        weighing = weighed(self._node, texts, wallet_id)
        earlier = self._node.policies.own.pending.get(wallet_id)
        step = self._run(PolicyProposed(texts.text, wallet_id, texts.base, texts.payees), now, entropy)
        pending = self._node.policies.own.pending.get(wallet_id)
        summary = (weighing.digest.hex(), *diff_facts(weighing.diff, first=weighing.first))
        if weighing.loosens and pending is not None:
            change = own_change(self._node, pending, self._judge.budget_time(now))
            replaced = None if earlier is None else earlier.terms.id.hex()
            return PolicySet(*summary, in_force=False, change=change, replaced=replaced), step
        version = self._node.policies.profiles.version_for(wallet_id)
        return PolicySet(*summary, in_force=True, version=version), step

    def _set_shadow(self, request: requests.SetShadow, now: Now, entropy: bytes) -> Result:
        wallet_id = wallet_named(self._node, request.wallet)
        texts = texts_in(request)
        draft = SetShadow(texts.text, texts.base, wallet_id, texts.payees)
        return ShadowSet(bool(draft.text)), self._run(draft, now, entropy)

    def _end_quarantine(self, request: requests.EndQuarantine, now: Now, entropy: bytes) -> Result:
        peers = [entry.identity for entry in self._node.roster.nodes if entry.name == request.peer]
        if request.peer and not peers:
            raise UsageError(
                f"the roster has no node {request.peer}; `assent quarantine show` lists the peers",
                code="unknown-node",
            )
        step = self._run(QuarantineEnded(peers[0]) if request.peer else QuarantineEnded(), now, entropy)
        return replies.QuarantineEnd(request.peer, self._node.heads.lineage), step

    def _use_addresses(self, request: requests.UseAddresses, now: Now, entropy: bytes) -> Result:
        wallet_id = called(request.wallet, self._view.keyed_plans()).charter.wallet_id
        step = self._run(AddressesUsed(wallet_id, request.next_receive, request.next_change), now, entropy)
        return address_window(self._node.keygen.wallets[wallet_id]), step

    def _run(self, command: OwnerCommand, now: Now, entropy: bytes) -> Step:
        try:
            return self._node.answer(command, now, entropy)
        except NothingToAnswer as error:
            raise StateError(str(error), code="command-not-applicable") from None
