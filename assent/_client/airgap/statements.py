"""Tell which oracles' coin statements a bundle carries, before someone takes it to an air-gapped signer."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from msgspec import Struct

from cluster.features.airgap.device.errors import signer_names
from cluster.protocol.messages.oracles import MAX_ORACLES, BundledStatements
from cluster.protocol.oracles.bundled import answers_in
from cluster.protocol.oracles.statements import agreement
from cluster.protocol.roster.roster import Roster

__all__ = ["CarriedStatements", "carried_statements"]


class CarriedStatements(Struct, frozen=True):
    """The oracle nodes whose statement is in a bundle or is missing, and the most statements that agree.

    The names are the coordinator's claim. Only the signer knows its policy, and verifies the statements.
    """

    carried: tuple[str, ...]
    missing: tuple[str, ...]
    agreeing: int


def carried_statements(
    groups: Iterable[BundledStatements], oracles: Sequence[bytes], roster: Roster
) -> CarriedStatements:
    """Summarise a bundle's coin statements. `oracles` is ordered as in `BundleReply`."""
    answers, known = list(islice(answers_in(groups), MAX_ORACLES)), signer_names(roster)
    names = tuple(known.get(node, node.hex()[:8]) for node in oracles)
    agreeing = next((need for need in range(len(answers), 0, -1) if agreement(answers, need)), 0)
    return CarriedStatements(names[: len(answers)], names[len(answers) :], agreeing)
