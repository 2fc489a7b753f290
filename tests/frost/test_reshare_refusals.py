"""What resharing refuses: wrong arguments, forged links and malformed bytes."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from signers.reshare_runs import certified, first, host, hosts, pubkeys, signed, times_g

from curve import N, Point
from frost.reshare import (
    ReshareLink,
    ReshareProposal,
    UnsignedContribution,
    accuse,
    certify,
    combine,
    convicts,
    deal,
    follow,
    make_link,
    read_contribution,
    recover_share,
    verify_certificate,
)

OLD = first(2, 3)
NEW = hosts(2, "x", "y")
KEYS = pubkeys(NEW)
PROPOSAL = OLD.propose(2, NEW)
CHOSEN = OLD.contributions(PROPOSAL, [0, 2])
LINK = OLD.finish(PROPOSAL, CHOSEN, NEW).link
TRANSCRIPT = LINK.transcript


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


def link_for(proposal, dealers=(0, 2), old=OLD, new=NEW):
    """Return a link in which every signature is valid, whatever else is wrong."""
    transcript = replace(
        TRANSCRIPT,
        proposal=proposal,
        dealers=dealers,
        nonconst=TRANSCRIPT.nonconst[: proposal.t - 1],
        pubnonces=(Point.GENERATOR,) * len(dealers),
    )
    consents = [signed(old.hosts[dealer % 3], "consent", proposal, dealer) for dealer in dealers]
    return certified(transcript, consents, new)


@pytest.mark.parametrize(
    "fields",
    [
        {"parent": bytes(31)},
        {"context": bytes(33)},
        {"number": -1},
        {"number": 2**64},
        {"t": 0},
        {"t": 4},
        {"hostpubkeys": ()},
        {"hostpubkeys": pubkeys(hosts(*range(129)))},
        {"hostpubkeys": (*KEYS, KEYS[0])},
        {"hostpubkeys": (*KEYS, flipped(KEYS[0], 0))},
        {"hostpubkeys": (*KEYS, bytes(33))},
        {"hostpubkeys": (*KEYS, b"\x02" + bytes(32))},
        {"hostpubkeys": (*KEYS, times_g(5).xonly())},
    ],
)
def test_an_invalid_proposal_cannot_be_made(fields):
    with pytest.raises(ValueError, match=r"must be|not 1 <= t|same host key|not a point"):
        replace(PROPOSAL, **fields)


def test_the_highest_number_is_a_proposal():
    proposal = replace(PROPOSAL, number=2**64 - 1)
    assert ReshareProposal.read(proposal.to_bytes()) == proposal


@pytest.mark.parametrize("fields", [{"id": bytes(31)}, {"hostpubkeys": KEYS[:2]}])
def test_an_invalid_epoch_cannot_be_made(fields):
    with pytest.raises(ValueError, match="epoch"):
        replace(OLD.epoch, **fields)


@pytest.mark.parametrize(
    ("fields", "reason"),
    [({"parent": bytes(32)}, "another epoch"), ({"number": 0}, "not above"), ({"t": 1}, "threshold of 1")],
)
def test_every_step_refuses_a_proposal_that_may_not_follow_the_epoch(fields, reason):
    proposal = replace(PROPOSAL, **fields)
    for step in (
        lambda: OLD.deal(0, proposal),
        lambda: OLD.read(proposal, CHOSEN[0].raw),
        lambda: combine(OLD.epoch, proposal, CHOSEN),
        lambda: certify(OLD.epoch, proposal, CHOSEN, NEW[0]),
        lambda: follow(OLD.epoch, link_for(proposal)),
    ):
        with pytest.raises(ValueError, match=reason):
            step()


def test_a_threshold_of_1_may_stay():
    old = first(1, 2)
    assert old.change(1, NEW, [1]).signs_for(old.thresh_pk, [2])


def test_only_a_member_of_the_epoch_deals():
    with pytest.raises(ValueError, match="share is not"):
        deal(OLD.epoch, first(2, 3, "another key").shares[0], OLD.hosts[0], PROPOSAL)
    with pytest.raises(ValueError, match="host key is not"):
        deal(OLD.epoch, OLD.shares[0], OLD.hosts[1], PROPOSAL)


def test_a_dealer_is_not_blamed_when_the_reader_lacks_its_public_share():
    key = replace(OLD.epoch.key, pubshares=(None, *OLD.epoch.key.pubshares[1:]))
    with pytest.raises(ValueError, match="unknown") as caught:
        read_contribution(replace(OLD.epoch, key=key), PROPOSAL, CHOSEN[0].raw)
    assert caught.type is ValueError


def test_only_a_new_member_certifies_recovers_and_accuses():
    for step in (
        lambda: certify(OLD.epoch, PROPOSAL, CHOSEN, host(0)),
        lambda: recover_share(OLD.thresh_pk, LINK, host(0)),
        lambda: accuse(PROPOSAL, CHOSEN[0], host(0)),
    ):
        with pytest.raises(ValueError, match="not one of the new members"):
            step()


@pytest.mark.parametrize("dealers", [(), (0,), (0, 0), (0, 1, 2)])
def test_exactly_t_different_dealers_are_combined(dealers):
    with pytest.raises(ValueError, match=r"exactly 2|different"):
        combine(OLD.epoch, PROPOSAL, OLD.contributions(PROPOSAL, dealers))


def test_contributions_to_different_proposals_are_not_mixed():
    mixed = [CHOSEN[0], *OLD.contributions(replace(PROPOSAL, number=2), [2])]
    with pytest.raises(ValueError, match="another proposal"):
        combine(OLD.epoch, PROPOSAL, mixed)
    with pytest.raises(ValueError, match="another proposal"):
        make_link(TRANSCRIPT, mixed, LINK.certificates)


def test_a_link_is_made_only_from_all_its_parts():
    with pytest.raises(ValueError, match="not those of"):
        make_link(TRANSCRIPT, OLD.contributions(PROPOSAL, [0, 1]), LINK.certificates)
    with pytest.raises(ValueError, match="3 certificates"):
        make_link(TRANSCRIPT, CHOSEN, LINK.certificates[:2])
    with pytest.raises(ValueError, match="64 bytes"):
        make_link(TRANSCRIPT, CHOSEN, [*LINK.certificates[:2], bytes(63)])
    for name in ("nonconst", "pubnonces", "ciphertexts"):
        with pytest.raises(ValueError, match="wrong number"):
            replace(TRANSCRIPT, **{name: getattr(TRANSCRIPT, name) * 2})


@pytest.mark.parametrize("dealers", [(), (0,), (0, 0), (2, 0), (0, 3), (0, 1, 2)])
def test_a_link_needs_the_consent_of_exactly_t_different_old_members(dealers):
    follow(OLD.epoch, link_for(PROPOSAL))
    with pytest.raises(ValueError, match=r"exactly 2|different"):
        follow(OLD.epoch, link_for(PROPOSAL, dealers))


@pytest.mark.parametrize("dealers", [(), (0, 0), (2, 0), (0, 128)])
def test_a_transcript_has_one_encoding_of_its_dealers(dealers):
    with pytest.raises(ValueError, match="different"):
        replace(TRANSCRIPT, dealers=dealers, pubnonces=(Point.GENERATOR,) * len(dealers))


def test_new_members_alone_cannot_make_a_link():
    for consents in (link_for(replace(PROPOSAL, number=2)).consents, (LINK.consents[0], bytes(64))):
        link = certified(TRANSCRIPT, consents, NEW)
        assert link.is_certified()
        with pytest.raises(ValueError, match="did not consent"):
            follow(OLD.epoch, link)


def test_one_consent_does_not_count_for_a_host_key_and_its_negative():
    """Key generation allows such a pair, and BIP 340 verifies both alike."""
    old = first(2, 3, keys=(host(0), host(0).negate(), host(2)))
    link = link_for(old.propose(2, NEW), (0, 1), old)
    follow(old.epoch, link)
    with pytest.raises(ValueError, match="member 1 did not consent"):
        follow(old.epoch, replace(link, consents=(link.consents[0],) * 2))


@pytest.mark.parametrize("position", range(3))
def test_a_link_needs_every_new_member(position):
    certificates = list(LINK.certificates)
    certificates[position] = certificates[position - 1]
    link = replace(LINK, certificates=tuple(certificates))
    assert not link.is_certified()
    with pytest.raises(ValueError, match="not every new member"):
        follow(OLD.epoch, link)
    with pytest.raises(ValueError, match="did not sign"):
        recover_share(OLD.thresh_pk, link, NEW[position])


def test_a_certificate_is_for_one_proposal_position_transcript_and_purpose():
    good = {"proposal": PROPOSAL, "position": 2, "transcript_id": TRANSCRIPT.id}
    good["signature"] = LINK.certificates[2]
    assert verify_certificate(**good)
    for wrong in (
        {"proposal": replace(PROPOSAL, number=2)},
        *({"position": position} for position in (-1, 1, 3, 256)),
        {"transcript_id": bytes(32)},
        {"transcript_id": b""},
        {"signature": b""},
        {"signature": signed(NEW[2], "contribution", PROPOSAL, 2, TRANSCRIPT.id)},
    ):
        assert not verify_certificate(**good | wrong)


def test_a_contribution_to_another_proposal_blames_nobody():
    with pytest.raises(UnsignedContribution):
        OLD.read(replace(PROPOSAL, context=bytes(32)), CHOSEN[0].raw)


def damaged(data):
    """Yield `data` with each byte changed, cut at each length, and extended."""
    for at in range(len(data)):
        yield flipped(data, at)
        yield data[:at] + bytes([data[at] ^ 0xFF]) + data[at + 1 :]
        yield data[:at]
    yield from (data + bytes(size) for size in (1, 33, 64))


def test_no_damage_to_a_contribution_blames_its_dealer():
    for raw in damaged(CHOSEN[0].raw):
        with pytest.raises(UnsignedContribution):
            OLD.read(PROPOSAL, raw)


def test_no_damaged_link_is_followed():
    for data in damaged(LINK.to_bytes()):
        with pytest.raises(ValueError):
            follow(OLD.epoch, ReshareLink.read(data))


def test_a_damaged_proposal_is_refused_or_has_another_id():
    for data in damaged(PROPOSAL.to_bytes()):
        try:
            proposal = ReshareProposal.read(data)
        except ValueError:
            continue
        assert proposal.to_bytes() == data
        assert proposal.id != PROPOSAL.id


def test_a_link_has_no_second_encoding_of_a_ciphertext_and_no_nonce_at_infinity():
    data = LINK.to_bytes()
    with pytest.raises(ValueError, match="group order"):
        ReshareLink.read(data.replace(TRANSCRIPT.ciphertexts[0].to_bytes(), N.to_bytes(32)))
    with pytest.raises(ValueError, match="not a point"):
        ReshareLink.read(data.replace(TRANSCRIPT.pubnonces[0].to_bytes(), bytes(33)))


@st.composite
def spliced(draw, data):
    start = draw(st.integers(0, len(data)))
    end = draw(st.integers(start, min(start + 70, len(data))) | st.just(len(data)))
    same_size = st.binary(min_size=end - start, max_size=end - start) | st.just(bytes(end - start))
    return data[:start] + draw(st.binary(max_size=70) | same_size) + data[end:]


@given(spliced(LINK.to_bytes()))
def test_any_link_that_parses_is_canonical_and_raises_only_value_errors(data):
    try:
        link = ReshareLink.read(data)
    except ValueError:
        return
    assert link.to_bytes() == data
    for step in (lambda: follow(OLD.epoch, link), lambda: recover_share(OLD.thresh_pk, link, NEW[0])):
        try:
            step()
        except ValueError:
            assert data != LINK.to_bytes()
        else:
            assert link.transcript == TRANSCRIPT


@given(st.binary(max_size=800))
def test_arbitrary_bytes_are_refused(data):
    with pytest.raises(ValueError):
        ReshareLink.read(data)
    with pytest.raises(UnsignedContribution):
        OLD.read(PROPOSAL, data)
    assert not convicts(PROPOSAL, CHOSEN[0], data)
