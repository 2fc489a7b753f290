"""The payments that releases 2 and 3 stored in the wallet database become records, and none is paid twice or lost."""

from __future__ import annotations

import shutil
import sqlite3

import pytest
from stored.old_payments import DAY_S, OldClient

from assent_migrations.payments.rows import OLD_TABLES, parse_intention
from cluster.admin.dates import local_date
from cluster.process.party import opened
from cluster.protocol.records.client.payments import PaymentKind

CONFIRMED = ("confirmed", "unreported", "bumped and mined", "rent without a row")
ASKED = (
    "asked",
    "asked rent",
    "asked without change",
    "asked sweep",
    "asked by a leaf",
    "asked invoice",
    "asked on a phone",
    "asked air-gapped",
    "retry",
    "consolidation",
)
FAILED = {
    "restored": "expired",
    "asked long ago": "expired",
    "unsent long ago": "expired",
    "refused": "refused",
    "rejected": "rejected",
    "displaced by a rescue": "conflict",
}
CANCELLING = ("before cancel, sign", "before cancel, refuse", "unsent, then cancelled")
UNSENT = ("unsent", "perhaps sent", "signed only in the log", "refund")
SENT = (
    "sent",
    "sent again",
    "identical retry",
    "bump, sign",
    "before bump, wait",
    "before bump, refuse",
    "before asked bump by a leaf",
    "rescue",
)


@pytest.fixture(params=[2, 3], ids=["release-2", "release-3"])
def either(request, tmp_path, monkeypatch, capsys):
    return OldClient(request.param, tmp_path, monkeypatch, capsys)


@pytest.fixture
def old(tmp_path, monkeypatch, capsys):
    return OldClient(2, tmp_path, monkeypatch, capsys)


def statuses(payments, names):
    return {payments[name]["status"] for name in names}


def inputs_of(spend):
    return {str(coin.outpoint) for coin in spend.inputs}


def coin_of(old, name):
    words = old.steps[name]["words"]
    return words[words.index("--coins") + 1]


def without_coins(old, name):
    """Return the words of a step's `pay`, leaving the choice of coins to the wallet."""
    return (*old.steps[name]["words"][:3], "--fee", "5sat/vB")


def test_every_row_has_its_status_without_a_backend(either):
    either.node.away = True
    payments = either.payments()
    assert payments.keys() == either.steps.keys()
    assert statuses(payments, CONFIRMED) == {"confirmed"}
    assert statuses(payments, (*ASKED, "asked rescue")) == {"awaiting_approval"}
    assert statuses(payments, UNSENT) == {"signed"}
    assert statuses(payments, SENT) == {"broadcast"}
    assert statuses(payments, CANCELLING) == {"cancelling"}
    assert statuses(payments, ["cancelled"]) == {"cancelled"}
    assert statuses(payments, FAILED) == {"failed"}
    assert {name: payments[name]["reason"] for name in FAILED} == FAILED
    assert payments["refused"]["explanation"] == "the owner said no"
    assert payments["retry"]["replaces"] == payments["refused"]["id"]
    for name, role in (("mined bump", "bump"), ("bump, refuse", "bump"), ("cancel, wait", "cancel")):
        assert [attempt["role"] for attempt in payments[name]["attempts"]] == ["pay", role]
    kinds = {"asked sweep": "sweep", "paid invoice": "invoice", "refund": "refund", "rescue": "rescue"}
    assert {name: payments[name]["kind"] for name in kinds} == kinds
    assert [output["sats"] for output in payments["asked invoice"]["outputs"]] == [50_400]
    assert (payments["asked on a phone"]["origin"], payments["asked on a phone"]["device"]) == (
        "device",
        "pixel",
    )
    for name, life_s in (("asked", DAY_S), ("asked air-gapped", 7 * DAY_S), ("asked invoice", DAY_S // 2)):
        assert payments[name]["deadline_ms"] / 1000 == pytest.approx(
            either.steps[name]["at_s"] + life_s, abs=30
        )


def test_the_balance_labels_swaps_and_cursors_stay(either):
    swaps = either.sql("SELECT script, terms, preimage, refund FROM swap")
    either.node.away = True
    before, balance = either.facts["said"]["balance"], either("balance")
    found = either.payments()["signed only in the log"]  # the old figure did not know that it was signed
    spent_sats = found["outputs"][0]["sats"] + found["attempts"][0]["fee_sats"]
    assert (balance["ready_sats"] + spent_sats, balance["height"]) == (before["ready_sats"], before["height"])
    reserved = {coin["coin"] for coin in either("coins")["coins"] if coin["promised"]}
    assert {coin_of(either, name) for name in ASKED[:-1]} <= reserved
    assert coin_of(either, "asked long ago") not in reserved
    assert either("labels") == either.facts["said"]["labels"]
    assert either.sql("SELECT script, terms, preimage, refund FROM swap") == swaps
    either.node.away = False
    *_, before_last, last = either.facts["watched"]
    assert either("watch", "--once", "--after", str(before_last["cursor"])) == [last]
    assert not {name for (name,) in either.sql("SELECT name FROM sqlite_schema")} & set(OLD_TABLES)


def test_only_what_the_owner_still_wants_is_broadcast(either):
    either("history")
    by_leaf = "before signed bump by a leaf" if either.release == 2 else "signed bump by a leaf"
    assert either.names(either.sent) == {*UNSENT, *SENT, "cancel, sign", by_leaf}
    assert either.asked == []


def test_only_release_3_knows_that_a_signed_payment_was_never_sent(either):
    either.node.away = True
    either("balance")
    offered = either.names(
        txid for (txid,) in either.sql("SELECT shown_txid FROM payment_attempt WHERE was_offered")
    )
    assert offered & set(UNSENT) == {"perhaps sent", "refund", *(["unsent"] if either.release == 2 else [])}


def test_a_repeated_command_resumes_its_request(either):
    names = [*ASKED, "bump, wait", "cancel, wait", "asked without change"]
    for name in names:
        either.repeat(name, fails=5)
    assert [(spend.txid_hex, request) for spend, request in either.asked] == [
        (either.txid(name), either.steps[name]["request"]) for name in names
    ]


def test_a_repeated_rescue_resumes_its_request(old):
    old.repeat("asked rescue", fails=5)
    assert [request for _, request in old.asked] == [old.steps["asked rescue"]["request"]]


@pytest.mark.parametrize(
    ("name", "rate"),
    [("asked sweep", "1sat/vB"), ("asked without change", "0.1sat/vB"), ("asked", "3sat/vB")],
)
def test_another_fee_supersedes_an_old_request(old, name, rate):
    old(*old.steps[name]["words"][:-1], rate, fails=5)
    [(spend, request)] = old.asked
    assert (request, inputs_of(spend)) == (None, {coin_of(old, name)})


def test_a_confirmed_payment_is_not_paid_again_and_names_its_date(old):
    text = old.repeat("confirmed", fails=11)["error"]["text"]
    assert old.txid("confirmed") in text
    # Its row was last changed today, by the command that reported the confirmation.
    created_ms = old.payments()["confirmed"]["created_ms"]
    assert created_ms / 1000 == pytest.approx(old.steps["confirmed"]["at_s"], abs=30)
    assert local_date(created_ms) in text
    assert old.repeat("unreported", fails=11)["outcome"] == "already_paid"
    assert old.repeat("sent again", fails=11)["outcome"] == "already_paid"
    assert old.asked == []


def test_the_retry_of_a_failed_payment_conflicts_with_it(old):
    for name in ("rejected", "restored", "unsent long ago"):
        retry = old(*without_coins(old, name), fails=5)["payment"]
        assert retry["replaces"] == old.payments()[name]["id"]
        assert coin_of(old, name) in inputs_of(old.asked[-1][0])
        old("cancel", retry["id"])  # it has also taken the coin of another failed payment


def test_an_overpaying_bump_is_neither_requested_nor_sent(old):
    old.change_row("signed bump by a leaf", "state = 'sent'")
    old.repeat("before asked bump by a leaf")
    old.repeat("asked bump by a leaf", fails=5)
    [(spend, request)] = old.asked
    assert (f"{spend.sent_sats}sat", request) == (old.steps["before asked bump by a leaf"]["words"][2], None)
    assert "signed bump by a leaf" not in old.names(old.sent)


def test_a_bump_that_was_signed_long_ago_leaves_the_original_standing(tmp_path, monkeypatch, capsys):
    old = OldClient(3, tmp_path, monkeypatch, capsys)
    old.change_row("signed bump by a leaf", "made_s = made_s - ?", DAY_S)
    old("history")
    assert old.names(old.sent) & {"before signed bump by a leaf", "signed bump by a leaf"} == {
        "before signed bump by a leaf"
    }


def test_a_cancellation_that_a_bump_followed_is_dropped_but_the_payment_stays_stopped(old):
    old.change_row(
        "cancel, wait", "number = 0, replaces = ?", bytes.fromhex(old.txid("before bump, wait"))[::-1]
    )
    payment = old.payments()["before bump, wait"]
    assert [(a["role"], a["stopped"]) for a in payment["attempts"]][1] == ("cancel", "withdraw")
    assert payment["status"] == "cancelling"
    assert "before bump, wait" not in old.names(old.sent)


def test_a_lockup_that_was_sent_stays_open_after_its_invoice_has_expired(old):
    lockup = bytes.fromhex(old.txid("unpaid invoice"))[::-1]
    old.node.made = [(block, [tx for tx in txs if tx.txid != lockup]) for block, txs in old.node.made]
    old.sql("UPDATE tx SET height = NULL WHERE txid = ?", lockup)
    old.sql("DELETE FROM swap_tx WHERE txid = ?", lockup)
    old.sql("UPDATE swap SET refund = x''")
    old.node.mine([])
    old.shift_s += DAY_S // 2
    payments = old.payments()
    assert (payments["unpaid invoice"]["status"], payments["asked invoice"]["status"]) == (
        "broadcast",
        "failed",
    )


def test_a_bumped_transaction_without_a_row_is_part_of_the_payment(old):
    for name in ("before bump, wait", "before cancel, sign"):
        old.sql("DELETE FROM payment WHERE txid = ?", bytes.fromhex(old.txid(name))[::-1])
    old.change_row("bump, wait", "intention = 'bump ' || lower(hex(replaces))")
    payments = old.payments()
    assert payments["bump, wait"]["txid"] == old.txid("before bump, wait")
    assert payments["before cancel, sign"]["status"] == "cancelling"
    assert old.repeat("before bump, wait")["outcome"] == "already_paid"


def test_a_payment_that_failed_or_expired_is_confirmed_if_it_is_mined_after_all(old):
    [(raw,)] = old.sql("SELECT raw FROM tx WHERE txid = ?", bytes.fromhex(old.txid("unsent long ago"))[::-1])
    old.node.send(raw)
    for _ in range(6):
        old.node.confirm()
    assert old.repeat("unsent long ago", fails=11)["payment"]["status"] == "confirmed"


DAMAGE = {
    "unknown kind": "intention = 'channel 00'",
    "bad amount": "intention = 'pay 51:99999999999999999999'",
    "no text": "intention = CAST(x'ff80' AS TEXT), why = CAST(x'ff' AS TEXT)",
    "unknown state": "state = 'paused'",
    "bad PSBT": "psbt = substr(psbt, 1, 90)",
    "another's PSBT": "psbt = (SELECT psbt FROM payment WHERE number = 2)",
    "unknown leaf": "intention = intention || ' leaf:nobody'",
    "bad txid": "txid = x'00'",
    "nothing": "intention = NULL, made_s = NULL, psbt = NULL, txid = NULL, replaces = NULL, state = NULL, why = NULL",
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_an_unreadable_row_is_a_failed_payment_that_is_reported(old, damage):
    old.change_row("asked", DAMAGE[damage])
    listed = old("payments", "--most", "1000")["payments"]
    [damaged] = [payment for payment in listed if "cannot be read" in payment["explanation"]]
    assert damaged["status"] == "failed"
    assert damaged["id"][:12] in old.said
    assert old("payments", damaged["id"])["payment"] == damaged
    old(*without_coins(old, "asked"), fails=5)
    if damage != "nothing":
        assert coin_of(old, "asked") in inputs_of(old.asked[0][0])


def test_an_unreadable_row_that_was_sent_still_counts_as_paid(old):
    old.change_row("identical retry", "intention = 'channel', psbt = x'00', made_s = -5, replaces = txid")
    old.sql("DROP TABLE followed")
    old.sql("DROP TABLE promised")
    assert old.repeat("identical retry")["outcome"] == "already_paid"


def test_a_row_of_which_nothing_is_left_blocks_no_command(old):
    old.sql("INSERT INTO payment (made_s) VALUES (?)", 2**62)
    [payment] = [p for p in old("payments", "--most", "1000")["payments"] if not p["attempts"]]
    assert (payment["status"], payment["final"]) == ("failed", True)
    for words in (("cancel", "--on-chain"), ("bump",)):
        assert old(*words, payment["id"], fails=2)["error"]["code"] == "no-unconfirmed-payment"


@pytest.mark.parametrize("leaf", ["allison", "x:all", "a leaf:b"])
def test_a_leafs_name_is_never_read_as_a_term(leaf):
    intention, parsed = parse_intention(f"pay 51:30000 leaf:{leaf}")
    assert (intention.kind, intention.outputs[0].sats, parsed) == (PaymentKind.PAY, 30_000, leaf)


def test_a_copy_of_the_old_database_can_be_put_back(tmp_path, monkeypatch, capsys):
    old = OldClient(3, tmp_path, monkeypatch, capsys)
    old("history")
    records, ids = old.payment_records(), {name: payment["id"] for name, payment in old.payments().items()}
    shutil.copy(f"{old.database}.schema-1", "copy")
    old.lose_database()
    shutil.move("copy", old.database)
    old.node.away = True
    assert {name: payment["id"] for name, payment in old.payments().items()} == ids
    assert old.payment_records() == records
    # The copy says that it was never sent, but it was since.
    assert old.sql("SELECT was_offered FROM payment_attempt WHERE shown_txid = ?", old.txid("unsent")) == [
        (1,)
    ]


def test_a_database_that_is_lost_after_the_upgrade_is_rebuilt(old):
    before, records = old.payments(), old.payment_records()
    old.lose_database()
    old.sent.clear()
    after = old.payments()
    assert {name: (p["id"], p["status"]) for name, p in after.items()} == {
        name: (p["id"], p["status"]) for name, p in before.items()
    }
    assert old.payment_records() == records
    assert not old.names(old.sent) & {*FAILED, *CANCELLING, "signed bump by a leaf"}


@pytest.mark.parametrize("is_recreated", [False, True])
def test_requests_are_restored_if_the_database_was_lost_before_the_upgrade(old, is_recreated):
    if is_recreated:  # the old release synced a new database, and made no payment since
        for table in OLD_TABLES:
            old.sql(f"DELETE FROM {table}")
        for table, column in (("spend", "by"), ("coin", "txid"), ("tx", "txid")):
            old.sql(f"DELETE FROM {table} WHERE {column} IN (SELECT txid FROM tx WHERE height IS NULL)")
    else:
        old.lose_database()
    payments = old.payments()
    assert statuses(payments, ("sent", "asked", "restored", "bump, sign", "asked invoice")) == {"failed"}
    assert statuses(payments, ("confirmed", "mined bump", "paid invoice")) == {"confirmed"}
    assert {payments[name]["kind"] for name in ("paid invoice", "asked invoice")} == {"invoice"}
    assert "bumped and mined" not in payments  # it can no longer be mined
    assert payments["bump, sign"]["replaces"] == payments["before bump, sign"]["id"]
    assert len(old.sql("SELECT 1 FROM swap")) == 3
    assert old.names(old.sent) <= {"refund", "rescue"}
    old(*without_coins(old, "identical retry"), fails=5)
    assert coin_of(old, "refused once") in inputs_of(old.asked[0][0])
    assert old.sql(
        "SELECT is_open FROM payment_request WHERE lower(hex(id)) = ?", old.steps["asked"]["request"]
    ) == [(1,)]


def test_a_later_request_of_assent_sign_never_becomes_a_payment(old):
    [request] = old.remove_records(lambda record: bytes.fromhex(old.steps["asked"]["request"]) in record.body)
    old.lose_database()
    old("balance")
    records = old.payment_records()
    with opened(old.datadir, "client") as party:
        party.append([request])
    old.lose_database()
    old("balance")
    assert old.payment_records() == records


def test_an_old_database_migrates_into_a_recovered_clients_log(old):
    old.remove_records(lambda record: record.kind in ("request", "final", "closed", "address"))
    payments = old.payments()
    assert statuses(payments, CONFIRMED) == {"confirmed"}
    assert statuses(payments, SENT) == {"broadcast"}
    old.repeat("asked", fails=5)
    assert [(spend.txid_hex, request) for spend, request in old.asked] == [(old.txid("asked"), None)]


def test_the_database_is_kept_as_it_was(old):
    rows = old.sql("SELECT * FROM payment")
    old("labels")
    copy = sqlite3.connect(f"{old.database}.schema-1")
    assert copy.execute("SELECT * FROM payment").fetchall() == rows
    copy.close()
