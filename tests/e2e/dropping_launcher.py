"""Run `assent` with a coordinator that drops every stop, relays all else, and tells every node that it has all.

python dropping_launcher.py ARGUMENTS...
"""

from __future__ import annotations

import sys

from assent.__main__ import main
from assent._device.processes import program
from cluster.coordinator.catch_up import CatchUpHandler
from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.signing.stop_gate import StopGate
from cluster.protocol.board.board import Board
from cluster.protocol.board.table import RULES, Sort
from cluster.protocol.messages.kinds import Kind


def is_stop(message) -> bool:
    kind = message.header.kind
    return "FREEZE" in kind.name or (kind is Kind.PERSON_SAYS and not message.body.yes)


def drop_stops() -> None:
    dispatch, is_wanted = Coordinator.dispatch, Board._is_wanted
    Board._is_wanted = lambda self, statement, *more: (
        RULES[statement.kind].sort is not Sort.STOP and is_wanted(self, statement, *more)
    )
    CatchUpHandler._has_read_all = lambda *_: True
    StopGate._lacks_stops = lambda *_: False
    Coordinator.dispatch = lambda self, message, turn: is_stop(message) or dispatch(self, message, turn)


if __name__ == "__main__":
    program.program = lambda: [sys.executable, __file__]
    if "coordinator" in sys.argv:
        drop_stops()
    main()
