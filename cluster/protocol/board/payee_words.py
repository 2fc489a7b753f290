"""Describes a proposal to all nodes from its signed statements. The words are the same on every device."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.inputs.proposed_payees import DESCRIPTOR_ADDRESSES, is_descriptor
from cluster.protocol.messages.changes.payees import Demand, PayeeReport, PayeeState
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.amount_changes import AmountChange, WalletShape, amount_changes
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.requests.changes.destinations_shown import wallet_shown
from cluster.protocol.requests.changes.payee_proposals import (
    DISALLOWED,
    MAX_REMOVED_A_DAY,
    NEEDS_PARTY,
    NO_PROPOSER,
    UNCHANGED,
    Action,
    rule_in,
)
from cluster.protocol.requests.precedents import labelled
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.named_wallets import NamedWallet
from policy.profile.wording import utc_date

OWN_CHANGE = "own-change"
"""The code of a report if the proposal waits for the end of the owner's own policy change."""

CATCHING_UP = "catching-up"
CUT_OFF = "cut-off"
"""The code of a report if the cooldown runs once more, because the node reaches no coordinator."""

ASKS_LATER, LAST_APPROVAL = "asks-later", "last-approval"
"""The codes of a phone or air-gapped signer that will ask its owner after the cooldown, and that does so now."""

STARTS_WAIT = "starts-wait"
"""The code of a report if an addition's cooldown begins only with the consent of the node's owner."""

AT_ONCE, AFTER_EARLIER = "at-once", "after-earlier"
"""The codes for amounts that only tighten, so that the owner may apply them now, and that follow earlier ones."""

ON_CONSENT, OTHER_AMOUNTS = "on-consent", "other-amounts"
"""The codes for a lowering that lacks only consents, and for amounts that differ here, so that the owner decides."""

AWAITS_WALLET = "awaits-wallet"
"""The code of a report if the proposed payee is a wallet that the node does not yet know to be finished."""

PARTLY = "partly"
"""The code of a report if the node's tier lacks one of a lowering's amounts, and it has taken the others."""

OWNER_ONLY, LOOSENS = "owner-only", "loosens"
"""The codes for a removal that waits for the owner: from another list than `change.payees`, or one that loosens."""

DAILY_LIMIT, AWAITS_POLICY = "daily-limit", "awaits-policy"
"""The codes for a removal whose proposer has removed too many payees lately, and at a node without any policy."""

ASKS_NOW = frozenset({LAST_APPROVAL, STARTS_WAIT, AT_ONCE, NEEDS_PARTY, OWNER_ONLY, LOOSENS})
"""The codes with which a phone or air-gapped signer asks its owner without waiting for a cooldown."""

_TITLES = {Action.ADD: "the payee", Action.REMOVE: "the removal", Action.AMOUNTS: "the change of amounts"}

_UNDONE = {
    Action.ADD: "removed from its policy since",
    Action.REMOVE: "added to its policy again since",
    Action.AMOUNTS: "raised again since",
}

_AWAITS_CONSENTS = "NOT LOWERED yet; it must be online to receive the latest consents"

_REMOVAL_WAITS = {
    OWNER_ONLY: "its owner must approve that there, since the payee is not in the list of `change.payees`",
    LOOSENS: "its owner must approve that there, and it then waits as a looser policy, since other rules use the list",
    AWAITS_POLICY: "it has no policy yet",
}

REASONS = {
    "no-list": (
        "its policy has no `change.payees`; a spare needs none, and on another node `assent policy upgrade` adds it, "
        "or its owner must add the payee there"
    ),
    "no-policy": "it has no policy for only this wallet",
    "no-channels": "only channels pay offers, and this policy has none; name the channel wallet with --wallet",
    "long-cooldown": "its cooldown would end after the proposal expires",
    "before-recovery": "it was restored or joined after the proposal; propose it again",
    NO_PROPOSER: "the proposer is suspended or no longer a member",
    "wrong-date": "it is dated in the future; check the proposer's clock, and propose it again",
    "crowded": "too many of the proposer's proposals wait for consents; propose it again later",
    "not-our-wallet": "it lacks that wallet, or does not count it as ours",
    "name-taken": "another payee has this name",
    "policy-full": (
        "its policy would exceed 200 KiB (about 2,300 named payees), or its list's YAML layout cannot be edited; "
        "its owner can move payees to a file (`file:payees.csv`), or put each item on its own `- ` line"
    ),
    "tightened": "its owner has tightened its policy since",
    "differs": "its tier is not the one that the proposal changes; its owner can run `assent policy amounts` there",
    "invalid": "its policy would be invalid with these amounts",
    "overtaken": "it does not follow another change of the same amounts; propose it again",
    "became-change": "that loosens its policy; it now waits there as a change of its owner",
    "cannot-edit": (
        "a descriptor, a tier itself or the rescue's list names the address; remove the whole descriptor, "
        "or its owner edits the policy with `assent policy set`"
    ),
}


def title(kind: Action, proposal_id: str) -> str:
    """Return how a sentence names a proposal with this hex id."""
    return f"{_TITLES[kind]} {proposal_id[:16]}"


def amounts_shown(dossier: Dossier, wallets: Iterable[Wallet] = ()) -> list[AmountChange]:
    """Return every difference of a proposal of amounts. Budgets are each node's part if the `wallets` are alike."""
    if dossier.kind is not Action.AMOUNTS:
        return []
    return amount_changes(dossier.parts, shape_of(dossier.wallet_id, wallets))


def shape_of(wallet_id: bytes, wallets: Iterable[Wallet]) -> WalletShape | None:
    """Return the threshold and size of the wallets that a proposal concerns, or None unless they agree."""
    charters = (wallet.charter for wallet in wallets if wallet_id in {NO_WALLET, wallet.wallet_id})
    shapes = {WalletShape(charter.t, len(charter.members)) for charter in charters}
    return shapes.pop() if len(shapes) == 1 else None


def amount_line(change: AmountChange) -> str:
    """Describe one changed amount."""
    return f"{change.label}: {'raised' if change.is_raised else 'lowered'} from {change.old} to {change.new}"


def missed_line(wallets: Iterable[str]) -> str:
    """Say which wallets a lowering of the default policy does not reach."""
    names = _listed(list(wallets))
    return f"NOT LOWERED in the separate policy of wallet {names}; run `assent policy amounts --wallet` for that too"


def addresses_shown(dossier: Dossier) -> list[str]:
    """Return every address in full. A descriptor has its range, and a wallet the name that this device knows."""
    span = f" (addresses 0 to {DESCRIPTOR_ADDRESSES - 1})"
    return [
        wallet_shown(wallet.id, dossier.wallet_names)
        if (wallet := NamedWallet.read(address))
        else address + span * is_descriptor(address)
        for address in dossier.addresses
    ]


def missing_at(dossier: Dossier, node: bytes, roster: Roster) -> list[str]:
    """Describe the consents that a node still needs, such as `ben or cara`."""
    report = dossier.reports.get(node)
    if report is None or report.state != PayeeState.PENDING:
        return []
    if report.why == NEEDS_PARTY:
        parties = (it for it in (*roster.people, *roster.nodes) if it.identity != node)
        names = [
            it.name if roster.person(it.identity) else f"the owner of {it.name}"
            for it in parties
            if dossier.counts_at(node, it.identity)
            and may_send(rule_in(report), roster, it.identity, yes=False)
        ]
        return [_listed(names, "or") or f"the owner of {roster.name_of(node)}"]
    missing = [
        _who(demand, dossier, node, roster)
        for demand in dossier.expected(node, roster).demands
        if demand.lacking
    ]
    needs_owner_now = report.needs_owner and report.why != ASKS_LATER
    return list(dict.fromkeys(missing + [f"the owner of {roster.name_of(node)}"] * needs_owner_now))


def _who(demand: Demand, dossier: Dossier, node: bytes, roster: Roster) -> str:
    if demand.of_nodes:
        names = [
            it.name for it in roster.nodes if it.role == demand.role and dossier.counts_at(node, it.identity)
        ]
        return f"the owner of {_listed(names, 'or') or 'a node of role ' + demand.role}"
    people = (it for it in roster.people if it.identity not in dossier.replies)
    names = [it.name for it in people if demand.role in it.roles and dossier.counts_at(node, it.identity)]
    if len(names) < demand.lacking:
        holders = (it.identity for it in roster.people if demand.role in it.roles)
        note = "" if all(dossier.counts_at(node, it) for it in holders) else " (too many are suspended)"
        return f"{demand.lacking} more of role {demand.role}{note}"
    if demand.lacking in {1, len(names)}:
        return _listed(names, "or" if demand.lacking == 1 else "and")
    return f"{demand.lacking} of {_listed(names)}"


def headline(dossier: Dossier, roster: Roster, wallet: str | None) -> str:
    """Say who proposes what. `wallet` is None for the default policies."""
    scope = "" if wallet is None else f" for wallet {wallet}"
    proposer = roster.name_of(dossier.proposer)
    if dossier.kind is Action.AMOUNTS:
        names = _listed([change.name for change in amounts_shown(dossier)])
        return f"{proposer} proposes other amounts{scope}: {names}"
    verb = "removes" if dossier.kind is Action.REMOVE else "proposes"
    return f"{proposer} {verb} a payee{scope}: {', '.join(addresses_shown(dossier))}"


def describe_payee(
    dossier: Dossier,
    roster: Roster,
    wallet: str | None,
    wall_ms: int,
    date: Callable[[int], str] = utc_date,
    wallets: Iterable[Wallet] = (),
) -> list[str]:
    """Describe a proposal: the payee or the amounts, who has replied, and what each node waits for."""
    name, proposer = dossier.name, roster.name_of(dossier.proposer)
    lines = [headline(dossier, roster, wallet), *map(amount_line, amounts_shown(dossier, wallets))]
    lines += [f"{proposer} calls it {name}; nobody has verified that"] if name else []
    return lines + describe_standing(dossier, roster, wall_ms, date)


def describe_standing(
    dossier: Dossier, roster: Roster, wall_ms: int, date: Callable[[int], str]
) -> list[str]:
    """Describe who has replied to a proposal, and what each node waits for."""
    lines = []
    if dossier.statement and (tiers := tiers_of(dossier)):
        lines.append(f"it can then be paid under the tier {_listed(tiers)}, like the other listed payees")
    for verb, yes in (("consented", True), ("refused", False)):
        names = sorted(_party(dossier, who, roster) for who in dossier.said(yes=yes))
        lines += [f"{verb}: {_listed(names)}"] if names else []
    lines += node_lines(dossier, roster, wall_ms, date)
    is_lower = dossier.kind is Action.AMOUNTS and not any(it.is_raised for it in amounts_shown(dossier))
    if is_lower and any(report.why in {"none", ON_CONSENT} for report in dossier.waiting().values()):
        lines.append(
            "a node's owner who approves it there need not wait, if it only tightens that node's policy"
        )
    if dossier.state(wall_ms) == PayeeState.PENDING and not dossier.is_stop and dossier.statement:
        lines.append(f"it expires on {date(dossier.expires_at_ms)} wherever it is not in force by then")
    return lines


def _party(dossier: Dossier, who: bytes, roster: Roster) -> str:
    """Name a party that has replied, with the nodes at which that does not count."""
    nodes = [it for it in dossier.nodes_in(PayeeState.PENDING) if not dossier.counts_at(it, who)]
    note = f" (suspended at {_listed(sorted(map(roster.name_of, nodes)))})" if nodes else ""
    return roster.name_of(who) + note


def tiers_of(dossier: Dossier) -> list[str]:
    """Return the tiers under which the nodes would pay a proposed payee."""
    return sorted({tier for report in dossier.waiting().values() for tier in report.tiers})


def stopped_before(dossier: Dossier, book: PayeeBook, date: Callable[[int], str]) -> list[str]:
    """Warn those who are asked for a permit of the latest removal or lowering that it would undo."""
    stops = (
        stop
        for stop in book.stops_on(dossier)
        if (stop.id in dossier.after or stop.statement is None)
        and stop.state(dossier.made_at_ms) not in {PayeeState.REMOVED, PayeeState.CANCELLED}
    )
    return [_stop_line(stop, book.board.roster(), date) for stop in list(stops)[-1:]]


def unnamed_lines(dossier: Dossier, book: PayeeBook, date: Callable[[int], str]) -> list[str]:
    """Describe the latest stops that nodes have missed in a permit."""
    ids = {key for report in dossier.reports.values() for key in report.unnamed}
    known = [stop for stop in book.stops_on(dossier) if stop.id in ids]
    lines = [_stop_line(stop, book.board.roster(), date) for stop in known[-3:]]
    if len(known) < len(ids):
        lines.append("a node has a removal or a lowering that this device has not received")
    return lines


def _stop_line(stop: Dossier, roster: Roster, date: Callable[[int], str]) -> str:
    who, when = roster.name_of(stop.proposer), date(stop.made_at_ms)
    if stop.kind is Action.REMOVE:
        return labelled("removed", f"{who} removed this payee on {when}")
    return f"{who} proposed to lower {_listed([change.name for change in amounts_shown(stop)])} on {when}"


def node_lines(dossier: Dossier, roster: Roster, wall_ms: int, date: Callable[[int], str]) -> Iterator[str]:
    """Yield a line for each group of nodes that stand alike. It has the latest of their dates."""
    groups: dict[str, list[bytes]] = {}
    for node in roster.nodes:
        groups.setdefault(_standing(dossier, node.identity, roster, wall_ms, lambda _: ""), []).append(
            node.identity
        )
    for nodes in groups.values():
        latest = max(nodes, key=lambda node: dossier.reports[node].due_ms if node in dossier.reports else 0)
        text = _standing(dossier, latest, roster, wall_ms, date)
        yield f"at {_listed([roster.name_of(node) for node in nodes])}: {text}"


def _standing(dossier: Dossier, node: bytes, roster: Roster, wall_ms: int, date: Callable[[int], str]) -> str:
    report = dossier.reports.get(node)
    if report is not None and report.state != PayeeState.PENDING:
        end = _end(dossier.kind, report, roster)
        return f"{end}; {missed_line(report.missed)}" if report.missed else end
    if dossier.statement is None and not dossier.is_stop:
        return "ended by the upgrade, if it still waited there"
    if dossier.kind is Action.REMOVE:
        return _removal_waiting(dossier, node, roster, date)
    if dossier.has_expired(wall_ms):
        return f"expired on {date(dossier.expires_at_ms)}"
    if report is None and dossier.state(wall_ms) == PayeeState.CANCELLED:
        return "not confirmed; it gets the cancellation once it is online or reads a bundle"
    if report is None and dossier.is_lowering:
        return "NOT CONFIRMED; it gets the lower amounts once it is online or reads a bundle"
    if report is None and dossier.kind is Action.AMOUNTS:
        return "not received yet; it changes there only if it has these tiers"
    if report is None:
        return "not received yet; its owner must run it online, or carry a bundle to it"
    if any(
        who == dossier.proposer or may_send(rule_in(report), roster, who, yes=False)
        for who in dossier.cancellers(node)
    ):
        return "it has not confirmed the cancellation yet, which must reach it online or in a bundle"
    return _waiting(dossier, node, roster, wall_ms, date)


def _removal_waiting(dossier: Dossier, node: bytes, roster: Roster, date: Callable[[int], str]) -> str:
    report = dossier.reports.get(node)
    if report is None:
        return "NOT CONFIRMED; it gets the removal once it is online or reads a bundle"
    if report.why == DAILY_LIMIT:
        why = (
            f"one party removes at most {MAX_REMOVED_A_DAY} payees a day; it follows on {date(report.due_ms)}, "
            "or as soon as a second one approves it"
        )
    elif report.why == NEEDS_PARTY:
        why = f"the proposer may not cancel changes there, so {missing_at(dossier, node, roster)[0]} must approve it"
    else:
        why = _REMOVAL_WAITS.get(report.why, "it waits")
    return f"NOT REMOVED yet; {why}"


def _waiting(dossier: Dossier, node: bytes, roster: Roster, wall_ms: int, date: Callable[[int], str]) -> str:
    report = dossier.reports[node]
    if report.why == LAST_APPROVAL:
        return "the cooldown is over, and its owner must now approve it there"
    if report.why == STARTS_WAIT:
        missing = ", and ".join(missing_at(dossier, node, roster))
        return f"{missing} must consent; its cooldown begins with its owner's consent"
    if report.why == ON_CONSENT:
        missing = ", and ".join(missing_at(dossier, node, roster))
        return f"{missing} must consent; then it takes effect at once" if missing else _AWAITS_CONSENTS
    if report.why == AT_ONCE:
        return "its owner must approve it there; it then takes effect at once, since it only tightens"
    if report.why in {CATCHING_UP, CUT_OFF}:
        alone = (
            f"; it reaches none, so keep it on until {date(report.due_ms)}" if report.why == CUT_OFF else ""
        )
        return (
            f"the cooldown is over, but it must learn from a coordinator whether anybody has cancelled{alone}"
        )
    when = f"on {date(report.due_ms)}" if report.due_ms else "after its cooldown"
    soon = "as soon as it has caught up with a coordinator" if report.why == ASKS_LATER else "at once"
    when = soon if 0 < report.due_ms <= wall_ms else when
    act = f"its owner can approve it there {when}" if report.why == ASKS_LATER else f"it takes effect {when}"
    act += ", but not before its owner's own policy change has ended" if report.why == OWN_CHANGE else ""
    act += ", but only after an earlier proposal for the same tier" if report.why == AFTER_EARLIER else ""
    act += ", but only once that wallet is finished there" if report.why == AWAITS_WALLET else ""
    act += "; its present amounts are not the ones shown" if report.why == OTHER_AMOUNTS else ""
    act += "; it must be online to receive the latest consents" if dossier.unheard(node) else ""
    missing = ", and ".join(missing_at(dossier, node, roster))
    return f"{missing} must consent; then {act}" if missing else act


def _end(kind: Action, report: PayeeReport, roster: Roster) -> str:
    if report.state == PayeeState.REMOVED:
        return _UNDONE[kind]
    if report.state == PayeeState.UPGRADED:
        return "ended by the upgrade; propose it again"
    if report.why == PARTLY:
        return "in force, but its tier lacks one of these amounts; its owner can add that with `assent policy set`"
    if report.state == PayeeState.IN_FORCE and kind is Action.REMOVE:
        return "its policy does not list it" if report.why == UNCHANGED else "removed"
    if report.state == PayeeState.IN_FORCE and report.why == UNCHANGED:
        return "it already has these amounts"
    if report.why == "no-tier":
        return "nothing changes, since its policy has no such tier"
    if report.why == DISALLOWED and report.by is not None:
        return f"cancelled, because {roster.name_of(report.by)} has removed the payee"
    text = report.state.replace("-", " ") if report.state in tuple(PayeeState) else "ended"
    if report.state == PayeeState.NOT_TAKEN and kind is Action.REMOVE:
        text = "NOT REMOVED"
    if report.why in REASONS:
        return f"{text}, because {REASONS[report.why]}"
    return text if report.by is None else f"{text} by {roster.name_of(report.by)}"


def _listed(names: list[str], word: str = "and") -> str:
    return f" {word} ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))
