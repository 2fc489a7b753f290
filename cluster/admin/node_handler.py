"""What the owner's commands ask of a running node, and how they show whose commands they are.

Pure: a request is a JSON object, the answer is one too, with the Step that the machine made of it, if any. What
moves money or rules needs a proof: a signature by the node's own identity key over a fresh challenge and the whole
request. Only who can open the sealed seed can make it, so the passphrase never travels and is checked all the same.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from itertools import islice
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from cluster.admin.app_views import SCREEN_ACTS, invoices_of, payments_of, screen
from cluster.admin.bundles import BUNDLE_ACTS, carry
from cluster.admin.facts import addresses_said, bytes_in, called, complaints_shown, id_in, index_in, text_of
from cluster.admin.node_facts import (
    backup_file_of,
    chain_shown,
    grants_facts,
    heads_facts,
    replaced_here,
    wallet_of_node,
)
from cluster.admin.pending import (
    ChangeOver,
    CopyAwaited,
    Matter,
    PolicySet,
    RequestShown,
    WalletProposed,
)
from cluster.admin.policies import (
    change_texts,
    changes_shown,
    diff_facts,
    find_changes,
    own_change,
    policy_shown,
    texts_in,
    wallet_named,
    weighed,
)
from cluster.admin.policy_tools import tool
from cluster.admin.proofs import Challenges, proof_of
from cluster.admin.replies import (
    AddressesSaid,
    BackupFile,
    Copied,
    FreezeSaid,
    GrantShown,
    NodeStatus,
    NodeWallet,
)
from cluster.admin.sessions import EACH_TIME, Sessions
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.judge.judgement import Judge
from cluster.judge.shadow import Drafting
from cluster.machine.step import Now, Question, Step
from cluster.messages.kinds import Decision
from cluster.messages.states import Stage
from cluster.node.node import Node
from cluster.node.owner_commands import (
    AddressesUsed,
    Answer,
    ClockConfirmed,
    CopyShown,
    Freeze,
    GrantEnded,
    GrantGiven,
    NothingToAnswer,
    OwnerSays,
    PolicyProposed,
    QuarantineEnded,
    Thaw,
)
from cluster.node.plans import Plan
from cluster.node.ticket import Ticket, TicketTrace
from cluster.records.log import Record
from cluster.requests.confirmation_code import request_words
from policy.profile.spend_words import Unusual, describe
from policy.reading.alarms import MAX_FREEZE_MS

__all__ = ["Handler", "NodeHandler", "proof_of"]

Request = Mapping[str, object]
Facts = dict[str, object]
Answered = Facts | Struct

MAX_FOUND = 16
STATES = ("open", "may-be-signed", "refused", "closed", "final")


class Handler(Protocol):
    """Where the owner's commands arrive."""

    def handle(self, request: Request, now: Now, entropy: bytes) -> tuple[Answered, Step | None]:
        """Answer one request; raises a ClusterError, with nothing changed, when it cannot be."""


class NodeHandler:
    """The owner's side of a running node."""

    def __init__(
        self,
        node: Node,
        roster_exact: bytes,
        judge: Judge,
        records: Callable[[], Iterable[Record]] = tuple,
        sessions: Sessions | None = None,
    ) -> None:
        """`records` reads all of the node's records again, for what looks back; `sessions` are unlocked terminals."""
        self._records = records
        self._node = node
        self._roster_exact = roster_exact
        self._judge = judge
        self._challenges = Challenges(node.me)
        self._sessions = sessions or Sessions(node.me)
        self._acts: dict[str, Callable[[Request, Now, bytes], tuple[Answered, Step | None]]] = {
            "answer": self._answer,
            "copy": self._copy,
            "freeze": self._freeze,
            "thaw": self._freeze,
            "give-grant": self._give_grant,
            "set-policy": self._set_policy,
            "set-shadow": self._set_shadow,
            "end-quarantine": self._end_quarantine,
            "use-addresses": self._use_addresses,
            **dict.fromkeys(BUNDLE_ACTS, partial(carry, node)),
        }

    def handle(self, request: Request, now: Now, entropy: bytes) -> tuple[Answered, Step | None]:
        """Answer one request."""
        match request.get("do"):
            case "open":
                live = [one for one in self._node.signing.tickets.live() if one.expires_at_ms >= now.wall_ms]
                return {"open": [self._about_ticket(one) for one in live]}, None
            case "challenge":
                return {"challenge": self._challenges.fresh(now, entropy)}, None
            case "end-grant":
                grant_id = id_in(request, "id")
                return {"id": grant_id.hex(), "ended": True}, self._send(GrantEnded(grant_id), now, entropy)
            case "confirm-clock":
                self._challenges.check(request, now)
                return {"confirmed_ms": now.wall_ms}, self._send(ClockConfirmed(), now, entropy)
            case str(do) if do in self._acts:
                return self._acts[do](request, now, entropy)
            case str(do) if do in SCREEN_ACTS:
                return screen(self._node, request, self._records), None
            case _:
                return self._show(request, now), None

    def _show(self, request: Request, now: Now) -> Answered:
        match request.get("do"):
            case "status":
                return self._status(now)
            case "pending":
                return {"pending": [self._pending(question) for question in self._node.questions(now)]}
            case "find":
                return {"found": self._find(text_of(request, "prefix"), now)}
            case "policy":
                return {"policies": policy_shown(self._node)}
            case "changes":
                return {"changes": changes_shown(self._node, self._judge.budget_time(now))}
            case "change-texts":
                return change_texts(self._node, id_in(request, "id"))
            case "wallets":
                return {"wallets": self._wallets(now)}
            case "grants":
                return {"grants": grants_facts(self._node, self._judge, now)}
            case "backup":
                return self._backup(text_of(request, "wallet"))
            case "policy-payees" | "explain" | "budgets" | "simulate" | "shadow-report":
                return tool(self._node, self._judge, request, now, self._records)
            case _:
                raise UsageError("a running node does not know this command")

    # What there is.

    def _status(self, now: Now) -> NodeStatus:
        node, roster, counts = self._node, self._node.roster, self._node.signing.tickets.counts()
        clocks = node.beats.clocks_apart(now)
        return NodeStatus(
            role="node",
            name=roster.name_of(node.me),
            network=roster.network,
            records=node.head.height,
            record_head=node.head.hash.hex(),
            clock_in_doubt=self._judge.clock_in_doubt,
            heads=heads_facts(node, now),
            policies=tuple(policy_shown(node)),
            policy_changes=tuple(changes_shown(node, self._judge.budget_time(now))),
            wallets=self._wallets(now),
            pending=len(node.questions(now)),
            notices=tuple(node.signing.tickets.notices),
            requests={state: counts.get(state, 0) for state in STATES},
            complaints=complaints_shown(node.complaints.counts, roster),
            dropped=complaints_shown(node.complaints.dropped, roster),
            clock_off_ms=clocks.own_ms,
            wrong_clocks=dict(clocks.others),
            clocks_say=str(clocks),
            chain=chain_shown(node),
        )

    def _made(self) -> list[Plan]:
        stages = {Stage.MADE, Stage.COPIED, Stage.COMPLETE}
        return [plan for plan in self._node.keygen.plans.values() if plan.stage in stages]

    def _wallets(self, now: Now) -> tuple[NodeWallet, ...]:
        return tuple(wallet_of_node(self._node, self._judge, plan, now) for plan in self._made())

    def _pending(self, question: Question) -> Matter | ChangeOver:
        plan = self._node.plan(question.subject)
        ticket = self._node.ticket(question.subject)
        if plan is not None:
            return self._about_plan(plan, question.lines)
        if ticket is not None:
            return self._about_ticket(ticket, question.lines)
        return find_changes(self._node, question.subject.hex(), 0)[0]

    def _about_plan(self, plan: Plan, lines: tuple[str, ...] = ()) -> Matter:
        shown = CopyAwaited if plan.stage == Stage.MADE else WalletProposed
        said = list(lines or self._node.keygen.question(plan).lines)
        return shown(
            plan.digest.hex(), plan.charter.name, plan.stage, plan.expires_at_ms, said, plan.exact.hex()
        )

    def _about_ticket(self, ticket: Ticket, lines: tuple[str, ...] = ()) -> RequestShown:
        subject = ticket.subject
        unusual = Unusual.of(subject.spend, replaced_here(self._judge, subject))
        shown = RequestShown(
            id=subject.request_id.hex(),
            wallet=subject.wallet.charter.name,
            state=ticket.state,
            expires_at_ms=ticket.expires_at_ms,
            lines=list(describe(subject.spend, unusual.replaces)),
            warnings=list(unusual.lines()),
            why=list(lines),
            reasons=list(ticket.judgement.reasons),
            decision=Decision(ticket.judgement.decision).name.lower(),
            codes=list(ticket.judgement.codes),
            number=ticket.judgement.number,
            unlocked=ticket.judgement.unlocked,
            client=self._node.roster.name_of(subject.client),
            note=subject.note,
            match_words=request_words(subject.request_id),
            sent_sats=subject.spend.sent_sats,
            fee_sats=subject.spend.fee_sats,
            change_sats=subject.spend.change_sats,
            payments=payments_of(subject.spend),
            invoices=invoices_of(subject.spend) or None,
        )
        return replace(shown, **unusual.facts())

    def _about_trace(self, trace: TicketTrace) -> RequestShown:
        """What is known of a request that has ended: its PSBT is on disk, and is not read again."""
        return RequestShown(
            id=trace.request_id.hex(),
            wallet=self._node.keygen.wallets[trace.wallet_id].charter.name,
            state=trace.state,
            expires_at_ms=trace.expires_at_ms,
            lines=[],
            why=[],
            reasons=[],
            decision=trace.decision.name.lower(),
            codes=list(trace.judged),
            client=self._node.roster.name_of(trace.client),
        )

    def _find(self, prefix: str, now: Now) -> list[Matter | ChangeOver]:
        """Everything whose id starts so: wallets, requests and changes of policy, whatever state they are in."""
        plans = [
            self._about_plan(p) for i, p in self._node.keygen.plans.items() if i.hex().startswith(prefix)
        ]
        tickets = [
            self._about_ticket(t)
            for i, t in self._node.signing.tickets.whole.items()
            if i.hex().startswith(prefix)
        ]
        ended = islice(self._node.signing.tickets.traces(prefix), MAX_FOUND)
        traces = [self._about_trace(trace) for trace in ended]
        changes = find_changes(self._node, prefix, self._judge.budget_time(now))
        return [*plans, *tickets, *traces, *changes][:MAX_FOUND]

    def _backup(self, name: str) -> BackupFile:
        return backup_file_of(self._node, self._judge, self._roster_exact, called(name, self._made()))

    # What the owner says.

    def _answer(self, request: Request, now: Now, entropy: bytes) -> tuple[Facts, Step | None]:
        yes = request.get("yes") is True
        subject = id_in(request, "id")
        unlocked = yes and "token" in request
        if unlocked:
            self._check_unlocked(subject, request, now)
        elif yes:
            self._challenges.check(request, now)
        number = text_of(request, "number") if "number" in request else ""
        step = self._send(Answer(subject, yes, number, unlocked), now, entropy)
        plan, ticket = self._node.plan(subject), self._node.ticket(subject)
        if plan is not None:
            return {"answered": yes, "about": self._about_plan(plan)}, step
        if ticket is not None:
            return {"answered": yes, "about": self._about_ticket(ticket)}, step
        # Nothing else can be answered, or there would have been nothing to answer.
        [change] = find_changes(self._node, subject.hex(), self._judge.budget_time(now))
        return {"answered": yes, "about": change}, step

    def _check_unlocked(self, subject: bytes, request: Request, now: Now) -> None:
        """Without the passphrase there is only a yes that the policy asks for, in a tier that takes one."""
        self._sessions.check(request, now)
        ticket = self._node.ticket(subject)
        if ticket is None or not ticket.judgement.unlocked:
            raise AuthenticationError(EACH_TIME)

    def _freeze(self, request: Request, now: Now, entropy: bytes) -> tuple[FreezeSaid, Step | None]:
        """To freeze needs no proof, as a no needs none; to thaw does."""
        freezes = request.get("do") == "freeze"
        if not freezes:
            self._challenges.check(request, now)
        plan = called(text_of(request, "wallet"), self._made())
        wallet_id = plan.charter.wallet_id
        everywhere_ms = request.get("everywhere_ms", 0)
        if not isinstance(everywhere_ms, int) or not 0 <= everywhere_ms <= MAX_FREEZE_MS:
            raise UsageError("everywhere_ms must be a length of time, at most 30 days")
        said = Freeze(wallet_id, everywhere_ms) if freezes else Thaw(wallet_id)
        step = self._send(said, now, entropy)
        found = wallet_of_node(self._node, self._judge, plan, now)
        held = (found.frozen_by_owner, found.frozen_by, found.frozen_everywhere)
        return FreezeSaid(found.name, found.rescue, bool(found.frozen), *held), step

    def _copy(self, request: Request, now: Now, entropy: bytes) -> tuple[Copied, Step | None]:
        wallet_id = id_in(request, "wallet_id")
        shown = CopyShown(wallet_id, bytes_in(request, "acknowledgement"))
        step = self._send(shown, now, entropy)
        plan = next(plan for plan in self._made() if plan.charter.wallet_id == wallet_id)
        return Copied(True, plan.stage), step

    def _give_grant(self, request: Request, now: Now, entropy: bytes) -> tuple[GrantShown, Step | None]:
        self._challenges.check(request, now)
        given = GrantGiven(bytes_in(request, "grant"), bytes_in(request, "signature"))
        step = self._send(given, now, entropy)
        return grants_facts(self._node, self._judge, now)[-1], step

    def _set_policy(self, request: Request, now: Now, entropy: bytes) -> tuple[PolicySet, Step | None]:
        self._challenges.check(request, now)
        texts = texts_in(request)
        wallet_id = wallet_named(self._node, text_of(request, "wallet"))
        weighing = weighed(self._node, texts, wallet_id)
        step = self._send(PolicyProposed(texts.text, wallet_id, texts.base, texts.payees), now, entropy)
        pending = self._node.policies.own.pending.get(wallet_id)
        facts = (weighing.digest.hex(), *diff_facts(weighing.diff, first=weighing.first))
        if weighing.loosens and pending is not None:
            change = own_change(self._node, pending, self._judge.budget_time(now))
            return PolicySet(*facts, in_force=False, change=change), step
        version = self._node.policies.profiles.version_for(wallet_id)
        return PolicySet(*facts, in_force=True, version=version), step

    def _end_quarantine(self, request: Request, now: Now, entropy: bytes) -> tuple[Facts, Step | None]:
        self._challenges.check(request, now)
        name = text_of(request, "peer")
        found = [entry.identity for entry in self._node.roster.nodes if entry.name == name]
        if name and not found:
            raise UsageError(f"no node {name} is in the roster")
        step = self._send(QuarantineEnded(found[0]) if name else QuarantineEnded(), now, entropy)
        return {"peer": name, "lineage": self._node.heads.lineage}, step

    def _use_addresses(self, request: Request, now: Now, entropy: bytes) -> tuple[AddressesSaid, Step | None]:
        self._challenges.check(request, now)
        wallet_id = called(text_of(request, "wallet"), self._made()).charter.wallet_id
        used = AddressesUsed(wallet_id, index_in(request, "next_receive"), index_in(request, "next_change"))
        step = self._send(used, now, entropy)
        return addresses_said(self._node.keygen.wallets[wallet_id]), step

    def _set_shadow(self, request: Request, now: Now, entropy: bytes) -> tuple[Facts, Step | None]:
        """A draft in the shadow; without a text, none any more."""
        self._challenges.check(request, now)
        wallet_id = wallet_named(self._node, text_of(request, "wallet"))
        texts = texts_in(request)
        draft = Drafting(texts.text, texts.base, wallet_id, texts.payees)
        return {"shadow": bool(draft.text)}, self._send(draft, now, entropy)

    def _send(self, said: OwnerSays, now: Now, entropy: bytes) -> Step:
        try:
            return self._node.answer(said, now, entropy)
        except NothingToAnswer as nothing:
            raise StateError(str(nothing)) from None
