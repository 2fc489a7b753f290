"""When the members change, only an old one with all its records vouches for the past, and only for a possible one."""

import pytest
from msgspec.structs import replace
from worlds.channel_changes import dealt
from worlds.channel_returns import roll_back
from worlds.nested import fresh

from cluster.features.channels.protocol.members.handover import AskPastHtlcs, AskRetirements, ShowPastHtlcs
from cluster.features.channels.protocol.members.orders import Done, Judged
from cluster.features.channels.protocol.members.payment_orders import AskLapsed
from cluster.features.channels.signer.storing.continuity import RECORDS_LOST
from lightning.log.tags import Tag
from lightning.values import MAX_HTLCS
from policy.judging.lightning.channel_tags import PAYMENT_LAPSED


def handed_over():
    cluster = dealt()
    cluster.show(cluster.withhold(), *cluster.node_names)
    return cluster


@pytest.fixture(scope="module")
def cluster():
    return handed_over()


def shown(cluster, change):
    """Return the newcomer's reply to a page that an old member has changed and then signed."""
    member, page = cluster.member("node1"), cluster.command("node1", AskPastHtlcs(cluster.channel_id, 0))
    page = replace(page, **change(page))
    message = page.message(member.retiring.old_group(), member.membership.state.epoch)
    return cluster.command("new", ShowPastHtlcs(replace(page, signature=member.membership.sign(message))))


def outputs(count):
    return tuple((True, fresh(), 500) for _ in range(count))


PAGES = {
    "a commitment that is not revoked": (lambda page: {"end": page.end + 1}, Tag.LOG_ORDER),
    "one commitment twice": (lambda page: {"outputs": ((0, outputs(1)), (0, outputs(1)))}, Tag.HTLC_COUNT),
    "too many outputs": (lambda page: {"outputs": ((0, outputs(2 * MAX_HTLCS + 1)),)}, Tag.HTLC_COUNT),
}


@pytest.mark.parametrize("case", PAGES)
def test_a_newcomer_stores_nothing_of_an_impossible_page(cluster, case):
    change, tag = PAGES[case]
    stored = len(cluster.seats["new"].disk)
    assert shown(cluster, change).tag == tag
    assert cluster.seats["new"].disk[stored:] == []


def test_a_newcomer_takes_as_many_outputs_as_a_commitment_can_have():
    assert shown(handed_over(), lambda page: {"outputs": ((0, outputs(2 * MAX_HTLCS)),)}) == Done()


def test_a_newcomer_signs_no_page(cluster):
    assert cluster.command("new", AskPastHtlcs(cluster.channel_id, 0)).tag == Tag.LOG_STEP


def test_an_old_member_that_has_lost_records_gives_no_retirement_and_no_page():
    cluster = dealt()
    disk, certified = list(cluster.seats["node1"].disk), cluster.withhold()
    roll_back(cluster, "node1", disk)
    cluster.show(certified, *cluster.node_names)
    for order in (AskRetirements(), AskPastHtlcs(cluster.channel_id, 0)):
        assert cluster.command("node1", order).tag == RECORDS_LOST


def test_a_newcomer_states_no_lapse_of_a_payment_that_may_be_from_before_it_joined():
    cluster = dealt().resume()
    _, request = cluster.order(cluster.peer_invoice(1_000_000)[0], entries=-1)
    assert cluster.command("new", AskLapsed(request)).tag == PAYMENT_LAPSED
    assert isinstance(cluster.command("node0", AskLapsed(request)), Judged)
