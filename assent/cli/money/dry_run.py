"""`assent pay --dry-run`: the payment as it would be, and what each node would say of it."""

from __future__ import annotations

import os

from assent._client.payment import understood
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from assent._client.verdicts import decided
from assent.cli.output import Output
from cluster.devices.trial import Trial
from cluster.errors import AuthenticationError, PeerError
from cluster.messages.kinds import Decision, TrialSaid
from cluster.process.device_connection import ClientConnection, now
from policy.profile.spend_words import describe
from policy.profile.wording import sats
from taproot.choose import Draft

__all__ = ["show"]

_PATIENCE_S = 3.0
"""So long nodes that are said to be there may take to answer."""

_NOT_TOLD = "not told (it is away, of an older release, or does not say)"


def show(client: ClientSession, found: SyncedWallet, draft: Draft, leaf: str, output: Output) -> None:
    """Ask what nodes would say, and say it; nothing is kept of it anywhere."""
    subject, talk = understood(client, found, found.proven(draft), leaf), output.talk
    for row in describe(subject.spend):
        talk(f"  {row}")
    trial, trouble = Trial(subject), ""
    try:
        with client.line() as line:
            trial, step = line.client.try_out(subject, now(), os.urandom(32))
            line.send(step)
            line.wait(lambda: _is_over(line, trial), _PATIENCE_S)
    except (AuthenticationError, PeerError) as fault:
        trouble = str(fault)
    roster, shown = client.party.need_roster(), []
    for node in trial.nodes:
        said = trial.said.get(node)
        talk(f"  {roster.name_of(node)}: {_NOT_TOLD if said is None else _words(said)}")
        shown.append({"node": roster.name_of(node), **_facts(said)})
    facts = {
        "coins": [str(one.outpoint) for one in draft.coins],
        "fee_sats": draft.fee_sats,
        "change_sats": draft.change_sats,
        "vsize": draft.vsize,
        "verdicts": shown,
        "trouble": trouble,
    }
    asked = f"nobody could be asked: {trouble}" if trouble else "nothing was paid"
    coins = f"{len(draft.coins)} coin{'s' if len(draft.coins) > 1 else ''}"
    output.give(facts, f"{coins}, fee {sats(draft.fee_sats)}, change {sats(draft.change_sats)}; {asked}")


def _is_over(line: ClientConnection, trial: Trial) -> bool:
    """Every node has answered, or every one that the coordinator says is there."""
    known = line.client.cluster.nodes
    there = {node for node in trial.nodes if node not in known or known[node].reach == "online"}
    return trial.said.keys() >= (there if known else set(trial.nodes))


def _words(said: TrialSaid) -> str:
    codes = f" ({', '.join(said.codes)})" if said.codes else ""
    room = "" if said.decision is Decision.REFUSE else "; its budget has room for another like it"
    if not said.again and room:
        room = "; its budget has no room for another like it"
    return decided(said.decision, said.codes) + codes + room


def _facts(said: TrialSaid | None) -> dict[str, object]:
    if said is None:
        return {"decision": None, "codes": [], "room_for_another": None}
    decision = Decision(said.decision).name.lower()
    return {"decision": decision, "codes": list(said.codes), "room_for_another": said.again}
