"""Describes a proposed payee from its signed statements. The words are the same on every device."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from cluster.protocol.inputs.proposed_payees import DESCRIPTOR_ADDRESSES, is_descriptor
from cluster.protocol.messages.payees import Demand, PayeeReport, PayeeState
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.payee_book import Dossier
from cluster.protocol.requests.payee_proposals import rule_in
from cluster.protocol.requests.report_codes import CATCHING_UP
from cluster.protocol.roster.roster import Roster
from policy.profile.wording import utc_date

OWN_CHANGE = "own-change"
"""The code of a receipt if the proposal waits for the end of the owner's own policy change."""

CUT_OFF = "cut-off"
"""The code of a receipt if the cooldown runs once more, because the node reaches no coordinator."""

ASKS_LATER, LAST_APPROVAL = "asks-later", "last-approval"
"""The codes of a phone or air-gapped signer that will ask its owner after the cooldown, and that does so now."""

REASONS = {
    "no-list": "its policy has no `change.payees`, so its owner must add the payee there",
    "no-policy": "it has no policy for only this wallet",
    "no-channels": "only channels pay offers, and this policy has none; name the channel wallet with --wallet",
    "long-cooldown": "its cooldown would end after the proposal expires",
    "before-recovery": "it was restored or joined after the proposal; propose the payee again",
    "proposer": "the proposer is suspended or no longer a member",
    "crowded": "too many of the proposer's proposals wait for consents; propose the payee again later",
    "name-taken": "another payee has this name",
    "policy-full": (
        "its policy would exceed 200 KiB (about 2,300 named payees), or its list cannot be edited; "
        "its owner can move payees to a file of addresses, and list that as `file:payees.csv`"
    ),
    "tightened": "its owner has tightened its policy since",
}


def addresses_shown(dossier: Dossier) -> list[str]:
    """Return every address in full. A descriptor has its range."""
    span = f" (addresses 0 to {DESCRIPTOR_ADDRESSES - 1})"
    return [address + span * is_descriptor(address) for address in dossier.proposal.addresses]


def missing_at(dossier: Dossier, node: bytes, roster: Roster) -> list[str]:
    """Describe the consents that a node still needs, such as `ben or cara`."""
    report = dossier.reports.get(node)
    if report is None or report.state != PayeeState.PENDING:
        return []
    missing = [
        _who(demand, dossier, roster) for demand in dossier.expected(report, roster).demands if demand.lacking
    ]
    needs_owner_now = report.needs_owner and report.why != ASKS_LATER
    return list(dict.fromkeys(missing + [f"the owner of {roster.name_of(node)}"] * needs_owner_now))


def _who(demand: Demand, dossier: Dossier, roster: Roster) -> str:
    if demand.of_nodes:
        names = [node.name for node in roster.nodes if node.role == demand.role]
        return f"the owner of {_listed(names, 'or') or 'a node of role ' + demand.role}"
    names = [
        it.name for it in roster.people if demand.role in it.roles and it.identity not in dossier.replies
    ]
    if len(names) < demand.lacking:
        return f"{demand.lacking} more of role {demand.role}"
    if demand.lacking in {1, len(names)}:
        return _listed(names, "or" if demand.lacking == 1 else "and")
    return f"{demand.lacking} of {_listed(names)}"


def headline(dossier: Dossier, roster: Roster, wallet: str | None) -> str:
    """Say who proposes what. `wallet` is None for the default policies."""
    scope = "" if wallet is None else f" for wallet {wallet}"
    return (
        f"{roster.name_of(dossier.proposer)} proposes a payee{scope}: {', '.join(addresses_shown(dossier))}"
    )


def describe_payee(
    dossier: Dossier, roster: Roster, wallet: str | None, wall_ms: int, date: Callable[[int], str] = utc_date
) -> list[str]:
    """Describe a proposal: the payee, who has replied, and what each node waits for."""
    name, proposer = dossier.proposal.name, roster.name_of(dossier.proposer)
    lines = [headline(dossier, roster, wallet)]
    lines += [f"{proposer} calls it {name}; nobody has verified that"] if name else []
    if tiers := sorted({tier for report in dossier.receipts() for tier in report.tiers}):
        lines.append(f"it can then be paid under the tier {_listed(tiers)}, like the other listed payees")
    for verb, yes in (("consented", True), ("refused", False)):
        lines += (
            [f"{verb}: {_listed(sorted(map(roster.name_of, who)))}"] if (who := dossier.said(yes=yes)) else []
        )
    lines += _node_lines(dossier, roster, wall_ms, date)
    if dossier.state(wall_ms) == PayeeState.PENDING:
        lines.append(
            f"it expires on {date(dossier.proposal.expires_at_ms)} wherever it is not in force by then"
        )
    return lines


def _node_lines(dossier: Dossier, roster: Roster, wall_ms: int, date: Callable[[int], str]) -> Iterator[str]:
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
        return _end(report, roster)
    if dossier.proposal.expires_at_ms <= wall_ms:
        return f"expired on {date(dossier.proposal.expires_at_ms)}"
    if report is None and dossier.state(wall_ms) == PayeeState.CANCELLED:
        return "not received"
    if report is None:
        return (
            "not received yet; its owner must run it online, or carry a bundle to it if it has 0.14 or later"
        )
    if any(
        who == dossier.proposer or may_send(rule_in(report), roster, who, yes=False)
        for who in dossier.said(yes=False)
    ):
        return "it has not confirmed the cancellation yet, which must reach it online or in a bundle"
    return _waiting(dossier, node, roster, wall_ms, date)


def _waiting(dossier: Dossier, node: bytes, roster: Roster, wall_ms: int, date: Callable[[int], str]) -> str:
    report = dossier.reports[node]
    if report.why == LAST_APPROVAL:
        return "the cooldown is over, and its owner must now approve it there"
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
    act += "; it must be online to receive the latest consents" if dossier.unheard(report) else ""
    missing = ", and ".join(missing_at(dossier, node, roster))
    return f"{missing} must consent; then {act}" if missing else act


def _end(report: PayeeReport, roster: Roster) -> str:
    if report.state == PayeeState.REMOVED:
        return "removed from its policy since"
    text = report.state.replace("-", " ") if report.state in tuple(PayeeState) else "ended"
    if report.why in REASONS:
        return f"{text}, because {REASONS[report.why]}"
    return text if report.by is None else f"{text} by {roster.name_of(report.by)}"


def _listed(names: list[str], word: str = "and") -> str:
    return f" {word} ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))
