# tier: ci
"""Resharing among honest members: what it keeps, what it gives, and what it cannot take away."""

from dataclasses import replace
from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from signers.dkg_runs import Run
from signers.reshare_runs import Holders, first, hosts, interpolate, opened, times_g

import frost
from curve import SecretScalar
from frost.reshare import KeyEpoch, ReshareLink, combine, follow, recover_share, verify_certificate

NEW = hosts(2, "x", "y")


@st.composite
def changes(draw, least_t=1):
    """Old holders, and the new ones after a change with any threshold, members, order and dealers."""
    n = draw(st.integers(least_t, 5))
    t = draw(st.integers(least_t, n))
    lowest = min(t, 2)
    names = draw(st.lists(st.integers(0, 8), min_size=lowest, max_size=6, unique=True))
    old = first(t, n, draw(st.integers(0, 1000)))
    return old, old.change(draw(st.integers(lowest, len(names))), hosts(*names), some(draw, t, n))


def some(draw, count, n):
    return draw(st.permutations(range(n)))[:count]


@given(changes(), st.data())
def test_the_key_stays_and_any_new_quorum_signs_for_it(change, data):
    old, new = change
    assert new.thresh_pk == old.thresh_pk
    assert new.epoch.key.t == new.link.transcript.proposal.t
    assert all(share.key == new.epoch.key for share in new.shares)
    assert new.signs_for(old.thresh_pk, some(data.draw, new.epoch.key.t, new.epoch.key.n))


@given(changes(least_t=2), st.data())
def test_too_few_old_and_too_few_new_shares_do_not_give_the_key(change, data):
    old, new = change
    olds, news = (
        {i: side.value(i) for i in some(data.draw, side.epoch.key.t - 1, side.epoch.key.n)} for side in change
    )
    for pooled in (olds | news, news | olds):
        for size in range(1, len(pooled) + 1):
            for positions in combinations(pooled, size):
                assert times_g(interpolate({i: pooled[i] for i in positions})) != old.thresh_pk
    assert not set(old.epoch.key.pubshares) & set(new.epoch.key.pubshares)


def test_twenty_changes_keep_the_key_and_each_link_alone_gives_its_shares():
    chain = [first(2, 3)]
    for step in range(20):
        key = chain[-1].epoch.key
        dealers = [(step + i) % key.n for i in range(key.t)]
        chain.append(chain[-1].change(2 + step % 3, hosts(*range(step, step + 4 + step % 2)), dealers))
    epoch, thresh_pk = chain[0].epoch, chain[0].thresh_pk
    for holders in chain[1:]:
        link = ReshareLink.read(holders.link.to_bytes())
        assert recover_share(thresh_pk, link, holders.hosts[1]).pubshare == holders.epoch.key.pubshares[1]
        epoch = follow(epoch, link)
        assert epoch.id == link.transcript.id
    assert (epoch, epoch.number) == (chain[-1].epoch, 20)
    assert chain[-1].signs_for(thresh_pk, [4, 0, 2])


def test_15_of_20():
    old = first(15, 20)
    new = old.change(15, hosts(*range(5, 25)), range(3, 18))
    assert new.signs_for(old.thresh_pk, range(5, 20))
    assert len(new.link.to_bytes()) == 4587


def test_the_last_of_128_members_deals_and_receives():
    old = first(2, 128)
    new = old.change(2, hosts(*range(1, 129)), [0, 127])
    assert new.signs_for(old.thresh_pk, [0, 127])


def test_a_key_from_key_generation_is_reshared():
    run = Run(2, 3, "reshare")
    keys = [SecretScalar.from_bytes(key) for key in run.keys]
    outputs = run.finish().outputs
    key = frost.validate_threshold_info(frost.ThresholdInfo(2, outputs[0].thresh_pk, outputs[0].pubshares))
    shares = [frost.KeyShare(key, i, output.secshare) for i, output in enumerate(outputs)]
    old = Holders(KeyEpoch(bytes(32), 0, run.params.hostpubkeys, key), keys, shares)
    assert old.change(2, [keys[0], *hosts("x"), keys[2]], [0, 2]).signs_for(key.thresh_pk, [0, 1])


def test_the_same_question_gets_the_same_bytes_in_any_order_of_dealers():
    assert first(2, 3).change(2, NEW, [0, 2]).link == first(2, 3).change(2, NEW, [2, 0]).link


def test_each_proposal_gets_a_new_polynomial_and_nonce():
    """Values of one polynomial that were dealt to different members would add up."""
    old = first(2, 3)
    proposal = old.propose(3, NEW)
    others = [replace(proposal, number=2), replace(proposal, context=bytes(32)), old.propose(3, NEW[::-1])]
    dealt = [old.contributions(each, [0])[0] for each in (proposal, *others)]
    points = [point for each in dealt for point in (each.pubnonce, *each.commitment.ges[1:])]
    assert len(set(points)) == len(points) == 12


def test_a_dealers_secrets_depend_on_both_its_share_and_its_host_key():
    old = first(2, 3)
    proposal = old.propose(2, NEW)
    others = [first(2, 3, "another key"), first(2, 3, keys=hosts("a", "b", "c"))]
    same_id = [replace(other, epoch=replace(other.epoch, id=old.epoch.id)) for other in others]
    assert len({each.contributions(proposal, [0])[0].pubnonce for each in (old, *same_id)}) == 3


def test_certificates_are_checked_without_the_parent():
    old = first(2, 3)
    link = old.change(2, NEW, [0, 1]).link
    transcript = link.transcript
    assert link.is_certified()
    assert verify_certificate(transcript.proposal, 2, transcript.id, link.certificates[2])
    assert transcript == combine(
        old.epoch, transcript.proposal, old.contributions(transcript.proposal, [0, 1])
    )


def test_a_link_derives_its_public_shares_once():
    old = first(2, 3)
    link = ReshareLink.read(old.change(2, NEW, [0, 1]).link.to_bytes())
    assert follow(old.epoch, link).key is recover_share(old.thresh_pk, link, NEW[0]).key
    with pytest.raises(ValueError, match="does not match"):
        recover_share(times_g(5), link, NEW[0])


# The limits. No protocol avoids them while shares can be recovered from unchanged seeds.


def test_t_old_shares_remain_the_key():
    old = first(2, 3)
    new = old.change(3, hosts("a", "b", "c", "d"), [0, 1])
    assert times_g(interpolate({1: old.value(1), 2: old.value(2)})) == new.thresh_pk
    assert old.signs_for(new.thresh_pk, [1, 2])


def test_contributions_to_unfinished_changes_give_the_key_to_a_quorum_of_the_members_they_name():
    old, shares = first(2, 3), {}
    for number, dealer in ((1, 0), (2, 2)):
        proposal = old.propose(2, NEW, number)
        (contribution,) = old.contributions(proposal, [dealer])
        shares[dealer] = interpolate({i: opened(proposal, contribution, i, NEW[i]) for i in (1, 2)})
    assert times_g(interpolate(shares)) == old.thresh_pk
