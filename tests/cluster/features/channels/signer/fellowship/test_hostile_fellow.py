"""A member takes messages only from its fellows, and a hostile one can neither stop it nor fill its disk."""

import pytest
from msgspec.structs import replace
from worlds.channel_fellows import MSAT, Unhosted
from worlds.channel_members import HOST
from worlds.nested import fresh

from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.features.channels.protocol.members.exchange import Answer, Ask, ShownEntry, Summary
from cluster.features.channels.protocol.members.exits import complete_exit
from cluster.features.channels.protocol.members.orders import (
    NOT_READY,
    AskExit,
    CatchUp,
    ExitOpening,
    Publish,
)
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from cluster.features.channels.signer import fellows
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from lightning.htlc_deadlines import GRACE_BLOCKS
from lightning.log import receiving, validator
from lightning.log.certificates import certificate_of, sign_ack
from lightning.log.openings import sign_opening
from lightning.log.promises import exit_to_open
from lightning.log.steps import Accept
from lightning.log.tags import Tag
from lightning.values import encode
from policy.judging.lightning.channel_tags import EXIT_COIN

HOSTILE, VICTIM = "node0", "node1"


@pytest.fixture(scope="module")
def quiet():
    cluster = Unhosted().accept()
    for name in (HOST, HOSTILE):
        cluster.stop(name)
    return cluster


def faults(cluster, sender=HOSTILE):
    complaints, key = cluster.node(VICTIM).complaints, cluster.seats[sender].identity.public
    return {code for who, code in (*complaints.counts, *complaints.dropped) if who == key}


def asking(cluster):
    return Ask(fresh(), AskExit(cluster.channel_id))


def test_only_a_fellow_is_answered_and_only_about_its_wallet(quiet):
    assert quiet.say(HOSTILE, VICTIM, {"type": "of-a-later-release"}, asking(quiet))[0]["type"] == "answer"
    assert quiet.say(HOSTILE, VICTIM, asking(quiet), wallet_id=fresh()) == []
    assert (quiet.say("client", VICTIM, asking(quiet)), faults(quiet, "client")) == ([], {"letter-stranger"})
    quiet.say(HOST, VICTIM, asking(quiet))
    assert faults(quiet, HOST) == {"letter-role"}


def test_a_node_that_is_no_member_of_the_wallet_is_not_answered(quiet, monkeypatch):
    membership = quiet.member(VICTIM).membership
    others = (bytes(32), *membership.group.members[1:])
    monkeypatch.setattr(channels_of(quiet.node(VICTIM)).fellows, "_members_of", lambda wallet_id: others)
    assert quiet.say(HOSTILE, VICTIM, asking(quiet)) == []


def test_a_fellow_can_neither_replay_nor_give_the_orders_of_a_host(quiet):
    body, key = ChannelPayload(encode([asking(quiet)])), quiet.seats[HOSTILE].identity.public
    signed = quiet.signed(HOSTILE, Kind.CHANNEL_FELLOW, VICTIM, body, wallet_id=quiet.wallet.wallet_id)
    for _ in range(2):
        step = quiet.node(VICTIM).receive(key, signed.letter, signed.signature, quiet.now, quiet.entropy())
        quiet.perform(VICTIM, step)
    quiet.tell(VICTIM, Kind.CHANNEL_ORDERS, body, HOSTILE, wallet_id=quiet.wallet.wallet_id)
    quiet.say(HOSTILE, VICTIM, Ask(fresh(), AskPreimage(fresh())))
    assert faults(quiet) == {"letter-repeated", "letter-role", "letter-form"}


def test_a_flood_is_dropped_holds_up_no_other_fellow_and_stores_nothing(quiet):
    membership, records = quiet.member(VICTIM).membership, len(quiet.seats[VICTIM].disk)
    forged = CatchUp(replace(membership.state, height=10**6), membership.certificate)
    junk = (
        forged,
        Publish(quiet.channel_id, fresh()),
        Summary(0, preimages=(fresh(),), secrets=(fresh(), bytes(32))),
    )
    answers = sum(len(quiet.say(HOSTILE, VICTIM, *junk, *[asking(quiet)] * 100)) for _ in range(6))
    assert 300 < answers < 410 and len(quiet.seats[VICTIM].disk) == records
    padding = {"type": "padding", "bytes": bytes(fellows.MAX_PAYLOAD_BYTES - 1_000)}
    link, key = channels_of(quiet.node(VICTIM)).fellows, quiet.seats[HOSTILE].identity.public
    before = link.dropped[key]
    for _ in range(fellows.BURST_S + 2):
        quiet.say(HOSTILE, VICTIM, padding)
    assert link.dropped[key] > before
    quiet.stop("node2")
    assert quiet.say("node2", VICTIM, asking(quiet))[0]["type"] == "answer"
    quiet.advance(1_000 * fellows.BURST_S)


def test_a_fellow_that_lies_and_asks_for_nonces_at_every_turn_stops_no_exit_and_no_claim():
    cluster = Unhosted().accept()
    _, htlc = cluster.hold_payment()
    commitment, honest = cluster.channel.ours[-1], cluster.node_names[1:]
    for name in (HOST, HOSTILE):
        cluster.stop(name)
    cluster.listen(VICTIM).mine_to(htlc.expiry + GRACE_BLOCKS)
    [answer, *_] = cluster.say(HOSTILE, VICTIM, asking(cluster))
    assert answer["reply"]["tag"] == NOT_READY and not cluster.opened()
    deliver, lies = cluster.deliver, []

    def meddle(envelope):
        items = cluster.items(envelope) if envelope.kind is Kind.CHANNEL_FELLOW else ()
        for item in items if envelope.addressee == HOSTILE else ():
            wrong = ExitOpening(replace(commitment, presignature=fresh()), cluster.group.key)
            if item["type"] == "ask":
                lies.append(item)
                cluster.say(HOSTILE, envelope.sender, Answer(item["session"], wrong))
            elif item["type"] == "summary" and not item.get("is_reply"):
                cluster.say(HOSTILE, envelope.sender, item | {"is_reply": True})
        deliver(envelope)
        for name in honest if any(item["type"] in ("ask", "answer") for item in items) else ():
            for claim in cluster.member(name).claiming.report(cluster.now).claims:
                if envelope.addressee != HOSTILE:
                    signers = 0, cluster.node_names.index(name)
                    cluster.say(HOSTILE, name, Ask(fresh(), AskClaimNonces(claim, signers)))

    cluster.deliver = meddle
    cluster.confirms()
    cluster.confirms()
    assert {lie["order"]["type"] for lie in lies} == {"ask-exit", "ask-claim-nonces"}


def test_an_entry_that_only_a_hostile_fellow_has_acknowledged_forces_no_exit_and_displaces_no_other():
    cluster = Unhosted().accept()
    group, expiry = cluster.group, cluster.blocks.tip + 147
    cluster.peer.pay(cluster.invoice(MSAT).invoice, expiry)
    entry, membership = cluster.take_entry(Accept), cluster.member(VICTIM).membership
    cluster.stop(HOSTILE)
    cluster.command(VICTIM, cluster.newest)
    cluster.mine_to(expiry - receiving.EXIT_BLOCKS)

    def show(entry, member, signer=HOSTILE):
        state = validator.apply(group, membership.state, entry)
        ack = sign_ack(group, entry, state, member, bytes(32), (), cluster.seats[signer].identity.sign)
        cluster.say(HOSTILE, VICTIM, ShownEntry(entry, certificate_of(group, entry, state, (ack,))))
        return len(membership.shown), cluster.member(VICTIM).exits.is_wanted(cluster.channel_id)

    assert [show(entry, 0), show(replace(entry, steps=()), 0), show(entry, 2)] == [(1, False)] * 3
    assert show(entry, 2, "node2") == (1, True)


def test_rivals_of_one_commitment_with_other_htlc_signatures_are_stored_once_and_give_one_exit():
    cluster = Unhosted().accept()
    asks = ChannelPayload(encode(Request(CloseChannel(cluster.channel_id, True, 0))))
    request = cluster.signed("client", Kind.CHANNEL_REQUEST, HOST, asks, wallet_id=cluster.wallet.wallet_id)
    order = AskExit(cluster.channel_id, request)
    cluster.stop(HOST)
    first, second = (cluster.command(name, order) for name in (HOSTILE, VICTIM))
    membership = cluster.member(VICTIM).membership
    channel, rival = membership.state.channels[0], replace(first.commitment, htlc_signatures=(bytes(64),))
    assert complete_exit(cluster.group, channel, {0: replace(first, commitment=rival), 1: second})
    state = replace(membership.state, channels=(replace(channel, ours=(rival,)),))
    held = replace(membership.promises, state=state)
    assert exit_to_open(cluster.group, held, channel.id) in held.opened


@pytest.fixture
def accepted():
    """A 3-of-4 in which only the victim knows that an HTLC is accepted, and what shows it k openings."""
    cluster = Unhosted(3, 4).accept()
    expiry = cluster.blocks.tip + 147
    cluster.peer.pay(cluster.invoice(MSAT).invoice, expiry)
    order = cluster.take_over(lambda order: isinstance(order, AskPreimage))
    invoice, group = cluster.newest.state.accepted[0].invoice, cluster.group

    def refusal_after(member=None, signer=None):
        if member is not None:
            sign = cluster.seats[signer or f"node{member}"].identity.sign
            shown = (order.payment_hash, (sign_opening(group, invoice, group.key, member, sign),))
            cluster.say(HOSTILE, VICTIM, Summary(0, openings=(shown,)))
        return getattr(cluster.command(VICTIM, cluster.newest, order), "tag", None)

    return cluster, expiry - receiving.blocks_needed(group), refusal_after


def test_each_signed_opening_of_another_member_gives_12_blocks_and_is_passed_on_after_a_restart(accepted):
    cluster, last_tip, refusal_after = accepted
    cluster.mine_to(last_tip + 13)
    assert [refusal_after(), refusal_after(0), refusal_after(0)] == [Tag.HTLC_IN_TIME] * 3
    assert (refusal_after(2, HOSTILE), refusal_after(2)) == (Tag.HTLC_IN_TIME, None)
    cluster.snapshot(VICTIM)
    cluster.restart(VICTIM)
    cluster.cut_off = {HOSTILE, "node2"}
    cluster.mine(23)
    cluster.listen("node3")
    assert cluster.run(lambda: cluster.member("node3").membership.preimages_opened, ms=40_000)
    assert len(*(each.shown for each in cluster.member("node3").membership.preimages_opened)) == 3


def test_a_close_counts_only_if_it_is_older_than_the_shown_openings_allow(accepted):
    cluster, _, refusal_after = accepted
    cluster.blocks.offer(cluster.peer.commitment_tx())
    cluster.mine(13)
    assert [refusal_after(), refusal_after(0), refusal_after(2)] == [Tag.HTLC_IN_TIME] * 2 + [None]


def test_a_lack_of_coins_refuses_no_opening_once_the_payer_may_have_the_preimage(accepted):
    cluster, _, refusal_after = accepted
    cluster.blocks.unspent = {}
    cluster.mine()
    assert [refusal_after(), refusal_after(0), refusal_after(2)] == [EXIT_COIN, EXIT_COIN, None]
