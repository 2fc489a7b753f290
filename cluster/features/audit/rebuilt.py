"""Audit exceptions for a coordinator that lost its database and was rebuilt.

A coordinator holds no wallet key and decides nothing, so losing its disk breaks no rule. If its log records a
rebuild before its first start, the messages that it sent before the loss are checked against the other
machines' databases. Whatever no database confirms is reported as not proven, instead of as a violation. The
exception covers neither messages sent after the rebuild nor any message from a node.
"""

from __future__ import annotations

from cluster.features.audit.report import Result
from cluster.features.audit.run import Run
from cluster.protocol.messages.hello import Hello
from cluster.protocol.messages.kinds import Kind


def lost_boots(run: Run, identity: bytes) -> frozenset[bytes]:
    """Return the ids of a coordinator's process runs whose records were lost when its database was rebuilt."""
    chains = [chain for chain in run.chains if chain.identity == identity]
    if not any(chain.rebuilt_at is not None for chain in chains):
        return frozenset()
    spoke = {boot_id for sender, boot_id in run.letters.boot_messages if sender == identity}
    return frozenset(spoke.difference(*(chain.boots for chain in chains)))


def report_rebuilds(run: Run, result: Result) -> None:
    """Note each coordinator that lost its database. Messages sent before the loss make the rule `not proven`."""
    for chain in run.of_role("coordinator"):
        height = chain.rebuilt_at
        if height is None:
            continue
        began_ms = next(entry.body.at_ms for entry in chain.entries if entry.height == height)
        lives = lost_boots(run, chain.identity)
        text = f"{chain.name}: its database was lost and rebuilt ({chain.file} record {height})"
        if not lives:
            result.notes.append(text)
            continue
        result.gaps.append(f"{text}: no records exist for the messages of {len(lives):_} earlier runs")
        late = [
            spoken
            for spoken in run.letters.of(Kind.HELLO)
            if isinstance(spoken.letter.body, Hello)
            and spoken.letter.header.sender == chain.identity
            and spoken.letter.header.boot_id in lives
            and spoken.letter.body.clock_ms > began_ms
        ]
        if late:
            result.gaps.append(
                f"{chain.name}: a message from an earlier run is dated after the rebuild ({late[0].where}): "
                "a clock was wrong, the old machine is still running, or someone else has its key"
            )
