"""Gives the first client of a history a simulated state store. `wallets/stored_history.py` has the real one."""

from __future__ import annotations

from contextlib import suppress
from copy import deepcopy

from payments.history import GOOD
from payments.program_oracle import ProgramOracle
from payments.programs import ProgramHistory
from payments.service import Service
from payments.stand_ins import MemoryStore, Setting

from assent._client.keeping import NotKept
from cluster.io.state_store.mark import Mark


class TakeoverOracle(ProgramOracle):
    """`has_raced` means that a cancellation was requested. `is_cut_off`: the store would confirm nothing now."""

    has_raced = False
    is_cut_off = False

    def requested(self, subject) -> None:
        super().requested(subject)
        self.has_raced |= subject.spend.txid not in self._owners[subject.spend.txid].paying

    def _may_go_without(self, parent: bytes, txid: bytes) -> bool:
        """A parent without evidence may have to wait for the store, but a rebroadcast or a cancellation never does."""
        if super()._may_go_without(parent, txid):
            return True
        never_waits = txid in self._evidence or txid not in self._owners[txid].paying
        if is_excused := self.is_cut_off and parent not in self._evidence and never_waits:
            self._reached.add("sent while its parent waits for the store")
        return is_excused

    def check_outcome(self, outcome, info, exit_code, *, is_synced) -> None:
        assert not (self.is_cut_off and outcome == "not_paid"), "I10 not paid, without an answer of the store"
        if not (self.is_cut_off and outcome == "pending"):
            super().check_outcome(outcome, info, exit_code, is_synced=is_synced)


class TakeoverHistory(ProgramHistory):
    """Also stands in for the uploader. A copy of the log comes with the oracle that has followed it so far."""

    oracle_type = TakeoverOracle
    is_restarted = False
    _mark = Mark()

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.listeners = []
        self._fault = "none"
        self._confirmed = -1
        self._stored = self._backup = self._copy()
        self.computers[0]._datadir.store_role_file.touch(0o600)
        # A module that is first imported under the patch would keep it for ever.
        for module in (
            "cli.common.stored_client",
            "_client.payments.results.confirming",
            "_client.stored_log.uploader",
        ):
            setting.patch.setattr(f"assent.{module}.uploader_of", lambda _: self)
        setting.patch.setattr("assent._client.payments.results.unkept._last_mark", lambda _: self._mark)

    def keep(self, height: int, *, fresh: bool = False) -> None:
        if height <= self._confirmed and not fresh:
            return
        if self._fault in ("none", "lost answers"):
            self.power.use("a store write")
            self._stored = self._copy()
        if self._fault != "none":
            raise NotKept("the store does not answer", code="store-pending")
        self._confirmed = len(self._stored[0])
        self._mark = Mark(1, self.computers[0]._store.head)

    def is_kept(self, height: int) -> bool:
        with suppress(NotKept):
            self.keep(height)
        return height <= self._confirmed

    def store(self, fault="down") -> None:
        """From now on the store is `down`, has `lost answers`, or has `none` of these faults."""
        self._fault = fault
        self._books.is_cut_off = fault != "none"
        self.reached.add(f"store: {fault}")

    def take_over(self) -> None:
        """Lose all that the store lacks. The programs then repeat every key."""
        self._store_cancellations()
        self._install(self._stored)
        self.store("none")
        self.reached.add("taken over")
        self.work(rounds=1)
        self._submit(GOOD, 0, False, list(self._books.orders.values()))

    def back_up(self) -> None:
        if not any(noted.stop == "cancel" for noted in self._books.payments.values()):
            self._backup = self._copy()

    def restore(self) -> None:
        """Run the service on an old copy, for which the store confirms nothing. Then take the store's log."""
        self._store_cancellations()
        self._install(self._backup)
        self.store("down")
        before = set(self.coordinator.seen_ms)
        self.who = 0
        self.coordinator.nodes, self.bitcoin.peer = GOOD.nodes, GOOD.peer
        computer = self.computers[0]
        computer.start()
        computer.session.party.on_append = lambda *_: None  # the oracle cannot judge a held client
        Service(computer, lambda txid: None).work()
        assert set(self.coordinator.seen_ms) == before, "I10 an old copy made a request"
        self.reached.add("restored")
        self.take_over()

    def quiet_week(self) -> None:
        self.store("none")
        super().quiet_week()

    def _store_cancellations(self) -> None:
        """Lose no requested cancellation, since that holds the new writer, which this oracle cannot judge."""
        if self._books.has_raced:
            self._books.has_raced = False
            self._stored = self._copy()

    def _copy(self):
        return list(self.computers[0]._store.records), self._copied(self._books)

    def _copied(self, oracle: TakeoverOracle) -> TakeoverOracle:
        shared = [self.coordinator, self.bitcoin, self.reached, oracle.orders, *oracle.tokens]
        shared += (
            body for noted in oracle.payments.values() for body in (noted.record, *noted.attempts.values())
        )
        return deepcopy(oracle, {id(value): value for value in shared})

    def _install(self, copy) -> None:
        records, oracle = copy
        computer = self.computers[0]
        computer.lose_database()
        computer._store = MemoryStore()
        computer._store.append(records)
        self._mark = Mark(1, computer._store.head) if copy is self._stored else Mark()
        self.oracles[0] = self._copied(oracle)
        self._books.has_raced = False
        self._books.command_ended(has_crashed=True)
        self._books.database_lost()
        self._confirmed = -1
