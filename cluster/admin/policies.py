"""What the owner's commands are told of policies: what is in force, what waits to be, and what others announced."""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Mapping

from msgspec import ValidationError, convert
from msgspec.structs import replace

from cluster.admin.facts import text_of
from cluster.admin.pending import (
    ChangeOver,
    ChangeShown,
    Difference,
)
from cluster.admin.replies import ChangeTexts, PolicyShown
from cluster.errors import StateError, UsageError
from cluster.judge.profiles import Texts, Weighing, texts_of
from cluster.messages.kinds import NO_ID
from cluster.messages.states import ChangeState
from cluster.node.node import Node
from cluster.node.own_changes import Pending
from cluster.node.peer_changes import Heard
from cluster.records.journal import PolicyRecord
from cluster.records.log import NO_WALLET
from cluster.requests.policy_changes import Terms
from cluster.roster.roster import Roster
from policy.comparing.diff import Diff
from policy.profile.payee_lists import PayeeLists, payees_digest, unpacked
from policy.profile.wording import duration, remaining

__all__ = [
    "change_facts",
    "change_texts",
    "changes_shown",
    "diff_facts",
    "find_changes",
    "kept_facts",
    "lists_in",
    "lists_as_facts",
    "lists_in_force",
    "own_change",
    "policy_shown",
    "texts_in",
    "wallet_named",
    "weighed",
]

Facts = dict[str, object]


def kept_facts(kept: PolicyRecord, wallet: str | None) -> PolicyShown:
    """A profile in force, as its record has it."""
    digest, previous = kept.digest.hex(), None if kept.previous == NO_ID else kept.previous.hex()
    return PolicyShown(wallet, kept.version, digest, kept.policy_ms, previous, kept.text, kept.base or None)


def policy_shown(node: Node) -> list[PolicyShown]:
    """The profiles in force, the one for all wallets first."""
    kept = node.policies.profiles.kept
    return [
        kept_facts(kept[place], _wallet(node, place)) for place in sorted(kept, key=lambda i: i != NO_WALLET)
    ]


def texts_in(request: Mapping[str, object]) -> Texts:
    """The profile in a command's request, with the lists in files that came with it; UsageError for bad ones."""
    return Texts(text_of(request, "text"), text_of(request, "base"), lists_in(request))


def lists_in(facts: Mapping[str, object]) -> PayeeLists:
    """Lists of payees as `lists_as_facts` says them; UsageError for anything else."""
    lists = list[tuple[bytes, bytes]]()
    try:
        for digest, text in convert(facts.get("payees", {}), dict[str, str]).items():
            data = b64decode(text, validate=True)
            if payees_digest(data).hex() != digest or not unpacked(data):
                raise ValueError
            lists.append((bytes.fromhex(digest), data))
    except (ValidationError, ValueError):
        raise UsageError("payees must be lists by their digests") from None
    return tuple(lists)


def lists_as_facts(lists: PayeeLists) -> Facts:
    """Lists of payees, each by its digest, as commands and nodes tell them to each other."""
    return {"payees": {digest.hex(): b64encode(data).decode() for digest, data in lists}}


def lists_in_force(node: Node) -> PayeeLists:
    """Every list in a file that a profile in force names."""
    return tuple(one for kept in node.policies.profiles.kept.values() for one in texts_of(kept).payees)


def wallet_named(node: Node, name: str) -> bytes:
    """The id of the wallet of this name; 32 zero bytes where no name is given."""
    if not name:
        return NO_WALLET
    found = [w for w, wallet in node.keygen.wallets.items() if wallet.charter.name == name]
    if not found:
        raise StateError(f"no wallet {name} exists here")
    return found[0]


def weighed(node: Node, texts: Texts, wallet_id: bytes) -> Weighing:
    """What a profile would change; StateError when it does not load here."""
    try:
        return node.policies.profiles.weigh(texts, wallet_id)
    except ValueError as error:
        raise StateError(str(error)) from None


def diff_facts(diff: Diff, *, first: bool = False) -> tuple[str, list[Difference]]:
    """Which way a difference goes, and its lines; to begin with there is nothing to compare with."""
    return ("first", []) if first else (diff.direction.value, Difference.all_of(diff))


def changes_shown(node: Node, now_ms: int) -> list[ChangeShown]:
    """Every change that is pending here, then what the other nodes announced; `now_ms` is on the policy clock."""
    own = [own_change(node, one, now_ms) for one in node.policies.own.pending.values()]
    return [*own, *(_heard_change(node, one) for one in node.policies.heard.heard.values())]


def find_changes(node: Node, prefix: str, now_ms: int) -> list[ChangeShown | ChangeOver]:
    """The changes whose id starts so, ended ones too."""
    ended = [
        ChangeOver(change_id.hex(), "", how.code, [], own=True)
        for change_id, how in node.policies.own.ended.items()
    ]
    found: list[ChangeShown | ChangeOver] = [*changes_shown(node, now_ms), *ended]
    return [one for one in found if one.id.startswith(prefix)]


def change_texts(node: Node, change_id: bytes) -> ChangeTexts:
    """Both texts of a change, with what they extend; StateError when no such change waits, here or elsewhere."""
    heard = node.policies.heard.heard.get(change_id)
    if heard is not None:
        change = heard.change
        return ChangeTexts(change.text, change.base, change.old_text, change.old_base, change.digest.hex())
    pending = node.policies.own.find(change_id)
    if pending is None:
        raise StateError("no such change waits")
    kept = node.policies.profiles.in_force(pending.terms.wallet_id)
    old = ("", "") if kept is None else (kept.text, kept.base)
    return ChangeTexts(pending.texts.text, pending.texts.base, *old, pending.terms.digest.hex())


def own_change(node: Node, pending: Pending, now_ms: int) -> ChangeShown:
    """A change that is pending here."""
    terms, handler = pending.terms, node.policies.own
    standing = handler.standing(pending, now_ms)
    missing = [*standing.missing]
    if standing.wait_ms:
        missing.append(
            f"{remaining(standing.wait_ms)} of the cooldown of {duration(standing.rule.cooldown_ms)}"
        )
    if standing.in_doubt:
        missing.append("a clock that is sure: `assent clock confirm`")
    try:
        diff = handler.diff(pending)
        lines = [f"{one.direction.value}: {one.text}" for one in diff.changes]
    except ValueError as error:  # another version of this program wrote it
        diff, lines = None, [f"its text no longer loads here: {error}"]
    return replace(
        change_facts(
            terms, diff, node.roster, wallet=_wallet(node, terms.wallet_id), state=ChangeState.PENDING
        ),
        own=True,
        lines=lines,
        missing_consents=list(standing.missing),
        consents=sorted(node.roster.name_of(who) for who in pending.agreed),
        missing=missing,
        wait_ms=standing.wait_ms,
        can=["cancel"],
    )


def _heard_change(node: Node, heard: Heard) -> ChangeShown:
    terms, handler = heard.terms, node.policies.heard
    try:
        diff = handler.reading(heard).diff
    except ValueError:
        diff = None
    return replace(
        change_facts(terms, diff, node.roster, wallet=_wallet(node, terms.wallet_id), state=heard.state),
        lines=list(handler.lines(heard)),
        announced_until_ms=heard.until_ms,
        can=handler.rights(heard),
    )


def change_facts(
    terms: Terms, diff: Diff | None, roster: Roster, *, wallet: str | None, state: str
) -> ChangeShown:
    """What nodes and people alike show of a change; there is no `diff` where its text cannot be read."""
    direction, changes = ("unreadable", []) if diff is None else diff_facts(diff)
    return ChangeShown(
        id=terms.id.hex(),
        wallet=wallet,
        state=state,
        version=terms.version,
        digest=terms.digest.hex(),
        base_digest=terms.base_digest.hex(),
        node=roster.name_of(terms.node),
        own=False,
        direction=direction,
        changes=changes,
        lines=[],
    )


def _wallet(node: Node, wallet_id: bytes) -> str | None:
    """A wallet's name; None for the profile that holds for all, the start of the id for one unknown here."""
    if wallet_id == NO_WALLET:
        return None
    wallet = node.keygen.wallets.get(wallet_id)
    return wallet.charter.name if wallet is not None else wallet_id.hex()[:16]
