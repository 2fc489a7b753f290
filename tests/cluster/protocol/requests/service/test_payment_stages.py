"""One function names a payment's stage, and no stage says that nobody was paid while somebody can be."""

from itertools import product

import pytest
from handset.reports import BROADCAST, CANCEL, SALARY, SIGNED, STATES, UNSIGNED, WAITING, entry_of, received
from msgspec import convert, to_builtins
from msgspec.structs import replace

from cluster.features.phone.device.wallet.payment_facts import payment_facts, stages
from cluster.features.phone.device.wallet.wallet_acts import GetStages
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.payment_terms import Status, StopReason
from cluster.protocol.requests.service.payment_results import PayeeTexts, PaymentInfo
from cluster.protocol.requests.service.payment_stages import (
    NOBODY_PAID,
    OwnRequest,
    Report,
    Stage,
    merged_stage,
    stage_of,
)
from cluster.protocol.requests.service.received import escaped
from cluster.protocol.requests.still_needed import Act, StillNeeded

BLOCKED = {"still": to_builtins(StillNeeded((Act("reconsider", 1, ("audit",)),), None, ""))}


def request(**fields):
    usual = {"id": WAITING.request_id, "state": "open", "decision": "ask", "expires_at_ms": 1}
    return convert(usual | fields, OwnRequest)


@pytest.mark.parametrize("status", [Status.CANCELLING, Status.WITHDRAWN, Status.FAILED])
def test_a_stopped_payment_that_is_signed_is_never_called_unpaid(status):
    for reason, attempts in product(set(StopReason) - {StopReason.REFUNDED}, [(SIGNED,), (SIGNED, CANCEL)]):
        payment = received(replace(BROADCAST, status=status, reason=reason, attempts=attempts))
        assert stage_of(payment) not in NOBODY_PAID


@pytest.mark.parametrize(
    ("facts", "stage"),
    [({"final": True}, "withdrawn"), ({"condition": "ruled_out"}, "withdrawn"), ({}, "still-payable")],
)
def test_only_the_chain_ends_that(facts, stage):
    assert stage_of(received(replace(BROADCAST, status="withdrawn", **facts))) == stage


def test_a_cancellation_counts_only_once_it_is_confirmed():
    cancelling, cancelled = (received(STATES[name][0]) for name in ("cancelling", "cancelled"))
    entry = entry_of(cancelling, txid=CANCEL.txid, sats=-520, fee_sats=520)
    assert (stage_of(cancelling, entry), stage_of(None, entry)) == (Stage.CANCELLING, Stage.MOVING)
    mined = replace(entry, height=101)
    assert (stage_of(cancelled, mined), stage_of(None, mined)) == (Stage.CANCELLED, Stage.FEE_ONLY)
    assert stage_of(cancelling, mined) is Stage.CANCELLING, "a reorg has undone it"


def test_a_cancelled_bill_that_another_client_has_paid_is_perhaps_paid():
    assert stage_of(received(replace(STATES["cancelled"][0], perhaps_paid=True))) is Stage.PERHAPS_PAID


def test_a_channels_funding_is_a_move_in_the_list_and_on_its_screen():
    funding = received(STATES["confirmed"][0])
    entry = entry_of(funding, height=101, channel_kind="channel-open")
    assert (
        stage_of(funding, entry)
        == stage_of(None, entry)
        == payment_facts(funding, [SALARY, entry])["stage"]
        == "moved"
    )


@pytest.mark.parametrize(
    ("fields", "stage"),
    [
        ({"decision": "wait", "codes": ["policy-chain-fresh"]}, "no-view"),
        ({"decision": "wait", "codes": ["policy-wait", "policy-chain-fresh"]}, "delayed"),
        ({"decision": "wait", "codes": ["rollback-unproven"]}, "waiting"),
        ({"decision": "wait", "approvals": BLOCKED}, "waiting"),
        ({"decision": "refuse", "approvals": BLOCKED}, "blocked"),
        ({"decision": "refuse", "codes": ["policy-owner-no"]}, "refused-here"),
        ({"decision": "refuse"}, "rules-refuse"),
        ({"is_asked": True}, "asked"),
        ({"said": True}, "approved"),
        ({"state": "may-be-signed"}, "sign-again"),
        ({"state": "final"}, "signed"),
    ],
)
def test_the_own_request_decides_while_the_payment_is_reported_to_wait(fields, stage):
    assert (
        stage_of(None, None, request(**fields))
        == stage_of(received(WAITING), None, request(**fields))
        == stage
    )


@pytest.mark.parametrize("name", ["withdrawn", "refused", "expired", "rejected", "conflict"])
@pytest.mark.parametrize("state", ["final", "may-be-signed"])
def test_a_first_device_cannot_call_unsent_what_this_device_has_signed(name, state):
    lie = received(replace(STATES[name][0], attempts=(UNSIGNED,), final=name != "conflict"))
    own = request(state=state, payments=[{}])
    act = convert({"pairs": [[payment_facts(lie), to_builtins(own)]]}, GetStages)
    assert stages(act, 0)["stages"] == [stage_of(lie, None, own)] == [Stage.DISPUTED]


@pytest.mark.parametrize(
    ("claim", "own"),
    [
        (Stage.FEE_ONLY, {"state": "final", "payments": [{}]}),
        (Stage.MOVING, {"state": "may-be-signed", "payments": [{}]}),
        (Stage.RECEIVED, {"state": "final", "payments": [{}]}),
        (Stage.LN_FAILED, {"state": "final"}),
        (Stage.LN_FAILED, {"state": "may-be-signed"}),
        (Stage.LN_FAILED, {"state": "closed", "payment_progress": "paid"}),
    ],
)
def test_a_first_device_cannot_pass_a_signed_payment_off_as_another_kind(claim, own):
    assert merged_stage(Report(claim), request(**own), 0) is Stage.DISPUTED
    assert merged_stage(Report(claim), request(state="closed", payments=[]), 0) is claim


def test_refusing_a_replacement_stops_no_payment():
    for approvals in (None, BLOCKED):
        refused = request(decision="refuse", codes=["policy-owner-no"], replaces=[{}], approvals=approvals)
        assert stage_of(None, None, refused) is Stage.NOT_REPLACED
        assert stage_of(received(BROADCAST), None, refused) is Stage.BROADCAST
    assert stage_of(None, None, request(replaces=[{}], is_asked=True)) is Stage.REPLACING


def test_every_text_of_a_reported_payment_is_escaped():
    text = "a\x1b[2J\n\u202e"
    sent = replace(
        WAITING,
        **dict.fromkeys(
            ("key", "explanation", "summary", "note", "device", "label", "source", "front_end"), text
        ),
        outputs=(replace(WAITING.outputs[0], name=text),),
        attempts=(replace(UNSIGNED, leaf=text, refused_by=(text,)),),
        approvals=(replace(WAITING.approvals[0], node=text, reach=text, waits_for=(text,)),),
        payee_texts=PayeeTexts(text, "not before the receipt"),
    )
    payment = escaped(received(sent))
    assert repr(payment).count(repr(r"a\x1b[2J\n\u202e")) == repr(sent).count(repr(text)) == 15
    assert (payment.status, payment.payee_texts.message) == (Status.AWAITING_APPROVAL, "")


@pytest.mark.parametrize(
    "fields",
    [{"id": "ab"}, {"txid": "<b>"}, {"created_ms": 2**60}, {"confirmations": -1}, {"status": "paid"}],
)
def test_a_reported_payment_outside_its_bounds_is_refused(fields):
    with pytest.raises(ValueError, match="not a valid"):
        decode(encode(replace(WAITING, **fields)), PaymentInfo)
