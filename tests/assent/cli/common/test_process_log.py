"""A process's log has a line for what an owner can use, and none for routine records."""

from types import SimpleNamespace

from assent.cli.common.process_log import log_records
from cluster.protocol.records.board import STATEMENT
from cluster.protocol.records.log import NO_WALLET, Record


def test_catching_up_on_the_board_does_not_fill_the_log():
    lines = []
    log = SimpleNamespace(info=lambda event, **fields: lines.append(fields["kinds"]))
    statements = [Record(STATEMENT, NO_WALLET, b"")] * 512
    log_records(log, statements)
    log_records(log, [*statements, Record("frozen", NO_WALLET, b"")])
    assert lines == ["frozen"]
