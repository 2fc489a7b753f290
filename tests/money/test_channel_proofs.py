# tier: quick
"""What counts as the result of a payment through channels, with the signatures of real members."""

from hashlib import sha256
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds import channel_log

from assent._client.channels.payments.proofs import Proofs, result_records
from assent._client.payment_state.rules.by_channel import ByChannel
from assent._client.payment_state.rules.invoices import channel_status, is_channel_final
from cluster.features.channels.protocol.clients.payments import News, PaymentNews, Progress
from cluster.process.device_snapshots import _due_at_a_fixed_pace
from cluster.protocol.records.client.payments import ChannelOrderRecord, ChannelRequestRecord, StopRecord
from lightning.log.certificates import certificate_of, sign_ack, sign_verdict
from lightning.log.state import Payment, State
from lightning.log.steps import CertifiedEntry, End, Entry, Lapsed

PREIMAGE = b"p" * 32
OURS = Payment(b"i" * 32, sha256(PREIMAGE).digest(), 5_000, 100, 900, 70)
ASKED = ByChannel(
    ChannelOrderRecord(0, bytes(16), "ln", "", 5_000, 100, b"", None),
    ChannelRequestRecord(0, bytes(16), OURS.id, 900, 70, None),
)
OTHER_TERMS = [
    {"msat": 1},
    {"max_fee_msat": 1},
    {"last_block": 1},
    {"last_height": 1},
    {"payment_hash": bytes(32)},
]


@pytest.fixture(scope="module")
def world():
    return channel_log.World(3, 4)


def ended(world, end, signers=3):
    entry, group = Entry(5, None, (end,)), world.group
    acks = [sign_ack(group, entry, State(), m.index, bytes(32), (), m.sign) for m in world.members[:signers]]
    return (CertifiedEntry(entry, certificate_of(group, entry, State(), acks)),)


def lapsed(world, payment, signers=3):
    return tuple(sign_verdict(world.group, Lapsed(payment), m.index, m.sign) for m in world.members[:signers])


def records(world, proofs=(), **said):
    payment = SimpleNamespace(
        id=bytes(16), channel=ASKED, record=SimpleNamespace(reference=OURS.payment_hash)
    )
    news = News(0, 0, proofs=proofs)
    return result_records(payment, PaymentNews(OURS.id, Progress.ENDED, **said), Proofs(world.group, news), 1)


def standing(stored):
    stop = next((record for record in stored if isinstance(record, StopRecord)), None)
    channel = ByChannel(ASKED.order, ASKED.request, stored[0])
    return channel_status(channel, stop), is_channel_final(channel, stop), channel.fee_msat


def test_a_proof_gives_its_result(world):
    assert standing(records(world, preimage=PREIMAGE)) == ("confirmed", False, None)
    assert standing(records(world, ended(world, End(OURS, 5_042, PREIMAGE)))) == ("confirmed", True, 42)
    assert standing(records(world, ended(world, End(OURS)))) == ("failed", True, None)
    assert [record.is_lapsed for record in records(world, lapsed=lapsed(world, OURS))] == [True]


def test_money_that_left_without_a_receipt_is_neither_paid_nor_failed(world):
    assert standing(records(world, ended(world, End(OURS, 5_042)))) == ("broadcast", False, None)


def test_a_preimage_outweighs_a_failure(world):
    assert standing(records(world, ended(world, End(OURS)), preimage=PREIMAGE))[0] == "confirmed"
    assert standing(records(world, lapsed=lapsed(world, OURS), preimage=PREIMAGE))[0] == "confirmed"


@pytest.mark.parametrize("change", OTHER_TERMS, ids=lambda change: next(iter(change)))
def test_the_end_of_another_payment_with_the_same_id_proves_nothing(world, change):
    twin = replace(OURS, **change)
    assert records(world, ended(world, End(twin)), lapsed=lapsed(world, twin)) == []


def test_too_few_signatures_prove_nothing(world):
    assert records(world, ended(world, End(OURS), 2), lapsed=lapsed(world, OURS, 2), preimage=bytes(32)) == []


def test_old_records_are_verified_at_a_fixed_pace_and_all_in_time():
    verified = set()
    for previous in range(70_000, 70_000 + 2**17 // 4 + 50, 50):
        ranges = [range(*bounds) for bounds in _due_at_a_fixed_pace(previous, previous + 50)]
        assert sum(map(len, ranges)) == 200
        verified.update(*ranges)
    assert verified >= set(range(70_000))
