"""Builds the view of each wallet's resharing from a roster store, so that every kind of device shows the same."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.control.resharing_replies import DeclineShown, LieShown, ResharingShown, ResharingStage
from cluster.admin.members import resharing_advice as advice
from cluster.protocol.members.attempt import Attempt
from cluster.protocol.members.dealing_statements import Declined
from cluster.protocol.members.holders import holder_names, holders_between
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

if TYPE_CHECKING:
    from cluster.signer.node.members.dealing import Duty
    from cluster.signer.node.members.share_book import ShareBook

__all__ = ["OwnPart", "resharings_shown"]


@dataclass(frozen=True, slots=True)
class OwnPart:
    """What only a running node knows of its part in resharing."""

    duties: tuple[Duty, ...] = ()
    book: ShareBook | None = None
    suspended: Collection[bytes] = ()


def resharings_shown(
    roster_store: RosterStore, own: OwnPart, refused: Collection[bytes]
) -> tuple[ResharingShown, ...]:
    """Return each key's last dealing that counts, and then the unfinished ones.

    `refused` has the identity keys of the peers that run another release.
    """
    chains = (chain for chain in roster_store.history.shares.values() if chain.current.parent is not None)
    attempts = roster_store.dealings.attempts.values()
    return (
        *(_counting(chain, roster_store, own, refused) for chain in chains),
        *(_unfinished(attempt, roster_store, own, refused) for attempt in attempts),
    )


def _named(names: Mapping[bytes, str], keys: Iterable[bytes]) -> tuple[str, ...]:
    wanted = set(keys)
    return tuple(name for key, name in names.items() if key in wanted)


def _counting(
    chain: ShareChain, roster_store: RosterStore, own: OwnPart, refused: Collection[bytes]
) -> ResharingShown:
    epoch, parent = chain.current, chain.current.parent
    assert parent is not None  # the caller has checked
    awaited = chain.awaited(epoch)
    waiting = _named(holder_names(*reversed([earlier.target for earlier in epoch.line()])), awaited)
    is_done, hold = epoch is chain.final, ""
    if roster_store.me in awaited and own.book is not None and not own.book.may_acknowledge(chain):
        hold = "forgot" if own.book.has_forgotten else "outnumbered"
    wallet, me = chain.origin.name, roster_store.roster.name_of(roster_store.me)
    is_passing = _awaits_handover(roster_store, chain.origin.wallet_id)
    if is_passing and hold == "forgot":
        own_steps = [advice.for_dead_end(wallet, f"{me} was restored, so the change cannot finish")]
    else:
        own_steps = list(advice.for_hold(hold, wallet, me))
    steps = (
        *([advice.for_handover(wallet)] if is_passing and is_done else ()),
        *own_steps,
        *advice.for_other_release(map(roster_store.roster.name_of, refused)),
        *(
            advice.when_done(wallet, epoch.target)
            if is_done
            else advice.for_acknowledgements(waiting, wallet if is_passing else "")
        ),
    )
    return ResharingShown(
        holders_between(parent.target, epoch.target),
        "done" if is_done else "counts",
        "done: every node has acknowledged the new shares"
        if is_done
        else f"the new shares count, but are not final: no acknowledgement from {', '.join(waiting)}",
        tuple(sorted(key.hex() for key in epoch.target.changes - parent.target.changes)),
        epoch.holders.number,
        unacknowledged=waiting,
        hold=hold,
        next_steps=steps,
        was_stolen=bool(epoch.target.gone(Exit.STOLEN)),
    )


def _unfinished(
    attempt: Attempt, roster_store: RosterStore, own: OwnPart, refused: Collection[bytes]
) -> ResharingShown:
    old, new = attempt.parent.target, attempt.target
    names, dealt = holder_names(old, new), attempt.dealt()
    is_informed = roster_store.hears(roster_store.me) or roster_store.history.is_coordinator(roster_store.me)
    stage: ResharingStage = "receiving" if len(dealt) >= old.t else "dealing"
    stage = stage if attempt.is_linked else "approving"
    not_dealt = set(attempt.dealers) - dealt.keys() if is_informed and len(dealt) < old.t else set()
    not_certified = set(new.holders) - attempt.certificates().keys() if is_informed else set()
    holds = (duty.hold for duty in own.duties if duty.attempt is attempt and duty.hold)
    lies = attempt.lies()
    honest = set(attempt.dealers).difference(lie.liar for lie in lies)
    shown = ResharingShown(
        holders_between(old, new),
        stage,
        "",
        tuple(sorted(key.hex() for key in attempt.changes)),
        sum(1 for _ in attempt.parent.line()) + 1,
        failed=attempt.has_failed or len(honest) < old.t or any(lie.liar in new.holders for lie in lies),
        dealt=_named(names, dealt),
        not_dealt=_named(names, not_dealt),
        not_certified=_named(names, not_certified),
        hold=str(next(holds, "")),
        declined=tuple(DeclineShown(names[key], body.reason) for key, _, body in attempt.of_kind(Declined)),
        liars=tuple(LieShown(names[lie.liar], lie.what) for lie in lies),
    )
    steps = tuple(dict.fromkeys(_next_steps(shown, attempt, roster_store, own, refused)))
    me, wallet = roster_store.roster.name_of(roster_store.me), shown.holders.wallet
    of_holds = {step for hold in ("locked", "forgot") for step in advice.for_hold(hold, wallet, me)}
    own_steps = tuple(step for step in steps if step in of_holds)
    return replace(shown, summary=_summary(shown), next_steps=steps, own_steps=own_steps)


def _summary(shown: ResharingShown) -> str:
    if shown.failed:
        state = "STUCK: this change cannot lead to new shares"
    elif shown.stage == "approving":
        state = "waits for the owners' approvals and the delay"
    elif shown.stage == "receiving":
        state = (
            f"dealt; waits for {', '.join(shown.not_certified) or 'the holders'} to receive the new shares"
        )
    elif shown.not_dealt:
        state = f"waits for {shown.holders.t_before - len(shown.dealt)} more of {', '.join(shown.not_dealt)} to deal"
    else:
        state = "the nodes are dealing new shares (`assent member list` on a node shows how far)"
    return f"{state}; the old shares sign meanwhile"


def _next_steps(
    shown: ResharingShown,
    attempt: Attempt,
    roster_store: RosterStore,
    own: OwnPart,
    refused: Collection[bytes],
) -> Iterator[str]:
    wallet, names = shown.holders.wallet, holder_names(attempt.parent.target, attempt.target)
    if len(attempt.dealers) < shown.holders.t_before:
        yield advice.too_few_dealers(wallet, len(attempt.dealers), shown.holders.t_before)
        return
    yield from (advice.for_liar(lie.node, lie.what) for lie in shown.liars)
    declined = {key: str(body.reason) for key, _, body in attempt.of_kind(Declined)}
    if own.book is not None and own.book.has_forgotten and roster_store.me in attempt.target.holders:
        declined[roster_store.me] = "forgot"
    restored = [key for key, reason in declined.items() if reason == "forgot"]
    if restored and (why := _renewal_obstacle(roster_store, attempt, restored)):
        who = " and ".join(_named(names, restored))
        yield advice.for_dead_end(
            wallet, f"{who} lost records, and a new seed phrase cannot help, because {why}"
        )
        return
    for key, reason in declined.items():
        yield from advice.for_hold(reason, wallet, names[key])
    yield from advice.for_other_release(map(roster_store.roster.name_of, refused))
    barred = {*own.suspended, *roster_store.history.removed}
    yield from map(advice.for_distrusted, _named(names, barred.intersection(attempt.target.holders)))
    if shown.failed or not attempt.is_linked:
        return
    yield from advice.for_hold(shown.hold, wallet, roster_store.roster.name_of(roster_store.me))
    if shown.not_dealt:
        yield advice.for_dealers(shown.not_dealt, wallet)
    elif shown.stage == "receiving":
        yield from _for_receivers(shown, attempt, roster_store)


def _for_receivers(shown: ResharingShown, attempt: Attempt, roster_store: RosterStore) -> Iterator[str]:
    history, names = roster_store.history, holder_names(attempt.parent.target, attempt.target)
    if not attempt.chosen([key for key in history.current.members if history.is_coordinator(key)]):
        yield advice.NO_CHOICE
        return
    silent = [name for name in shown.not_certified if all(name != d.node for d in shown.declined)]
    newcomers = [name for name in silent if name in _named(names, attempt.newcomers)]
    if silent:
        yield advice.for_receivers(silent, shown.holders.wallet)
    elif not shown.not_certified:  # all have signed, but not one transcript
        yield from advice.for_hold("outnumbered", shown.holders.wallet, "the nodes")
    yield from advice.for_absent(newcomers, shown.holders)


def _renewal_obstacle(roster_store: RosterStore, attempt: Attempt, restored: Collection[bytes]) -> str:
    """Return why a channel wallet could not take this change even after new seed phrases for `restored`, or ""."""
    target = attempt.target
    first = roster_store.charters.get(target.origin.wallet_id)
    # Until it is linked, the change can be withdrawn, and the new seed phrases can come first.
    if first is None or not is_channel_wallet(first) or not attempt.is_linked:
        return ""
    from cluster.protocol.members.channel_changes import holders_obstacle

    nodes = roster_store.history.current.nodes
    return holders_obstacle(roster_store, first, nodes, target.holders, target.t, restored)


def _awaits_handover(roster_store: RosterStore, wallet_id: bytes) -> bool:
    first = roster_store.charters.get(wallet_id)
    if first is None or not is_channel_wallet(first):
        return False
    from cluster.protocol.members.channel_changes import is_handed_over

    return not is_handed_over(roster_store, first)
