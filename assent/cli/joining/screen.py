"""What an owner is shown before they agree to a wallet, and what they type.

Only this program writes here. A name was checked when it was decoded, and of a policy that this program did not make
each line is marked, so that nobody else can put the words on the screen that another one expects.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence

import click

from assent.cli.call import Call
from cluster.errors import one_line
from cluster.joining.participant import Participant
from cluster.joining.plan import ONE_OWNER, Read
from cluster.joining.summary import are_words, policies_in_words, strange_policies

__all__ = ["MARK", "owner_agrees", "plan_lines", "strange_policies"]

MARK = "    | "
"""Before each line that somebody else wrote."""

COLUMN = 28


def plan_lines(read: Read, strange: Container[str] = ()) -> list[str]:
    """The wallet, who must agree, and what each device does by itself, in our own words.

    `strange` are the nodes whose policy is none of the ready ones.
    """
    nodes, charter = read.roster.nodes, read.charter
    lines = [
        f"wallet {charter.name} on {charter.network}: {charter.t} of {charter.n} must agree "
        f"({', '.join(node.name for node in nodes)})"
    ]
    said: dict[tuple[str, ...], list[str]] = {}
    for name, words in policies_in_words(read, strange):
        said.setdefault(words, []).append(name)
    for words, names in said.items():
        lines += [f"  {', '.join(names)}:", *(f"    {one}" for one in words)]
    if read.roster.people:
        people = (f"{one.name} ({', '.join(one.roles)})" for one in read.roster.people)
        lines.append(f"  asked too, each on a device of their own: {', '.join(people)}")
    client, coordinator = read.roster.clients[0].name, read.roster.coordinators[0]
    lines.append(f"  payments are asked for by {client}; the devices meet at {coordinator.endpoint}")
    if read.plan.set_up == ONE_OWNER:
        lines.append("  all of these devices are one person's: if they are not, say no")
    return lines


def owner_agrees(call: Call, seat: Participant, ready: Mapping[str, str]) -> bool:
    """Show all of it and ask for the words that other screens show; whether they were the right ones."""
    assert seat.read is not None
    assert seat.words is not None
    send = call.output.talk
    strange = strange_policies(seat.read, ready)
    for name, text in strange.items():
        send(f"\n{name}'s policy is none of the ready ones of this program. All of it:\n")
        send("\n".join(f"{MARK}{one_line(line)}" for line in text.splitlines()))
        if not click.confirm(f"\nIs this what you agreed on for {name}?", default=False, err=True):
            return False
    send("\n" + "\n".join(plan_lines(seat.read, strange)) + "\n")
    send(f"    {' '.join(seat.words.common):{COLUMN}}on every screen")
    send(f"    {' '.join(seat.own):{COLUMN}}only on this one\n")
    if len(seat.asked) < min(2, len(seat.read.seats) - 1):
        # One evil device could say so to be the only one that is looked at: who types the words must have been asked.
        send(f"If any of the {len(seat.read.seats)} devices is not your own, type no.")
    return all(_typed(call, name, words) for name, words in seat.asked)


def _typed(call: Call, name: str, wanted: Sequence[str]) -> bool:
    """Whether the owner types what only that screen shows; once they may look again."""
    for is_last in (False, True):
        typed = click.prompt(f"The two words that only {name} shows (or no)", err=True)
        if are_words(typed, wanted):
            return True
        if typed.strip().lower() == "no" or is_last:
            return False
        call.output.talk(f"{name} should show other words. Look at its own screen once more.")
    return False
