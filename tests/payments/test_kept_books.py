"""The rows that a dashboard keeps and updates equal the whole export, whatever happens to the wallet."""

import random
import sqlite3
from contextlib import closing, contextmanager, suppress

import pytest
from payments.history import ASK, History
from payments.programs import ProgramHistory
from payments.stand_ins import Setting
from payments.test_random_histories import HISTORIES, Owners, Programs, search
from worlds.kept_books import KeptBooks
from worlds.whole_export import entries_of

from assent._client.books import holdings
from assent._client.books.export import Period, csv_lines
from assent._client.books.pages import BooksPages
from assent._client.payment_state.importing import forget_other_chains
from cluster.errors import ChainError, PeerError


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    monkeypatch.setattr("assent._client.books.change_log._MOST_ITEMS", 5)
    monkeypatch.setattr("assent.ui.timeline._RUN", 2)


def relabel(wallet, draw):
    """Set or remove the label of something that a row shows."""
    for entry in draw.sample(
        entries := entries_of("".join(csv_lines(wallet, with_unpaid=True))), bool(entries)
    ):
        kind, ref = draw.choice([("addr", entry.address), ("tx", entry.txid), ("output", f"{entry.txid}:0")])
        wallet.labels.put(kind, ref, draw.choice(["", "", "rent", "=a,\nb"]))


def with_dashboards(base):
    class Watched(base):
        def __init__(self, setting):
            self.dashboards = [KeptBooks(), KeptBooks()]
            self.draw = random.Random(1)
            super().__init__(setting)

        @contextmanager
        def _process(self, who, env):
            with super()._process(who, env) as wallet:
                yield wallet
            self.look(who)

        def look(self, who):
            wallet = self.computers[who].start()
            with suppress(ChainError):  # a new database has not been synced
                relabel(wallet, self.draw)
                if self.draw.random() < 0.7:
                    self.dashboards[who].check(wallet)
                    self.reached.add("dashboard compared")
                    whole = holdings.history(wallet).entries
                    assert holdings.history(wallet, 2).entries == whole[-2:]
                    assert wallet.book.history_length() == len(whole)

    return Watched


class WatchedOwners(Owners):
    history_type = with_dashboards(History)


class WatchedPrograms(Programs):
    history_type = with_dashboards(ProgramHistory)


@pytest.mark.patient
@pytest.mark.parametrize("machine", [WatchedOwners, WatchedPrograms])
def test_the_kept_rows_equal_the_export_in_random_histories(tmp_path, monkeypatch, machine):
    totals = search(Setting(tmp_path, monkeypatch), HISTORIES // 5, machine)
    assert totals["dashboard compared"]
    assert totals["lost: database"]


@pytest.fixture
def wallet(history):
    history.fund()
    for _ in range(3):
        history.pay(again=True)
        history.blocks(6)
    history.balance()
    return history.computers[0].start()


def test_after_a_deposit_or_a_label_only_its_block_is_sent(history, wallet):
    dashboard = KeptBooks()
    dashboard.check(wallet)
    history.receive(paid=True)
    history.balance()
    dashboard.check(wallet)
    assert b"".join(dashboard.sent).count(b"\xa9confirmed") == 1
    wallet.labels.put("tx", holdings.history(wallet).entries[0].txid, "the oldest")
    dashboard.check(wallet)
    assert b"".join(dashboard.sent).count(b"\xa9confirmed") == 1


def test_an_export_fetches_only_the_changes_and_counts_the_new_blocks(history, wallet):
    dashboard = KeptBooks()
    dashboard.check(wallet)
    history.receive(paid=True)
    history.balance()
    dashboard.sent = []
    assert dashboard.history.export("", Period(), with_unpaid=False) == "".join(csv_lines(wallet))
    assert b"".join(dashboard.sent).count(b"\xa9confirmed") == 1


def test_an_export_has_the_rows_of_pruned_blocks(wallet):
    [(txid,)] = wallet.book.rows("SELECT txid FROM payment_attempt ORDER BY number LIMIT 1")
    wallet.book.rows("DELETE FROM spend WHERE by = ?", txid)
    wallet.book.rows("DELETE FROM tx WHERE txid = ?", txid)
    wallet.book.rows("UPDATE coin SET unlisted = 1")
    dashboard = KeptBooks()
    dashboard.check(wallet)
    entries = entries_of(dashboard.history.export("", Period(), with_unpaid=False))
    assert txid[::-1].hex() in {entry.txid for entry in entries}
    assert any(entry.kind == "pruned" and not entry.at_s for entry in entries)


def test_a_first_reading_continues_where_the_first_device_did_not_answer(wallet):
    whole = KeptBooks()
    whole.check(wallet)
    dashboard = KeptBooks()

    def time_out():
        if dashboard.sent:
            raise PeerError("the first device does not answer", code="first-device-unreachable")

    dashboard.before_part = time_out
    assert len(whole.sent) > 1
    for _ in whole.sent[1:]:
        with pytest.raises(PeerError):
            dashboard.check(wallet)
    dashboard.check(wallet)


def test_changes_between_the_pages_of_a_first_reading_are_not_lost(history, wallet):
    dashboard = KeptBooks()
    steps = iter([history.balance, lambda: history.pay("fuel", ASK)])
    dashboard.before_part = lambda: next(steps, lambda: None)()
    dashboard.check(wallet)
    assert next(steps, None) is None


def test_a_restored_database_is_read_from_its_start(wallet):
    dashboard = KeptBooks()
    dashboard.check(wallet)
    oldest, *_, newest = holdings.history(wallet).entries
    label = "INSERT INTO label VALUES ('tx', ?, 'rent', NULL)"
    with closing(sqlite3.connect(":memory:")) as copy:
        wallet.book._db.backup(copy)
        wallet.book.rows(label, oldest.txid)
        dashboard.check(wallet)
        copy.backup(wallet.book._db)
    wallet.book.rows(label, newest.txid)
    dashboard.check(wallet)


def test_a_payment_of_a_deleted_regtest_chain_disappears(history):
    history.fund()
    history.pay("fuel", ASK)
    wallet = history.computers[0].start()
    dashboard = KeptBooks()
    dashboard.check(wallet)
    for table in ("tx", "coin"):
        wallet.book.rows(f"DELETE FROM {table}")
    forget_other_chains(wallet.ledger)
    assert not wallet.book.rows("SELECT 1 FROM payment_record")
    dashboard.check(wallet)


def test_a_malformed_cursor_gets_the_first_page(wallet):
    for cursor in (b"\xc1", b"\x91" * 200, b"\x93\x92\xcf" + b"\xff" * 8 + b"\x01\xc0\xc4\x00"):
        assert BooksPages().after(wallet, cursor).is_first
