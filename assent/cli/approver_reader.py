"""Opens the wallet for a command that reads it on an approver's device."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from assent._client.approver.reading import ApproverReader
from assent.cli.common.call import Call
from assent.cli.people import as_person

__all__ = ["reading"]


@contextmanager
def reading(call: Call, wallet: str) -> Iterator[ApproverReader]:
    """Unlock and connect this device, and yield its way to the wallet."""
    with as_person(call) as connection:
        yield ApproverReader.open(connection, wallet)
