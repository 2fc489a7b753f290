"""`assent pending`, `approve`, `refuse` and `clock`: what a node asks its owner, and what the owner says."""

from __future__ import annotations

import time

import click
from msgspec.structs import replace

from assent.cli.asking import ask, hex_prefix, proven
from assent.cli.call import Call, common, passphrase_options, person_rescue
from assent.cli.output import foreign, words_table
from assent.cli.prompts import confirmed_by_user
from cluster.admin.pending import (
    AnswerTaken,
    CopyAwaited,
    Matter,
    RequestShown,
    WalletProposed,
)
from cluster.admin.replies import NodeStatus
from cluster.errors import AuthenticationError, Refused, StateError, UsageError, Waiting, one_line
from cluster.messages.states import Stage
from cluster.peers.heads import UNPROVEN
from cluster.process.config import read_config
from cluster.process.lending import kept_token
from cluster.roster.roster import match_words
from cluster.storage.datadir import DataDir
from policy.judging.tags import ASK_NUMBER

__all__ = ["approve", "clock", "pending", "refuse"]

Found = dict[str, object]

_HELPS = {
    ASK_NUMBER: "say it again with --number and the number that the asking device shows",
    UNPROVEN: "it goes on by itself once enough peers have answered; `assent status` says which, and what else helps",
}
"""What an owner can do, where their yes alone is not enough."""


@click.command()
@common
def pending(call: Call) -> None:
    """Show what waits for this node's owner, with the words of each proposed wallet."""
    datadir = call.locate()
    waiting = [
        _with_words(about) for about in ask(datadir, {"do": "pending"}, dict[str, list[Matter]])["pending"]
    ]
    call.output.give(
        {"pending": waiting},
        "\n\n".join(_shown(about) for about in waiting) or "nothing waits for you",
    )


@click.command()
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="It was compared already: do not ask (for scripts).")
@click.option(
    "--number", default="", help="The number that the asking device shows, where the policy wants it."
)
@person_rescue
@click.argument("subject", metavar="ID")
def approve(call: Call, *, subject: str, yes: bool, number: str, gatherer: str) -> None:
    """Say yes to the request or proposed wallet ID (at least 8 hex digits of it)."""
    datadir = call.locate()
    if read_config(datadir).role == "person":
        _as_person(call, subject, gatherer, yes=True, sure=yes)
        return
    _no_gatherer(gatherer)
    about = _with_words(_find(datadir, subject))
    call.output.talk(_shown(about))
    if not yes and call.passphrase.asks:
        question = (
            "Compared with every other owner, and all the same? Type yes"
            if isinstance(about, WalletProposed)
            else "Type yes"
        )
        if not confirmed_by_user(question):
            raise Refused("not approved; nothing was changed")
    if isinstance(about, RequestShown) and about.number and not number and call.passphrase.asks:
        number = click.prompt("The number that the asking device shows", err=True).strip()
    answer = {"do": "answer", "id": about.id, "yes": True, "number": number}
    reply = _unlocked(call, datadir, about, answer) or proven(call, datadir, answer, AnswerTaken)
    _answered(call, reply, "approved")


def _unlocked(call: Call, datadir: DataDir, about: Matter, answer: Found) -> AnswerTaken | None:
    """What the node says to a yes from an unlocked terminal; None where it wants the passphrase."""
    token = (
        kept_token(datadir)
        if isinstance(about, RequestShown) and about.unlocked and call.passphrase.asks
        else ""
    )
    try:
        return ask(datadir, {**answer, "token": token}, AnswerTaken) if token else None
    except AuthenticationError:
        return None


@click.command()
@common
@passphrase_options
@person_rescue
@click.argument("subject", metavar="ID")
def refuse(call: Call, *, subject: str, gatherer: str) -> None:
    """Say no to the request or proposed wallet ID (at least 8 hex digits of it); a person's no is signed."""
    datadir = call.locate()
    if read_config(datadir).role == "person":
        _as_person(call, subject, gatherer, yes=False, sure=True)
        return
    _no_gatherer(gatherer)
    about = _find(datadir, subject)
    reply = ask(datadir, {"do": "answer", "id": about.id, "yes": False}, AnswerTaken)
    _answered(call, reply, "refused")


def _as_person(call: Call, subject: str, gatherer: str, *, yes: bool, sure: bool) -> None:
    """A person of the roster who is not a node's owner signs what they say."""
    from assent.cli.people import answer

    answer(call, subject, gatherer, yes=yes, sure=sure)


def _no_gatherer(gatherer: str) -> None:
    if gatherer:
        raise UsageError("--rescue: a node is told who gathers by `assent node run --rescue`")


@click.group()
def clock() -> None:
    """Confirm the clock that budgets go by, after a restart or a jump."""


@clock.command("confirm")
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask (for scripts).")
def clock_confirm(call: Call, *, yes: bool) -> None:
    """Tell the node that its wall clock is right, so that budgets may go by it again."""
    datadir = call.locate()
    shown = time.strftime("%Y-%m-%d %H:%M:%S %Z")
    call.output.talk(f"the clock of this machine says {shown}")
    others = ask(datadir, {"do": "status"}, NodeStatus).clocks_say
    if others:
        call.output.talk(f"but {others}")
    if not yes and call.passphrase.asks and not click.confirm("Is that right?", err=True):
        raise Refused("not confirmed; nothing was changed")
    reply = proven(call, datadir, {"do": "confirm-clock"}, dict[str, int])
    call.output.give(reply, f"confirmed: {shown}")


# What the node said.


def _find(datadir: DataDir, prefix: str) -> Matter:
    """The one thing whose id starts so; UsageError for none, or more than one."""
    wanted = hex_prefix(prefix, "assent pending")
    found = ask(datadir, {"do": "find", "prefix": wanted}, dict[str, list[Matter]])["found"]
    if not found:
        raise UsageError(f"nothing of id {wanted} is known to this node; `assent pending` shows what waits")
    if len(found) > 1:
        raise UsageError(f"several ids start with {wanted}: give more of it")
    return found[0]


def _with_words(about: Matter) -> Matter:
    """Add the twelve words of a proposed wallet, computed here from the exact bytes of its charter."""
    if isinstance(about, WalletProposed):
        return replace(about, words=list(match_words("charter", bytes.fromhex(about.charter))))
    return replace(about, charter=None) if isinstance(about, CopyAwaited) else about


def _shown(about: Matter) -> str:
    rows = [f"{about.kind} {about.id}", *(f"  {one_line(line)}" for line in about.lines)]
    if isinstance(about, RequestShown):
        rows.insert(1, f"  wallet {about.wallet}, from client {about.client}, state {about.state}")
        rows += [f"  note {foreign(about.note)}"] if about.note else []
        rows += [f"  match words: {about.match_words}"] if about.match_words else []
        rows += [f"  why: {one_line(reason)}" for reason in about.reasons]
    if isinstance(about, WalletProposed) and about.words:
        rows.append(words_table(about.words))
    return "\n".join(rows)


def _answered(call: Call, reply: AnswerTaken, said: str) -> None:
    about = reply.about
    now = about.decision if isinstance(about, RequestShown) else about.state
    call.output.give({"id": about.id, "answer": said, "state": about.state, "now": now}, f"{said} {about.id}")
    if reply.answered and about.state in {Stage.FAILED, Stage.DECLINED}:
        raise StateError("too late: this proposal has ended; it must be made again")
    if reply.answered and isinstance(about, RequestShown) and about.decision != "approve":
        raise _not_yet(about.decision, about.codes)


def _not_yet(state: str, codes: list[str]) -> Refused | Waiting:
    """A yes that is not enough: what else the policy says, and what the owner can do about it."""
    helps = "".join(f"; {_HELPS[code]}" for code in codes if code in _HELPS)
    text = f"your yes is kept, but this node's policy still says {state} ({', '.join(codes)}){helps}"
    return Refused(text) if state == "refuse" else Waiting(text)
