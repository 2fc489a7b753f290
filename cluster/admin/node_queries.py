"""Answer the read-only requests on a node's control socket. None of them needs the owner's passphrase."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from typing import TYPE_CHECKING, Any

from msgspec import UNSET, Struct

from cluster.admin.control import replies, requests, status_replies
from cluster.admin.control.pending import (
    ChangeList,
    CopyAwaited,
    FoundMatters,
    Matter,
    OpenRequests,
    PendingMatters,
    RequestShown,
    WalletProposed,
)
from cluster.admin.control.request_fields import Json
from cluster.admin.control.verbs import Verb, query, with_sections
from cluster.admin.facts import called, complaints_shown
from cluster.admin.policy.payee_verbs import payees_shown
from cluster.admin.policy.policies import (
    change_texts,
    changes_shown,
    find_changes,
    policy_shown,
    upgraded_changes,
)
from cluster.admin.status.node_facts import (
    backup_file_of,
    chain_shown,
    grants_facts,
    heads_facts,
    wallet_of_node,
)
from cluster.admin.windows import in_hex, left_out
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.states import Stage
from cluster.protocol.records.log import Record
from cluster.protocol.wallets.charter_summary import participant_names
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.node import Node
from cluster.signer.node.requests.ticket import State, Ticket, TicketTrace
from cluster.signer.node.wallets.wallet_proposals import WalletProposal

if TYPE_CHECKING:
    from cluster.admin.policy.policy_tools import PolicyQuery
    from cluster.admin.signing.answered import Answered

__all__ = ["NodeQueries"]

MAX_FOUND = 16
STATES = ("open", "may-be-signed", "refused", "closed", "final")


class NodeQueries:
    """Answers the read-only requests on a node's control socket."""

    def __init__(
        self, node: Node, roster_exact: bytes, judge: Judge, records: Callable[[], Iterable[Record]]
    ) -> None:
        self._node = node
        self._roster_exact = roster_exact
        self._judge = judge
        self._records = records
        self._answered: Answered | None = None

    def verbs(self) -> list[Verb]:
        """Return the rows of the read-only requests. Those given by name have types that are loaded on demand."""
        node, judge = self._node, self._judge
        answers: dict[type[requests.Request[Any]] | str, Callable[[Any, Now], Struct]] = {
            requests.GetStatus: self._status,
            requests.ListPending: self._pending,
            requests.ListOpen: self._open,
            requests.Find: lambda request, now: FoundMatters(self.found(request.prefix, now)),
            requests.GetBackup: self._backup,
            requests.ListWallets: lambda _, now: replies.NodeWallets(self._wallets(now)),
            requests.ListGrants: lambda _, now: replies.GrantList(grants_facts(node, judge, now)),
            requests.ListPolicies: lambda _, now: replies.ActivePolicies(policy_shown(node)),
            requests.ListChanges: lambda _, now: ChangeList(
                changes_shown(node, judge.budget_time(now)), upgraded_changes(node)
            ),
            requests.GetChangeTexts: lambda request, _: change_texts(node, request.id),
            requests.GetAddress: self._app_query,
            requests.ListSigned: self._app_query,
            requests.DescribePolicy: self._app_query,
            requests.WeighPolicy: self._app_query,
            requests.GetRoster: lambda _, now: replies.EncodedRoster(encode(node.roster.first).hex()),
            requests.GetPayeeLists: self._policy_query,
            requests.Explain: self._policy_query,
            requests.GetBudgets: self._policy_query,
            requests.Simulate: self._policy_query,
            requests.GetShadowReport: self._policy_query,
            "refusals": self._refusals,
            **dict.fromkeys(("limits", "edit-limits", "review-policy", "amounts"), self._limits),
            **dict.fromkeys(("weigh-draft", "check-cancel", "payee", "find-psbt"), self._drafts),
            **dict.fromkeys(("list-recent", "fetch-recent"), self._recent),
        }
        return [query(request, answer) for request, answer in answers.items()]

    def keyed_plans(self) -> list[WalletProposal]:
        """Return the wallet proposals whose key generation has finished."""
        stages = {Stage.MADE, Stage.COPIED, Stage.COMPLETE}
        return [plan for plan in self._node.keygen.plans.values() if plan.stage in stages]

    def matter(
        self, subject_id: bytes, policy_ms: int, lines: tuple[str, ...] = (), now: Now | None = None
    ) -> Matter:
        """Summarize a wallet proposal, signing request or policy change by id. `lines` is the approval prompt.

        With `now`, a request's summary also says who has answered it.
        """
        plan, ticket = self._node.plan(subject_id), self._node.ticket(subject_id)
        if plan is not None:
            return self._plan(plan, policy_ms if now is None else now.wall_ms, lines)
        if (request := ticket or self._node.signing.tickets.ended.get(subject_id)) is not None:
            return self._ticket(request, now, lines)
        if payees := payees_shown(self._node, policy_ms if now is None else now.wall_ms, subject_id.hex()):
            return payees[0]
        return find_changes(self._node, subject_id.hex(), policy_ms)[0]

    def _policy_query(self, request: PolicyQuery, now: Now) -> Struct:
        # Imported late so that a node loads simulation and explanation only if its owner uses them.
        from cluster.admin.policy.policy_tools import answer_query

        return answer_query(self._node, self._judge, request, now, self._records)

    def _app_query(self, request: Any, now: Now) -> Struct:
        from cluster.admin.status import app_views  # imported late: only the page asks

        if isinstance(request, requests.GetAddress):
            return app_views.receive_address(self._node, request)
        if isinstance(request, requests.ListSigned):
            return app_views.signed_spends(self._node, request, self._records())
        if isinstance(request, requests.DescribePolicy):
            return app_views.describe_policy(self._node, request)
        return app_views.weigh_policy(self._node, request)

    def _limits(self, request: Json, now: Now) -> Struct:
        from cluster.admin.policy.limit_verbs import answer_request  # imported late: only the page asks

        return answer_request(self._node, self._judge, request, now)

    def _drafts(self, request: Json, now: Now) -> Struct:
        from cluster.admin.signing.draft_verbs import answer_request  # imported late: only the dashboard asks

        return answer_request(self._node, self._judge, request, now, lambda: self.answered(now))

    def _recent(self, request: Json, now: Now) -> Struct:
        from cluster.admin.signing.recent_verbs import (
            answer_request,  # imported late: only a client beside it asks
        )

        return answer_request(self._node, request, now)

    def _refusals(self, request: Json, now: Now) -> Struct:
        from cluster.admin.signing.overruled import own_view  # imported late: only the dashboard asks

        return own_view(self.answered(now), self._node.keygen.wallets, now.wall_ms)

    def answered(self, now: Now) -> Answered:
        """Return the index of the node's recent requests. The log is read again only if it has grown."""
        from cluster.admin.signing.answered import Answered
        from cluster.admin.signing.overruled import WATCHED_MS

        answered = self._answered = self._answered or Answered(self._node.me)
        if answered.count != self._node.head.height:
            answered.add(islice(self._records(), answered.count, None), since_ms=now.wall_ms - WATCHED_MS)
        return answered

    def _status(self, request: requests.GetStatus, now: Now) -> status_replies.NodeStatus:
        node, roster, counts = self._node, self._node.roster, self._node.signing.tickets.counts()
        clocks = node.beats.clocks_apart(now)
        status = status_replies.NodeStatus(
            role="node",
            name=roster.name_of(node.me),
            network=roster.network,
            records=node.head.height,
            record_head=node.head.hash.hex(),
            clock_in_doubt=self._judge.clock_in_doubt,
            heads=heads_facts(node, now),
            policies=tuple(policy_shown(node)),
            policy_changes=tuple(changes_shown(node, self._judge.budget_time(now))),
            wallets=tuple(self._wallets(now)),
            pending=len(node.questions(now)),
            notices=tuple(node.signing.tickets.notices),
            requests={state: counts.get(state, 0) for state in STATES},
            complaints=complaints_shown(node.complaints.counts, roster),
            dropped=complaints_shown(node.complaints.dropped, roster),
            clock_off_ms=clocks.own_ms,
            wrong_clocks=dict(clocks.others),
            clocks_say=str(clocks),
            chain=chain_shown(node),
            verdicts=dict(node.signing.verdicts.counts),
            clock_missing=tuple(map(roster.name_of, node.clocks.missing(now))),
            date_to_confirm_ms=now.wall_ms if node.clocks.lacks_one_voucher(now) else None,
            other_releases=tuple(node.members.sync.mismatches().values()),
            behind=tuple(map(roster.name_of, node.catch_up.awaited)) or UNSET,
            budgets_await_date=self._judge.is_undated or UNSET,
        )
        return with_sections(status, node, node.parts, now)

    def _wallets(self, now: Now) -> list[status_replies.NodeWallet]:
        return [wallet_of_node(self._node, self._judge, plan, now) for plan in self.keyed_plans()]

    def _backup(self, request: requests.GetBackup, now: Now) -> replies.BackupFile:
        return backup_file_of(
            self._node, self._judge, self._roster_exact, called(request.wallet, self.keyed_plans())
        )

    def pending(self, now: Now) -> list[Matter]:
        """Summarize everything that waits for the owner."""
        return self._pending(requests.ListPending(), now).pending

    def _pending(self, request: requests.ListPending, now: Now) -> PendingMatters:
        asking = self._node.signing.verdicts.asking(now.wall_ms)
        others = left_out((ticket.request_id for ticket in asking), request.most, request.id)
        policy_ms = self._judge.budget_time(now)
        questions = self._node.questions(now, others)
        matters = [self.matter(question.subject, policy_ms, question.lines, now) for question in questions]
        return PendingMatters(matters, in_hex(others))

    def _open(self, request: requests.ListOpen, now: Now) -> OpenRequests:
        listed = self._node.signing.tickets.listed(now.wall_ms)
        others = left_out((ticket.request_id for ticket in listed), request.most)
        shown = [self._ticket(ticket, now) for ticket in listed if ticket.request_id not in others]
        return OpenRequests(shown, in_hex(others))

    def found(self, prefix: str, now: Now) -> list[Matter]:
        """Summarize what has an id that starts with `prefix`. A request is also found by its txid and spend id."""
        plans, tickets = self._node.keygen.plans, self._node.signing.tickets
        listed = {ticket.request_id for ticket in tickets.listed(now.wall_ms)}
        matches = [
            *(self._plan(plan, now.wall_ms) for key, plan in plans.items() if key.hex().startswith(prefix)),
            *(
                self._ticket(ticket, now)
                for key, ticket in tickets.whole.items()
                if key.hex().startswith(prefix)
                or (
                    ticket.subject.has_transaction(prefix)
                    and (key in listed or ticket.state is not State.OPEN)
                )
            ),
            *(self._ticket(trace, now) for trace in islice(tickets.traces(prefix), MAX_FOUND)),
            *payees_shown(self._node, now.wall_ms, prefix),
            *find_changes(self._node, prefix, self._judge.budget_time(now)),
        ]
        return matches[:MAX_FOUND]

    def _plan(self, plan: WalletProposal, wall_ms: int, lines: tuple[str, ...] = ()) -> Matter:
        charter, prompt = plan.charter, self._node.keygen.question(plan, wall_ms)
        shown = (plan.digest.hex(), charter.name, plan.stage, plan.expires_at_ms, list(lines or prompt.lines))
        if plan.stage == Stage.MADE:
            return CopyAwaited(*shown, plan.exact.hex())
        names = participant_names(charter, self._node.roster)
        holders = [names[index] for index in charter.cosigners]
        return WalletProposed(
            *shown, plan.exact.hex(), t=charter.t, holders=holders, warnings=list(prompt.warnings)
        )

    def _ticket(
        self, ticket: Ticket | TicketTrace, now: Now | None, lines: tuple[str, ...] = ()
    ) -> RequestShown:
        # Imported late so that a node loads it only if its owner looks at a request.
        from cluster.admin.signing.request_shown import ended_request, request_shown

        if isinstance(ticket, TicketTrace):
            return ended_request(self._node, ticket)
        return request_shown(self._node, self._judge, ticket, now, lines)
