"""Says how a policy departs from those in other nodes' notes, in what the nodes of one wallet should share."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from cluster.features.pairing.protocol.set_ups import COMPANY, SET_UPS, SPARE, TILL
from cluster.features.pairing.ready_policies import Ready, address_of, payee_names, rebuilt
from cluster.protocol.messages.changes.device_notes import DeviceNote, NotedPolicy
from cluster.protocol.roster.roster import Roster
from policy.profile.wording import sats

__all__ = ["Departure", "Rules", "choices_text", "departures", "listed", "rules_in_notes", "unconfirmed"]

_MOST_LISTED = 8
_COUPLE = frozenset(SET_UPS["couple"])


@dataclass(frozen=True, slots=True)
class Rules:
    """A node's policy. If `kind` names a ready policy the `choices` are proven, and otherwise only its claim."""

    node: str
    kind: str
    choices: NotedPolicy
    changed: tuple[str, ...] = ()

    @classmethod
    def of(cls, node: str, choices: NotedPolicy, ready: Ready | None) -> Rules:
        """Return the rules that `ready` proves, or without it those that `choices` claims."""
        return (
            cls(node, "", choices) if ready is None else cls(node, ready.kind, ready.choices, ready.changed)
        )


@dataclass(frozen=True, slots=True)
class Departure:
    """One difference, as the end of a sentence about the policy. `is_looser` if a thief could gain by it."""

    code: str
    text: str
    is_looser: bool = True


def rules_in_notes(
    notes: Iterable[DeviceNote], roster: Roster, ready_texts: Mapping[str, str], me: str = ""
) -> list[Rules]:
    """Return the default policy of each node whose note has one. `me` is the name of this node."""
    return [
        Rules.of(note.name, note.policy, rebuilt(note, roster, ready_texts, is_own=note.name == me))
        for note in notes
        if note.policy is not None
    ]


def departures(new: Rules, role: str, others: Iterable[Rules], network: str) -> list[Departure]:
    """Return how the policy of a node with this role departs from the others', once for all that agree."""
    holders: dict[Departure, list[str]] = {}
    for other in others:
        for departure in _from_one(new, role, other, network) if other.kind != TILL else ():
            holders.setdefault(departure, []).append(other.node)
    return [
        Departure(it.code, it.text.replace("{nodes}", " and ".join(dict.fromkeys(nodes))), it.is_looser)
        for it, nodes in holders.items()
    ]


def unconfirmed(new: Rules, others: Sequence[Rules]) -> list[Departure]:
    """Return a departure if a policy is a ready one, and only edited policies could say whether it is the right one."""
    if new.changed and all(other.kind != new.kind for other in others):
        return [Departure("unconfirmed", f"has amounts that no other node confirms ({_changed_text(new)})")]
    edited = [other.node for other in others if not other.kind]
    if not new.kind or not edited or any(other.kind not in {"", SPARE, TILL} for other in others):
        return []
    text = f"is `{new.kind}`, and may be LOOSER than the edited policy of {' and '.join(edited)}"
    return [Departure("unconfirmed", text)]


def choices_text(choices: NotedPolicy, network: str) -> str:
    """Return a policy's tiers, rescue address and number of known payees, on one line."""
    parts = [_tiers_text(choices)] if choices.signer and len(choices.amounts) == 2 else []
    parts.append(_rescue_text(choices, network))
    if count := len(payee_names(choices.payees, network)):
        parts.append(f"{count} known payee{'s' * (count > 1)}")
    return "; ".join(parts)


def listed(payees: Iterable[str]) -> str:
    """Return the first few payees, and the number of the others."""
    names = list(payees)
    more = len(names) - _MOST_LISTED
    return ", ".join(names[:_MOST_LISTED]) + (f" and {more} more" if more > 0 else "")


def _from_one(new: Rules, role: str, other: Rules, network: str) -> Iterator[Departure]:
    mine, theirs = new.choices, other.choices
    if new.kind == TILL:
        yield Departure("signs-nothing", "only receives, and signs NOTHING, not even a rescue", False)
        return
    if {new.kind, other.kind} <= _COUPLE:
        if set(mine.partners) != set(theirs.partners) or (role in mine.partners) != (new.kind == "couple"):
            own_partners, their_partners = (" and ".join(it.partners) for it in (mine, theirs))
            text = (
                f"is `{new.kind}` for the partners {own_partners}, and at {{nodes}} they are {their_partners}"
            )
            yield Departure("other-partners", text)
    elif theirs.signer not in {"", role, mine.signer}:
        yield Departure(
            "drops-signer",
            f"DROPS THE AIR-GAPPED SIGNER: at {{nodes}} the largest payments wait for {theirs.signer}, and here they "
            "do not",
        )
    elif theirs.signer and mine.signer and mine.amounts != theirs.amounts and len(theirs.amounts) == 2:
        is_higher = any(own > their for own, their in zip(mine.amounts, theirs.amounts, strict=False))
        text = f"has other amounts ({_tiers_text(mine)}) than at {{nodes}} ({_tiers_text(theirs)})"
        yield Departure("other-amounts", text, is_higher)
    elif new.kind and other.kind and not _share_a_set_up(new.kind, other.kind):
        yield Departure("other-set-up", f"is `{new.kind}`, but at {{nodes}} it is `{other.kind}`")
    if new.kind == other.kind and new.changed != other.changed:
        text = f"has other amounts ({_changed_text(new)}) than at {{nodes}} ({_changed_text(other)})"
        yield Departure("other-amounts", text, _has_higher(mine.figures, theirs.figures))
    if (new.kind, other.kind) == (SPARE, COMPANY):
        yield Departure(
            "no-treasurer", "asks NO TREASURER, unlike at {nodes}, and suits only an air-gapped signer"
        )
    if mine.rescue != theirs.rescue:
        text = f"has {_rescue_text(mine, network)}, but at {{nodes}} it is {_rescue_text(theirs, network)}"
        yield Departure("other-rescue", text, bool(mine.rescue))
    if mine.payees is not None and theirs.payees is not None:
        own, their = (dict.fromkeys(payee_names(it.payees, network)) for it in (mine, theirs))
        if more := [payee for payee in own if payee not in their]:
            yield Departure("more-payees", f"has payees that are not listed at {{nodes}}: {listed(more)}")
        if fewer := [payee for payee in their if payee not in own]:
            yield Departure(
                "fewer-payees", f"lacks payees that are listed at {{nodes}}: {listed(fewer)}", False
            )


def _has_higher(own: Sequence[int], others: Sequence[int]) -> bool:
    """Return True unless each figure is at most the other's. 0 is no limit."""
    if len(own) != len(others):
        return True
    return any(other and not 0 < figure <= other for figure, other in zip(own, others, strict=True))


def _changed_text(rules: Rules) -> str:
    return "; ".join(rules.changed) or "those of the set-up"


def _share_a_set_up(kind: str, other: str) -> bool:
    is_air_gapped = SPARE in {kind, other} and _COUPLE.isdisjoint({kind, other})
    return is_air_gapped or any({kind, other} <= set(pair) for pair in SET_UPS.values())


def _tiers_text(choices: NotedPolicy) -> str:
    return f"tiers up to {' and '.join(map(sats, choices.amounts))}, then {choices.signer}"


def _rescue_text(choices: NotedPolicy, network: str) -> str:
    addresses = " or ".join(address_of(script, network) for script in choices.rescue)
    return f"rescue to {addresses}" if addresses else "NO rescue address"
