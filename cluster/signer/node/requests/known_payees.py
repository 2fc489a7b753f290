"""Gathers what a node knows about payees, for its owner's screen and for the verdicts that approvers read."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from itertools import filterfalse

from cluster.protocol.board.board import Board
from cluster.protocol.board.payee_names import added_payees
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.spending.payee_facts import Recognition
from cluster.protocol.payees.knowledge import NOBODY, Directory, Knowledge
from cluster.protocol.payees.our_wallets import our_wallets
from cluster.protocol.payees.recognising import listed_namesake, paid_in, who_is_paid
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.listed_payees import ListedPayees
from cluster.signer.node.requests.paid_payees import PaidPayees, ReplacedPayments
from taproot import is_lightning_payee


class _Removed:
    """The payees that were removed for a request's wallet. The request's own are looked up together."""

    def __init__(self, judge: Judge, subject: Subject) -> None:
        self._among = partial(judge.removed_payees, subject.wallet.wallet_id)
        self._paid = {output.payee for output in subject.spend.outputs_to_others}
        self._removed = self._among(list(self._paid))

    def __contains__(self, payee: object) -> bool:
        assert isinstance(payee, bytes)
        return payee in (self._removed if payee in self._paid else self._among([payee]))


class KnownPayees:
    """Says who a request pays, from one node's policies, wallets, board and records."""

    def __init__(
        self, roster: Roster, board: Board, judge: Judge, wallets: Mapping[bytes, Wallet], paid: PaidPayees
    ) -> None:
        self._roster = roster
        self._board = board
        self._judge = judge
        self._wallets = wallets
        self._paid = paid
        self._listed: dict[bytes, Directory] = {}
        self._listed_for: object = None
        board.watch([StatementKind.PAYEE_NAME], lambda stored, turn: self._listed.clear())

    def knowledge(self, subject: Subject) -> Knowledge:
        """Return what this node knows before a request. Nothing in the request adds to it."""
        removed = _Removed(self._judge, subject)
        history = self._paid.history(subject, removed)
        in_use = filterfalse(self._judge.profiles.wallets.is_moved, self._wallets.values())
        return Knowledge(
            network=subject.spend.network,
            wallets=our_wallets(in_use, self._roster, self._judge.suspensions.keys),
            removed=removed,
            listed=self.listed(subject.wallet),
            contacts=NOBODY,
            history=history,
            replaced=ReplacedPayments(history),
        )

    def recognise(self, subject: Subject) -> list[Recognition]:
        """Return what this node knows about each of `paid_in`."""
        outputs = paid_in(subject.spend, subject.names)
        return who_is_paid(outputs, self.knowledge(subject)) if outputs else []

    def misnamed(self, subject: Subject) -> list[int]:
        """Return the outputs with a listed payee's name on another address, which is not said to have changed."""
        if not subject.names:
            return []
        listed, outputs = self.listed(subject.wallet), paid_in(subject.spend, subject.names)
        on_chain = (paid for paid in outputs if not paid.has_moved and not is_lightning_payee(paid.payee))
        return [paid.output for paid in on_chain if listed_namesake(paid, listed)]

    def listed(self, wallet: Wallet) -> Directory:
        """Return the listed payees of a wallet."""
        profiles, suspensions = self._judge.profiles, self._judge.suspensions
        versions = [(place, record.version) for place, record in profiles.kept.items()]
        if self._listed_for != (versions, suspensions.keys):
            self._listed_for = versions, set(suspensions.keys)
            self._listed.clear()
        if wallet.wallet_id not in self._listed:
            added = added_payees(self._board)
            self._listed[wallet.wallet_id] = ListedPayees(
                wallet, profiles, added, self._board.me, suspensions
            )
        return self._listed[wallet.wallet_id]
