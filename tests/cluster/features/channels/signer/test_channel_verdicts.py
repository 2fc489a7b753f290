"""A member's verdicts on opening and closing, under the built-in policy and on real nodes."""

import pytest
from msgspec.structs import replace
from worlds.channel_gate import DAY_MS, EXIT_SATS, PEER_ID, SATS, GateWorld
from worlds.nested import fresh

from cluster.features.channels.protocol.clients.requests import Query, TryChannel
from cluster.features.channels.protocol.members.orders import (
    BEHIND,
    NOT_READY,
    AskClose,
    AskExit,
    AskVerdict,
    TryProposal,
)
from cluster.features.channels.signer.judging import MAX_VERDICTS_AN_HOUR
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.records.table import note
from cluster.signer.node.owner_commands import Freeze, PolicyProposed, Suspend
from lightning.book import BOOK_TAG
from lightning.log.certificates import check_verdict
from lightning.log.steps import Drop
from lightning.log.tags import Tag
from policy.judging.lightning import channel_tags as tags

MOST = 16_000_000


@pytest.fixture(scope="module")
def shared():
    """A world for refusals, which change nothing."""
    return GateWorld()


@pytest.fixture
def world():
    return GateWorld(coins=(200_000_000,))


def verdicts(world, count, name="node0", **changes):
    return [world.refusal(world.ask(world.proposal(**changes)), name) for _ in range(count)]


def suspend(world, party):
    world.answer("node0", Suspend(world.seats[party].identity.public))


@pytest.mark.parametrize("we_fund", [True, False])
def test_the_built_in_policy_approves_the_terms_that_members_wish_for(world, we_fund):
    order = world.ask(world.proposal(we_fund=we_fund))
    verdict = world.order("node1", order).verdict
    check_verdict(world.group, order.proposal, verdict)
    stored = len(world.seats["node1"].disk)
    assert world.order("node1", order).verdict == verdict
    assert len(world.seats["node1"].disk) == stored


def bounds(world, **changes):
    return {"bounds": replace(world.proposal().bounds, **changes)}


REFUSED = {
    "too large": (lambda w: {"sats": MOST + 1}, tags.FUNDING_MAX),
    "too large from a peer": (lambda w: {"sats": MOST + 1, "we_fund": False}, tags.FUNDING_MAX),
    "too small from a peer": (lambda w: {"sats": 99_999, "we_fund": False}, tags.ACCEPT),
    "a gift": (lambda w: {"push_msat": 1}, tags.NO_PUSH),
    "another client deals": (lambda w: {"book": w.header("other")}, tags.DEALER),
    "the host deals": (lambda w: {"book": w.header("coord")}, tags.DEALER),
    "a forged book": (lambda w: {"book": replace(w.header(), root=fresh())}, BOOK_TAG),
    "a short delay": (lambda w: {"limits": replace(w.proposal().limits, delay=1_007)}, tags.DELAY),
    "a long delay": (lambda w: bounds(w, max_delay=2_017), tags.DELAY),
    "a large reserve": (lambda w: bounds(w, max_reserve_sats=200_001), tags.TERMS),
    "a high fee cap": (lambda w: bounds(w, max_feerate=2_501), tags.TERMS),
    "an address beyond the gap": (lambda w: {"closing_index": w.wallet.public.gap_limit}, tags.CHANGE_GAP),
    "a start after the tip": (lambda w: {"birth_height": w.tip + 2}, NOT_READY),
    "a verdict for ever": (lambda w: {"last_height": w.state.height + 10_001}, BEHIND),
}


@pytest.mark.parametrize("case", REFUSED)
def test_a_proposal_outside_the_policy_is_refused(shared, case):
    changes, tag = REFUSED[case]
    assert verdicts(shared, 1, **changes(shared)) == [tag]
    assert not shared.member("node0").judging.decisions.approved


@pytest.mark.parametrize(
    "changes",
    [{"sats": SATS + 1}, {"peer": b"\x03" + PEER_ID[1:]}, {"channel": b"c" * 32}, {"closing_index": 1}],
)
def test_the_host_cannot_change_what_the_client_asked_for(shared, changes):
    order = shared.ask(shared.proposal())
    assert shared.refusal(replace(order, proposal=replace(order.proposal, **changes))) == tags.REQUEST


def trial(world, **changes):
    """Return the host's trial of a channel, with these changes to what the client asked for."""
    request = world.asked(TryChannel(PEER_ID, "127.0.0.1:9735", SATS))
    return TryProposal(world.proposal(**changes), request)


@pytest.mark.parametrize("changes", [{"sats": SATS + 1}, {"peer": b"\x03" + PEER_ID[1:]}, {"we_fund": False}])
def test_the_host_cannot_try_another_channel_than_the_client_asked_for(shared, changes):
    assert shared.refusal(trial(shared, **changes)) == tags.REQUEST


def test_only_a_clients_fresh_request_for_this_wallet_opens_a_channel(shared):
    proposal = shared.proposal()
    good = shared.asked_to_open(proposal)
    for request in (
        None,
        replace(good, signature=bytes(64)),
        shared.asked(Query(), proposal.channel),
        shared.asked_to_open(proposal, life_ms=-1),
        shared.asked_to_open(proposal, wallet_id=b"w" * 32),
    ):
        assert shared.refusal(AskVerdict(proposal, request)) == tags.REQUEST
    assert shared.refusal(shared.ask(proposal, client="coord")) == tags.CLIENT


def test_a_policy_without_the_section_refuses_with_advice(world):
    order, text = world.ask(world.proposal()), world.node("node0").policies.profiles.in_force(world.id).text
    world.set_policy(text[text.index("channels:\n") : text.index("limits:")], "")
    refused = world.order("node0", order)
    assert refused.tag == tags.CHANNEL
    assert "assent policy new channels" in refused.reason
    assert world.member("node0").judging.wishes() is None


def test_raising_a_cap_waits_for_the_cooldown(world):
    text = world.node("node0").policies.profiles.in_force(world.id).text
    world.answer("node0", PolicyProposed(text.replace("max: 0.16btc", "max: 0.2btc"), world.id))
    assert world.id in world.node("node0").policies.own.pending
    assert verdicts(world, 1, sats=MOST + 1) == [tags.FUNDING_MAX]


def test_pending_proposals_cannot_pass_a_dealers_cap_together_even_after_a_restart(world):
    assert verdicts(world, 3, sats=MOST, we_fund=False) == [None] * 3
    world.snapshot("node0")
    world.restart("node0")
    world.show_chain()
    assert verdicts(world, 1, sats=2_000_001) == [tags.DEALER]
    assert verdicts(world, 1, sats=2_000_000) == [None]


def test_retries_with_one_book_count_once(world):
    assert verdicts(world, 5, sats=MOST, book=world.header()) == [None] * 5
    assert verdicts(world, 3, sats=MOST) == [None, None, tags.VELOCITY_FUNDING]


def test_a_host_that_alternates_quorums_stays_within_the_budget():
    world = GateWorld(3, 4, coins=(200_000_000,))
    approved = 0
    for pair in [("node0", "node1"), ("node1", "node2"), ("node0", "node2")] * 3:
        order = world.ask(world.proposal(sats=10_000_000))
        approved += 10_000_000 * all(world.refusal(order, name) is None for name in pair)
    assert 30_000_000 <= approved <= 50_000_000


def test_a_dropped_channel_frees_the_budget_and_a_funded_one_only_with_time(world):
    world.set_policy("7d, sum: 0.5btc", "7d, sum: 0.015btc")
    world.begin()
    assert verdicts(world, 1) == [tags.VELOCITY_FUNDING]
    world.commit(Drop(world.opening.channel))
    funding = world.pending()
    assert world.sign(funding)
    assert verdicts(world, 1) == [tags.VELOCITY_FUNDING]
    world.advance(7 * DAY_MS)
    assert verdicts(world, 1) == [None]


def test_peers_have_a_quota_and_can_be_named_or_turned_away(world):
    assert verdicts(world, 10, we_fund=False) == [None] * 9 + [tags.QUOTA]
    world.advance(7 * DAY_MS)
    world.set_policy("from: anyone", f"from: [node:{PEER_ID.hex()}]")
    assert verdicts(world, 1, we_fund=False) == [None]
    assert verdicts(world, 1, we_fund=False, peer=b"\x03" + PEER_ID[1:]) == [tags.ACCEPT]
    world.set_policy("  accept:", "  # accept:")
    assert verdicts(world, 1, we_fund=False) == [tags.ACCEPT]
    assert not world.member("node0").judging.wishes().peers_may_open


def test_a_host_cannot_fill_a_members_disk_with_verdicts(world):
    assert verdicts(world, MAX_VERDICTS_AN_HOUR + 1, book=world.header())[-2:] == [None, tags.QUOTA]


@pytest.mark.parametrize(("we_fund", "needed"), [(True, SATS + EXIT_SATS), (False, EXIT_SATS)])
def test_no_channel_opens_without_a_coin_for_its_exit(we_fund, needed):
    world = GateWorld(coins=(needed - 1,))
    assert verdicts(world, 1, we_fund=we_fund) == [tags.EXIT_COIN]
    world.give(1)
    assert verdicts(world, 2, we_fund=we_fund) == [None, tags.EXIT_COIN]


def test_a_member_without_a_view_of_the_chain_is_not_ready(world):
    world.restart("node0")
    assert verdicts(world, 1) == verdicts(world, 1, birth_height=1) == [NOT_READY]
    assert world.refusal(trial(world)) == NOT_READY
    world.show_chain()
    assert verdicts(world, 1) == [None]
    assert world.refusal(trial(world)) is None


def test_a_used_book_or_an_old_start_gets_no_verdict(world):
    world.begin()
    assert verdicts(world, 1, book=world.book.header) == [Tag.ONCE]
    assert verdicts(world, 1, last_height=0) == [Tag.LOG_VERDICTS]
    world.tip += 1_009
    world.show_chain()
    assert verdicts(world, 1, birth_height=world.tip - 1_009) == [tags.TERMS]


def test_a_suspended_dealer_is_not_trusted(world):
    suspend(world, "client")
    assert world.refusal(world.ask(world.proposal(), client="other")) == tags.DEALER


STOPS = {
    "a freeze": (lambda w: w.answer("node0", Freeze(w.id)), tags.FROZEN, tags.FROZEN),
    "a suspension": (lambda w: suspend(w, "other"), tags.CLIENT, tags.CLIENT),
    "receive_only": (
        lambda w: w.set_policy("receive_only: false", "receive_only: true"),
        tags.RECEIVE_ONLY,
        None,
    ),
    "opened_by": (lambda w: w.set_policy("  max:", "  opened_by: client\n  max:"), tags.CLIENT, None),
}


@pytest.mark.parametrize("case", STOPS)
def test_what_stops_our_openings_stops_no_forced_close(world, case):
    stop, opening_tag, closing_tag = STOPS[case]
    world.pending()
    channel = world.opening.channel
    stop(world)
    assert world.refusal(world.ask(world.proposal(), client="other")) == opening_tag
    assert world.refusal(AskClose(channel, world.asked_to_close(channel, client="other"))) == closing_tag
    assert world.refusal(AskExit(channel, world.asked_to_close(channel, force=True, client="other"))) is None


def test_a_close_needs_a_named_clients_request_for_exactly_that_close(world):
    world.pending()
    channel, ask = world.opening.channel, world.asked_to_close
    world.set_policy("  max:", "  closed_by: client\n  max:")
    assert world.refusal(AskClose(channel, ask(channel, fee_sats=20_000))) is None
    assert world.refusal(AskClose(channel, ask(channel, fee_sats=20_001))) == tags.CLOSE_FEE
    assert world.refusal(AskClose(channel, ask(fresh()))) == tags.REQUEST
    assert world.refusal(AskClose(channel, ask(channel, force=True))) == tags.REQUEST
    assert world.refusal(AskExit(channel, ask(channel))) == tags.REQUEST
    assert world.refusal(AskExit(channel, ask(channel, force=True, client="other"))) == tags.CLIENT
    assert world.refusal(AskExit(channel, ask(channel, force=True, client="coord"))) == tags.CLIENT


def test_a_distant_closing_address_is_refused_however_many_were_used():
    world = GateWorld()
    world.write("node0", note(UsedRecord(0, 0, 900), world.wallet.wallet_id))
    world.restart("node0")
    assert world.node("node0").keygen.wallets[world.wallet.wallet_id].next_change == 900
    assert verdicts(world, 1, closing_index=1_000) == [tags.CHANGE_GAP]
