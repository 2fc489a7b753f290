"""What a client did without the store is listed when its log is set aside, and stays in force if it writes again."""

import pytest
from msgspec.structs import replace
from worlds.standbys import Computers

from assent._client.deliveries.recorded import settle_webhooks
from assent._client.settings.service_config import service_file
from assent._client.stored_log.unsettled import unsettled_lines
from assent._client.tokens.tokens import read_tokens
from assent.events import ignore
from cluster.io.storage.files import write_private
from cluster.process.party import opened
from cluster.protocol.records.client.own import (
    BehindSign,
    ClientBehind,
    DevicesAllowed,
    LabelRecord,
    MissedSpend,
)
from cluster.protocol.records.client.payments import (
    Origin,
    PaymentKind,
    PaymentOutput,
    PaymentRecord,
    QueuedRecord,
    SettledRecord,
    StopReason,
    StopRecord,
)
from cluster.protocol.records.table import read

BILL, BATCH = b"p" * 16, b"b" * 16
STOP = StopRecord(5, BILL, b"", StopReason.WITHDRAW, "")


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    return Computers(tmp_path, monkeypatch, capsys).with_standby()


def record(at, name, *bodies):
    with opened(at.client(name), "client") as party:
        party.append_records(*bodies, wallet_id=at.home.wallet.wallet_id)


def queued(payment_id, members=(), kind=PaymentKind.PAY):
    outputs = (PaymentOutput(b"\x00\x14" + bytes(20), 20_000),)
    payment = PaymentRecord(
        1, payment_id, "", kind, outputs, b"", "", Origin.TERMINAL, "", 0, False, b"", 2**42
    )
    return payment, QueuedRecord(1, payment_id, b"", 6, not members, members, None)


def test_a_payment_made_alone_is_listed_and_not_paid_again_unheld(at):
    at.pocket.earn(100_000, 100_000)
    at.take_over("office")
    at("client", "store", "leave", "--yes")
    at.resume("client")
    at.pay("client", "invoice-19")
    assert at("client", "store", "use", "store")["role"] == "standby"
    assert "invoice-19" in at.said
    assert "invoice-19" in "".join(unsettled_lines(at.client("client")))
    at("office", "receive")
    assert "payment" in [act["kind"] for act in at.unsettled("client", "--clear")]
    assert at.unsettled("client") == []
    at.take_over("client")
    at.pay("client", "invoice-19", fails="programs-held")
    assert at.pocket.asked == 1


def test_a_revocation_and_a_rescue_are_listed_and_the_token_stays_revoked(at):
    at("client", "token", "create", "shop", "--scope", "read")
    at("client", "receive")
    at.take_over("office")
    record(at, "client", queued(BILL, kind=PaymentKind.RESCUE)[0])
    at("client", "token", "revoke", "shop", fails="log-replaced")
    (at.client("client").path / "tokens.stamp").unlink()
    assert not at.take_over("client")["held"]
    assert [act["kind"] for act in at.unsettled("client")] == ["rescue", "revocation"]
    at.take_over("office")
    with opened(at.client("office"), "client") as party:
        assert read_tokens(party)[0].revoked_ms


@pytest.mark.parametrize("is_batched", [False, True])
def test_a_stop_is_repeated_unless_another_writer_went_on_with_the_payment(at, is_batched):
    record(at, "client", *queued(BILL))
    at("client", "receive")
    at.take_over("office")
    record(at, "client", STOP)
    at("client", "receive", fails="not-writer")
    if is_batched:
        record(at, "office", *queued(BATCH, (BILL,)))
        at("office", "receive")
    assert bool(at.take_over("client")["held"]) == is_batched
    with opened(at.client("client"), "client") as party:
        assert (STOP in map(read, party.records)) != is_batched


@pytest.mark.parametrize(
    "hold",
    [
        (ClientBehind(1, BehindSign.QUARANTINE),),
        (ClientBehind(1, BehindSign.SPEND), MissedSpend(1, bytes(32), (), ())),
    ],
)
def test_a_hold_is_not_undone(at, hold):
    record(at, "office", *hold)
    assert at.take_over("office")["held"]


def test_a_standby_that_has_seen_the_writers_spend_is_not_held_for_it(at):
    at.pocket.earn(100_000)
    txid = at.pay("client", "invoice-19")["txid"]
    with opened(at.client("client"), "client") as party:
        [attempt] = [read(stored) for stored in party.records if stored.kind == "payment-attempt"]
    record(at, "office", ClientBehind(1, BehindSign.SPEND), MissedSpend(1, attempt.txid, (), ()))
    assert not at.take_over("office")["held"]
    assert (at.pay("office", "invoice-19")["txid"], at.pocket.asked) == (txid, 1)


def test_a_deposed_writers_cancellation_goes_on_when_it_takes_over_again(at):
    at.pocket.earn(100_000)
    txid = at.pay("client", "invoice-19")["txid"]
    at.take_over("office")
    cancellation = at("client", "cancel", txid, "--fee", "9sat/vB", "--wait", "1s")["txid"]
    at.take_over("client")
    assert {act["kind"] for act in at.unsettled("client")} == {"stop"}
    assert cancellation in str(at("client", "payments"))


def test_a_standby_is_held_by_a_mined_payment_of_a_writer_that_could_not_tell_the_store(at):
    at.pocket.earn(100_000)
    at.faults.is_down = True
    at("client", "store", "leave", "--yes")
    at.resume("client")
    at.pay("client", "invoice-19")
    at.pocket.node.confirm(*at.pocket.node.pool.values())
    at.faults.is_down = False
    assert at.take_over("office")["held"]


def test_a_withdrawal_is_not_repeated_once_another_writer_has_the_signature(at):
    at.pocket.earn(100_000)
    at.copy("store", "old")
    at.pay("client", "invoice-19")
    with opened(at.client("client"), "client") as party:
        made = {stored.kind: read(stored) for stored in party.records}
    at.copy("old", "store")
    at.take_over("office")
    record(at, "office", made["payment"], made["payment-attempt"])
    at("office", "receive")
    at("branch", *at.hand_over("office"))
    record(at, "branch", stop := replace(STOP, payment=made["payment"].id))
    record(at, "office", made["request"], made["final"])
    at("office", "receive")
    assert at.take_over("branch")["held"]
    with opened(at.client("branch"), "client") as party:
        assert stop not in map(read, party.records)


def test_a_members_withdrawal_is_not_repeated_once_its_batch_went_on(at):
    record(at, "client", *queued(BILL), *queued(BATCH, (BILL,)))
    at("client", "receive")
    at.take_over("office")
    record(at, "client", replace(STOP, payment=BATCH), STOP)
    record(at, "office", SettledRecord(6, BATCH, b"t" * 32, 1))
    at("office", "receive")
    assert at.take_over("client")["held"]
    with opened(at.client("client"), "client") as party:
        assert STOP not in map(read, party.records)


def test_a_frozen_coin_stays_frozen_with_the_writers_label(at):
    frozen, freed = (LabelRecord(1, "output", f"{'a' * 64}:{index}", "", False) for index in range(2))
    record(at, "office", frozen, freed, replace(freed, spendable=True))
    record(at, "client", named := replace(frozen, label="salary", spendable=None))
    at("client", "receive")
    assert not at.take_over("office")["held"]
    assert [act["kind"] for act in at.unsettled("office")] == ["freeze"]
    with opened(at.client("office"), "client") as party:
        labels = [read(stored) for stored in party.records if stored.kind == "label"]
    assert labels == [named, replace(named, spendable=False)]


def test_a_limit_on_the_payers_is_not_dropped_silently(at):
    record(at, "office", DevicesAllowed(1, True, ("node0",), True))
    assert at.take_over("office")["held"]
    assert "node0" in at.unsettled("office")[0]["text"]


def test_a_wallet_that_was_added_alone_is_listed(at):
    at("office", "store", "leave", "--yes")
    with opened(at.client("office"), "client") as party:
        party.append([stored for stored in party.records if stored.kind == "wallet"])
    at("office", "store", "use", "store")
    assert "added a wallet" in at.said


def test_a_webhook_that_only_the_deposed_writer_removed_is_listed(at):
    def keep_only(*hosts):
        entries = ", ".join(
            f'{{url: "https://{host}.example/HIDDEN", secret: whsec_{"A" * 44}}}' for host in hosts
        )
        write_private(service_file(at.client("client")), f"webhooks: [{entries}]".encode())
        with opened(at.client("client"), "client") as party:
            settle_webhooks(ignore, party, at.home.world.keys["client"])

    keep_only("kept", "removed", "long-gone")
    keep_only("kept", "removed")
    at("client", "receive")
    at.take_over("office")
    keep_only("kept")
    at("client", "receive", fails="not-writer")
    [act] = at.unsettled("client")
    assert "removed.example" in act["text"] and "HIDDEN" not in act["text"]
