"""A phone keeps its owner's approval of a draft until the request arrives, and checks what the first device says."""

import asyncio

import pytest
from faults.test_phone_says_yes_without_the_invoice import ASKS, anchored, phone_with_drafts
from money.test_phone_remembers import rent, seed_of
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.evil import admit
from worlds.paper_money import a_home
from worlds.spends import STRANGER, payment

from cluster.errors import ClusterError
from cluster.features.phone.device.wallet.paying import Paying
from cluster.features.phone.device.wallet.wallet_acts import Draft, DraftCancel
from cluster.protocol.messages.kinds import Decision, Kind, Propose
from cluster.protocol.requests.service.draft_checks import check_cancel, read_draft
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft
from taproot import WalletPath


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"), policy=ASKS)


@pytest.fixture(autouse=True)
def _impatient_and_anchored(monkeypatch):
    monkeypatch.setattr("cluster.features.phone.device.wallet.paying.PATIENCE_MS", 0)
    monkeypatch.setattr("money.test_phone_remembers.Journal", anchored)


def approve_draft(home, paying):
    draft = asyncio.run(paying.answer(Draft("vault", MINER, "40_000sat")))
    return asyncio.run(paying.pay(draft["spend"], seed_of(home)))


def reopened(home, paying):
    """Lock the phone, and unlock it with nothing of `Paying` but what it stored."""
    asyncio.run(paying.running.take_back())
    paying.running.expects_request = False
    again = Paying(paying.running, paying.journal, paying.world, paying._first.carry)
    asyncio.run(again.resume(seed_of(home)))
    return again


def request_arrives(home, paying, psbt):
    """Have the client request `psbt`, deliver that to the phone, and return the phone's ticket."""
    world, node = home.world, paying.running
    request_id = world.request(home.wallet, psbt).subject.request_id
    assert world.run(lambda: world.node("node0").ticket(request_id) is not None)
    propose = world.coordinator._message_signer.send(
        Kind.PROPOSE,
        node.identity.public,
        Propose(world.node("node0").ticket(request_id).request),
        wallet_id=home.wallet.wallet_id,
        request_id=request_id,
        expires_at_ms=2**50,
    )
    admit(node.node, world.coordinator.me)
    asyncio.run(node.receive(propose.signature + propose.letter))
    asyncio.run(paying.apply_approvals())
    return node.node.ticket(request_id)


def error_code(call):
    with pytest.raises(ClusterError) as raised:
        asyncio.run(call)
    return raised.value.code


def test_a_request_that_arrives_after_the_phone_was_locked_gets_the_approval(home):
    psbt = rent(home, "late")
    paying = phone_with_drafts(home, psbt)
    assert approve_draft(home, paying) == {"id": "", "payment": "ab" * 16}
    paying = reopened(home, paying)
    asyncio.run(paying.running.tick())
    assert request_arrives(home, paying, rent(home, "another")).judgement.decision is Decision.ASK
    assert request_arrives(home, paying, psbt).judgement.decision is Decision.APPROVE


def test_unlocking_the_phone_renews_an_approval_that_waits_for_the_others(home):
    psbt = rent(home, "slow partner")
    paying = phone_with_drafts(home, psbt)
    approve_draft(home, paying)
    ticket = request_arrives(home, paying, psbt)
    asyncio.run(paying.running.take_back())
    assert ticket.judgement.decision is Decision.ASK
    reopened(home, paying)
    assert ticket.judgement.decision is Decision.APPROVE


def test_unlocking_the_phone_leaves_the_share_locked_if_nothing_is_approved(home):
    paying = phone_with_drafts(home)
    request_arrives(home, paying, rent(home, "unanswered"))
    assert not reopened(home, paying).running._vault.is_open


@pytest.mark.parametrize("end", ["deadline", "freeze", "cancel"])
def test_a_stored_approval_ends(home, end):
    psbt = rent(home, end)
    paying = phone_with_drafts(home, psbt, b"")
    if end == "deadline":
        paying._first.carry.deadline_s = paying.world.now().wall_ms // 1000 + 60
    approve_draft(home, paying)
    if end == "deadline":
        clock = paying.world.now
        paying.world.now = lambda: replace(
            clock(), wall_ms=clock().wall_ms + 61_000, monotonic_ms=clock().monotonic_ms + 61_000
        )
    elif end == "freeze":
        asyncio.run(paying.running.ask({"do": "freeze", "wallet": "vault"}))
        asyncio.run(paying.running.ask({"do": "thaw", "wallet": "vault"}, seed_of(home)))
    else:
        draft = asyncio.run(paying.answer(DraftCancel("vault", "ab" * 16)))
        asyncio.run(paying.pay(draft["spend"], seed_of(home)))
    assert request_arrives(home, paying, psbt).judgement.decision is Decision.ASK


def test_a_frozen_wallet_starts_no_payment(home):
    paying = phone_with_drafts(home, *[rent(home, "frozen")] * 2)
    draft = asyncio.run(paying.answer(Draft("vault", MINER, "40_000sat")))
    asyncio.run(paying.running.ask({"do": "freeze", "wallet": "vault"}))
    assert error_code(paying.pay(draft["spend"], seed_of(home))) == "wallet-frozen"
    assert error_code(paying.answer(Draft("vault", MINER, "40_000sat"))) == "wallet-frozen"
    assert not any(isinstance(wish, ConfirmDraft) for wish in paying._first.carry.wishes)


def test_a_frozen_phone_approves_the_cancellation_that_its_owner_confirms(home):
    theft = rent(home, "stolen")
    back = payment(home.wallet, script=home.wallet.public.script(WalletPath(1, 1)), label="stolen")
    paying = phone_with_drafts(home, back)
    request_arrives(home, paying, theft)
    first_device = paying._first.carry
    txid = read_draft(home.wallet, theft, bytes(32)).spend.txid_hex
    first_device.payment = replace(first_device.payment, txid=txid)
    asyncio.run(paying.running.ask({"do": "freeze", "wallet": "vault"}))
    draft = asyncio.run(paying.answer(DraftCancel("vault", "ab" * 16)))
    asyncio.run(paying.pay(draft["spend"], seed_of(home)))
    assert request_arrives(home, paying, back).judgement.decision is Decision.APPROVE


def test_a_cancellation_that_pays_somebody_is_rejected(home):
    paying = phone_with_drafts(home, rent(home, "theft"))
    assert error_code(paying.answer(DraftCancel("vault", "ab" * 16))) == "draft-mismatch"


def test_a_cancellation_may_not_look_like_a_deposit(home):
    paying = phone_with_drafts(home, payment(home.wallet, script=home.wallet.public.script(WalletPath(0, 1))))
    assert error_code(paying.answer(DraftCancel("vault", "ab" * 16))) == "draft-mismatch"


def test_a_cancellation_must_spend_a_coin_of_the_payment(home):
    change = home.wallet.public.script(WalletPath(1, 1))
    paying = phone_with_drafts(
        home, *(payment(home.wallet, script=change, label=coin) for coin in ("another", "its"))
    )
    first_device, psbt = paying._first.carry, rent(home, "its")
    request_arrives(home, paying, psbt)
    txid = read_draft(home.wallet, psbt, bytes(32)).spend.txid_hex
    first_device.payment = replace(first_device.payment, txid=txid)
    assert error_code(paying.answer(DraftCancel("vault", "ab" * 16))) == "cancel-unverified"
    assert asyncio.run(paying.answer(DraftCancel("vault", "ab" * 16)))["on_chain"]


def test_a_coin_that_only_a_bump_added_cancels_nothing(home):
    def spend(**how):
        return read_draft(home.wallet, payment(home.wallet, **how), bytes(32)).spend

    first, bump, cancel = spend(script=STRANGER), spend(script=STRANGER, coins=2), spend()
    with pytest.raises(ClusterError) as error:
        check_cancel(cancel, bump.txid_hex, lambda given: [bump] if given is cancel else [first, bump])
    assert error.value.code == "draft-mismatch"
