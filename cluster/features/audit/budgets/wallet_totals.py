"""The part of audit rule N4 that adds up what all nodes of a wallet have signed."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from cluster.features.audit.budgets.budget_model import Spend, at_most, inside, limits, rules_of
from cluster.features.audit.budgets.node_books import NodeBook
from cluster.features.audit.budgets.window_totals import RuleTotals
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.windows import Velocity

Books = Mapping[bytes, Sequence[NodeBook]]
"""The books of each node, one for each of its logs."""


def check_wallet_limits(wallets: Sequence[Wallet], books: Books, run: Run, result: Result) -> None:
    """Check a wallet's total spending in each share epoch.

    A new threshold changes each node's part, so honest nodes can together exceed a limit in a window that spans it.
    """
    name, before = f"wallet {wallets[0].charter.name}", len(result.findings)
    for wallet in wallets:
        for over in _excesses((wallet,), books, run):
            text = f"its nodes together exceeded the wallet's spending limit: {over}"
            result.findings.append(Finding(name, "all databases", text))
    if len(wallets) > 1 and len(result.findings) == before:
        for over in _excesses(wallets, books, run):
            result.notes.append(f"{name}: across a change of nodes, its spending exceeded a limit: {over}")


def _excesses(wallets: Sequence[Wallet], books: Books, run: Run) -> Iterator[str]:
    """Yield how the spends of these share epochs exceed the limits that were always in every holder's policy."""
    members = dict.fromkeys(member.identity for wallet in wallets for member in wallet.charter.members)
    if members.keys() <= books.keys():
        own = {identity: books[identity] for identity in members}
        signed = _complete(wallets, own)
        for rule in _common(chain(*own.values()), wallets[0].wallet_id, run):
            if over := _first_excess(rule, signed):
                yield "; ".join(over)


def _first_excess(rule: Velocity, signed: Sequence[tuple[tuple[int, ...], Spend]]) -> list[str]:
    """Describe the first time window in which the wallet exceeded the rule's `sum` or `count` limit, if any.

    Each signer dates a spend by its own clock. A spend counts in a window only if all its dates fall inside.
    """
    rule_limits = {key: most for key, most in limits(rule).items() if key in {"sum", "count"}}
    waiting = deque(sorted((max(times), min(times), i) for i, (times, _) in enumerate(signed)))
    # Spends that are booked under one coin all spend it, so the totals also bound what `at_most` counts.
    totals = RuleTotals(rule)
    for ends_ms in sorted({at_ms for times, _ in signed for at_ms in times}):
        while waiting and waiting[0][0] <= ends_ms:
            _, first_ms, i = waiting.popleft()
            totals.add(replace(signed[i][1], at_ms=first_ms))
        if totals.surely_within(rule_limits, ends_ms):
            continue
        in_window = [
            spend
            for times, spend in signed
            if all(at_ms <= ends_ms and inside(rule.window, at_ms, ends_ms) for at_ms in times)
        ]
        used = dict(zip(("sum", "count"), at_most(in_window), strict=True))
        over = [
            f"{key} {used[key]:_} of {most:_} per {rule.window}"
            for key, most in rule_limits.items()
            if used[key] > most
        ]
        if over:
            return over
    return []


def _common(books: Iterable[NodeBook], wallet_id: bytes, run: Run) -> list[Velocity]:
    """Return the spending limits found in every node's policy. Return [] if any node's policy was ever changed."""
    per_node: list[set[Velocity]] = []
    for book in books:
        record = book.policies.get(wallet_id) or book.policies.get(NO_WALLET)
        profile = run.profile(record) if record is not None and record.version == 1 else None
        if profile is None:
            return []
        per_node.append({rule for _, rule in rules_of(profile) if rule.per is None})
    return sorted(set.intersection(*per_node), key=lambda rule: str(rule.plain())) if per_node else []


def _complete(wallets: Sequence[Wallet], books: Books) -> list[tuple[tuple[int, ...], Spend]]:
    """Return each spend that a full quorum signed in these share epochs, with the time at which each node counted it.

    A rescue (emergency sweep) is left out only if all its signers treat it as one, so that a single node cannot
    exempt a spend from the limits.
    """
    times: dict[bytes, dict[bytes, int]] = {}
    spends: dict[bytes, Spend] = {}
    counted: set[bytes] = set()
    fewest: dict[bytes, int] = {}
    for node, book in ((node, book) for node, own in books.items() for book in own):
        for spend in book.by_the_hour(wallets[0].wallet_id):
            if spend.spend_id in book.unheard:
                continue  # other nodes signed it, and it is counted for them
            wallet = book.signed_in.get(spend.spend_id, wallets[0])
            if wallet not in wallets:
                continue
            fewest[spend.spend_id] = min(route.approvals for route in wallet.routes.values())
            times.setdefault(spend.spend_id, {}).setdefault(node, spend.at_ms)
            spends[spend.spend_id] = spend
            if spend.spend_id not in book.rescues:
                counted.add(spend.spend_id)
    return [
        (tuple(times[key].values()), spends[key])
        for key in spends
        if key in counted and len(times[key]) >= fewest[key]
    ]
