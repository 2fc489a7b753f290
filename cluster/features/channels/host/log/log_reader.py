"""Asks the members for their logs, and fetches the states that come in pieces."""

from __future__ import annotations

from collections.abc import Callable

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.log.rounds import ROUND_MS, Rounds
from cluster.features.channels.host.records import HostRecords
from cluster.features.channels.protocol.members.orders import AskLog, Log
from cluster.features.channels.protocol.members.pieces import Pieces, notice_of
from cluster.features.channels.protocol.members.transfer import Receiver
from lightning.group import Group
from lightning.log.steps import Certificate
from lightning.values import Refusal

Adopt = Callable[[int, Log], bool]
"""Takes a member's whole log, and returns False if that is not valid."""


class LogReader:
    """One coordinator's reader. The next `read` continues a state that the last has left unfinished."""

    def __init__(
        self, group: Group, context: Context, rounds: Rounds, records: HostRecords, adopt: Adopt
    ) -> None:
        self._group, self._context, self._rounds = group, context, rounds
        self._records, self._adopt = records, adopt
        self._receiver = Receiver()

    def read(self) -> Job[dict[int, Log]]:
        """Return the members' logs, none of which is newer than ours any more. A slow member counts as silent."""
        answers = yield from self._rounds.ask(
            AskLog(), Log, need=self._group.n, is_valid=lambda i, log: log.in_pieces or self._adopt(i, log)
        )
        logs = {member: log for member, log in answers.good.items() if not log.in_pieces}
        named = {i: log.certificate for i, log in answers.good.items() if log.in_pieces and log.certificate}
        start, base = self._records.state, self._records.proven(self._group)
        jobs = {member: self._fetch(member, certificate) for member, certificate in named.items()}
        until_ms = self._context.now_ms + ROUND_MS
        while True:
            for member, job in list(jobs.items()):
                try:
                    next(job)
                except (StopIteration, Refusal):
                    del jobs[member]
            height = (base if self._records.state is start else self._records.state).height
            if all(named[member].height <= height for member in jobs) or self._context.now_ms >= until_ms:
                break
            yield
        for member, certificate in named.items():
            # At our height, its certificate may have more vouches than the one that came first.
            if certificate.height < height or self._adopt(member, Log(self._records.state, certificate)):
                logs[member] = answers.good[member]
        return logs

    def _fetch(self, member: int, certificate: Certificate) -> Job[None]:
        part, asked = notice_of(certificate), None
        while certificate.height > (held := self._records.proven(self._group)).height:
            ask, whole = self._receiver.take(self._group, held, member, part)
            if whole is not None:
                self._adopt(member, Log(whole.state, whole.certificate))
            if ask.is_done and part != notice_of(certificate):
                part = notice_of(certificate)
                continue
            if ask == asked or ask.is_done:
                return
            answers = yield from self._rounds.ask(ask, Pieces, need=1, members=(member,))
            if member not in answers.good:
                return
            part, asked = answers.good[member], ask
