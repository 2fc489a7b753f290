"""Certificates and verdicts count only for the wallet, entry, state and list that their members signed."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import World, tag_of

from lightning.log.certificates import (
    check_certificate,
    check_certified,
    check_statement,
    check_verdict,
    check_verdicts,
    sign_verdict,
    vouches,
)
from lightning.log.state import State
from lightning.log.steps import Fact, FactKind
from lightning.log.tags import Tag

OTHER = b"x" * 32


@pytest.fixture(scope="module")
def world():
    world = World()
    world.commit()
    return world


def with_first_ack(certificate, **changes):
    return replace(certificate, acks=(replace(certificate.acks[0], **changes), *certificate.acks[1:]))


@pytest.mark.parametrize(
    "alter",
    [
        lambda c: replace(c, height=c.height + 1),
        lambda c: replace(c, entry_hash=OTHER),
        lambda c: replace(c, state_hash=OTHER),
        lambda c: replace(c, acks=c.acks[:2]),
        lambda c: replace(c, acks=(*c.acks[:2], c.acks[0])),
        lambda c: with_first_ack(c, member=6),
        lambda c: with_first_ack(c, head=OTHER),
        lambda c: with_first_ack(c, listed=(OTHER,)),
        lambda c: with_first_ack(c, signature=bytes(64)),
    ],
)
def test_an_altered_certificate_is_refused(world, alter):
    check_certificate(world.group, replace(world.certificate, acks=world.certificate.acks[1:]))
    assert tag_of(check_certificate, world.group, alter(world.certificate)) == Tag.LOG_CERTIFICATE


@pytest.mark.parametrize("change", [{"network": "signet"}, {"wallet_id": b"v" * 16}])
def test_statements_do_not_count_for_another_wallet_of_the_same_members(world, change):
    other, fact = replace(world.group, **change), Fact(OTHER, FactKind.FUNDED)
    assert tag_of(check_certificate, other, world.certificate) == Tag.LOG_CERTIFICATE
    assert tag_of(check_verdicts, other, fact, world.verdicts(fact)) == Tag.LOG_VERDICTS


def test_only_the_first_state_needs_no_certificate(world):
    check_certified(world.group, State(), None)
    assert tag_of(check_certified, world.group, world.state, None) == Tag.LOG_CERTIFICATE
    other = replace(world.state, used_indexes=(1,))
    assert tag_of(check_certified, world.group, other, world.certificate) == Tag.LOG_CERTIFICATE


def test_verdicts_are_of_w_members_on_one_fact(world):
    fact = Fact(OTHER, FactKind.FUNDED)
    verdicts = world.verdicts(fact)
    check_verdicts(world.group, fact, verdicts)
    for subject, given in (
        (Fact(OTHER, FactKind.RESOLVED), verdicts),
        (fact, verdicts[:2]),
        (fact, (*verdicts[:2], verdicts[0])),
        (fact, (*verdicts[:2], replace(verdicts[0], member=3))),
    ):
        assert tag_of(check_verdicts, world.group, subject, given) == Tag.LOG_VERDICTS


def test_a_negative_index_does_not_name_the_last_member_again(world):
    fact = Fact(OTHER, FactKind.FUNDED)
    again = sign_verdict(world.group, fact, -1, world.members[-1].sign)
    assert tag_of(check_verdict, world.group, fact, again) == Tag.LOG_VERDICTS


def test_a_signature_cannot_carry_the_start_of_a_longer_message(world):
    sign = world.members[0].sign
    check_statement(world.group, 0, b"not mine", sign(b"not mine"), "claim")
    assert (
        tag_of(check_statement, world.group, 0, b"mine", sign(b"not mine") + b"not ", "claim")
        == Tag.LOG_VERDICTS
    )


def test_a_member_does_not_vouch_for_a_channel_that_it_lists(world):
    certificate = with_first_ack(world.certificate, listed=(OTHER,))
    assert (vouches(certificate, OTHER), vouches(certificate, bytes(32))) == (3, 4)
