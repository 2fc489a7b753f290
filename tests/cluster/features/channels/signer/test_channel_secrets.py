# tier: quick
"""Members' nonces and parts for channels, and the public side that combines them."""

import pytest
from msgspec.structs import replace
from worlds.channel_signers import BOOK_ID, CHANNEL, INDEX, LEADER, Members
from worlds.nested import SHAPES, fresh, number, quorums, scalar

from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.features.channels.signer.secrets import EXIT, MAX_CLAIMS, ChannelSecrets
from cluster.features.phone.device.vault import LentVault, locked
from cluster.protocol.wallets.frost import FrostShare
from cluster.signer.node.vault import NoncesGone, Vault
from curve import Point, Scalar, schnorr_verify
from frost import InvalidContributionError
from frost.locks import unlock
from lightning.book import Purpose, lock_label
from lightning.keys import Role, base_path, revocation_path, state_path, wallet_path
from lightning.signing import check_nonces, combine_funding, combine_signatures, scaled_key

IDS, THEIRS = (0, 2), Place.THEIR_COMMITMENT


@pytest.fixture
def members():
    return Members()


def htlc_tasks(members, count):
    path = state_path(members.group, Role.HTLC, INDEX, scalar(number()).point().to_bytes())
    return [(path, fresh()) for _ in range(count)]


def assert_signed(members, tasks, signatures):
    for (path, digest), signature in zip(tasks, signatures, strict=True):
        assert schnorr_verify(path.point(members.group).xonly(), digest, signature)


def sign_commitment(members, ids, tasks):
    nonces = members.nonces(ids, THEIRS, len(tasks))
    session = members.session(ids, nonces)
    parts = [members.secrets[i].sign(members.group, CHANNEL, THEIRS, session, nonces, tasks) for i in ids]
    return session, nonces, parts


@pytest.mark.parametrize(("t", "n"), SHAPES[:3])
def test_every_quorum_signs_a_commitment_with_its_htlcs(t, n):
    members = Members(t, n)
    for ids in quorums(t, n, larger=True):
        tasks = htlc_tasks(members, 2)
        session, nonces, parts = sign_commitment(members, ids, tasks)
        psig, signatures = combine_funding(
            members.threshold_key, session, members.tweaks, nonces, parts, tasks
        )
        members.peer.sign(session.our_nonce, session.msg)
        assert members.peer.accepts(psig)
        assert_signed(members, tasks, signatures)


@pytest.mark.parametrize(("t", "n"), SHAPES[:3])
def test_every_quorum_signs_claims_and_justice(t, n):
    members = Members(t, n)
    group = members.group
    for ids in quorums(t, n):
        paths = (
            revocation_path(group, INDEX, fresh()),
            base_path(group, Role.PAYMENT, INDEX),
            wallet_path(group, 1, 3),
        )
        tasks, nonces = [(path, fresh()) for path in paths], members.claim_nonces(ids, 3)
        parts = [members.secrets[i].sign_claim(group, CHANNEL, LEADER, b"claim", nonces, tasks) for i in ids]
        assert_signed(members, tasks, combine_signatures(members.threshold_key, ids, tasks, nonces, parts))


def test_other_members_exit_after_the_signers_nonces_are_gone(members):
    group, named = members.group, members.named(IDS)
    nonces = members.exit_nonces(named)
    session, peer_psig = members.exit_session(named, nonces)
    parts = [(members.secrets[i].presign(group, CHANNEL, session, nonces, peer_psig),) for i in IDS]
    presignature, _ = combine_funding(members.threshold_key, session, members.tweaks, nonces, parts)
    for secrets in members.secrets:
        secrets.wipe()
    openings = {i: members.secrets[i].opening(group, Purpose.EXIT, BOOK_ID, named.exit_lock) for i in (1, 2)}
    secret = unlock(2, openings, named.exit_lock.data, lock_label(group.key, Purpose.EXIT, BOOK_ID, 0))
    assert members.peer.accepts(session.complete(presignature, secret))


@pytest.mark.parametrize("place", Place)
@pytest.mark.parametrize("ahead", [False, True])
def test_only_the_closees_nonce_is_sent_ahead(members, place, ahead):
    nonces = members.nonces(IDS, place)
    session = members.session(IDS, nonces, ahead=ahead)
    arguments = (
        members.group,
        CHANNEL,
        place,
        session,
        nonces,
        (),
        members.peer.sign(session.our_nonce, session.msg),
    )
    if ahead == (place is Place.CLOSEE):
        parts = [members.secrets[i].sign(*arguments)[0] for i in IDS]
        assert members.peer.accepts(session.combine(parts, members.tweaks))
    else:
        with pytest.raises(NoncesGone):
            members.secrets[0].sign(*arguments)


def test_an_exit_lock_gets_one_nonce(members):
    secrets, group, named = members.secrets[0], members.group, members.named(IDS, 3)

    def make(signers):
        return secrets.make_exit_nonce(group, CHANNEL, INDEX, signers, fresh())

    first = make(named)
    assert first is not None
    assert make(named) == first
    assert make(replace(named, ids=(0, 1))) is None
    assert make(members.named(IDS, 2)) is None
    assert [secrets.exit_nonce(group, CHANNEL, n) for n in (2, 3, 4)] == [None, first, None]
    secrets.wipe()
    assert make(named) is None
    assert make(members.named(IDS, 4)) not in (None, first)
    assert make(named) is None


def test_an_exact_repeat_gets_the_same_part_until_a_wipe(members):
    secrets, group, named = members.secrets[0], members.group, members.named(IDS)
    nonces = members.exit_nonces(named)
    session, peer_psig = members.exit_session(named, nonces)
    part = secrets.presign(group, CHANNEL, session, nonces, peer_psig)
    assert secrets.presign(group, CHANNEL, session, nonces, peer_psig) == part
    assert secrets.exit_nonce(group, CHANNEL, 0) is None
    secrets.wipe()
    with pytest.raises(NoncesGone):
        secrets.presign(group, CHANNEL, session, nonces, peer_psig)


@pytest.mark.parametrize("fault", ["tasks", "signers", "nonces", "malformed", "own nonce"])
def test_a_failure_consumes_all_nonces_of_the_place(members, fault):
    tasks, nonces = htlc_tasks(members, 2), members.nonces(IDS, THEIRS, 2)
    session, (own, other) = members.session(IDS, nonces), nonces
    wrong = {
        "tasks": (nonces, tasks[:1]),
        "signers": ([own], tasks),
        "nonces": ([own, other[:2]], tasks),
        "malformed": ([own, (*other[:2], bytes(66))], tasks),
        "own nonce": ([(*own[:2], other[2]), other], tasks),
    }[fault]
    for arguments in (wrong, (nonces, tasks)):
        with pytest.raises(NoncesGone):
            members.secrets[0].sign(members.group, CHANNEL, THEIRS, session, *arguments)


def test_new_nonces_replace_the_old_and_differ_even_if_the_entropy_repeats(members):
    secrets, group = members.secrets[0], members.group
    first = secrets.nonces(group, CHANNEL, THEIRS, INDEX, IDS, 2, bytes(32))
    [old] = secrets._held.values()
    second = secrets.nonces(group, CHANNEL, THEIRS, INDEX, IDS, 2, bytes(32))
    assert len({*first, *second}) == 6
    assert all(nonce.is_spent for nonce in (old.funding, *old.others))


@pytest.mark.parametrize("ids", [(0,), (1, 2), (2, 0), (0, 0), (0, 3)])
def test_nonces_need_an_ascending_quorum_with_this_member(members, ids):
    with pytest.raises(ValueError):
        members.secrets[0].nonces(members.group, CHANNEL, THEIRS, INDEX, ids, 0, fresh())
    with pytest.raises(ValueError):
        members.secrets[0].claim_nonces(members.group, CHANNEL, LEADER, b"claim", ids, 1, fresh())


def test_a_share_serves_only_its_own_key(members):
    with pytest.raises(ValueError):
        members.secrets[0].nonces(Members().group, CHANNEL, THEIRS, INDEX, IDS, 0, fresh())


@pytest.mark.parametrize(
    ("scope", "wiped"),
    [((), 16), ((b"w",), 8), ((b"w", b"c"), 4), ((b"w", b"c", EXIT), 1), ((b"w", b"c", Place.CLOSEE), 1)],
)
def test_a_wipe_reaches_exactly_its_scope(members, scope, wiped):
    secrets, named = members.secrets[0], members.named(IDS)
    for group in (replace(members.group, wallet_id=wallet_id) for wallet_id in (b"w", b"x")):
        for channel in (b"c", b"d"):
            secrets.make_exit_nonce(group, channel, INDEX, named, fresh())
            for place in Place:
                secrets.nonces(group, channel, place, INDEX, IDS, 0, fresh())
    before = dict(secrets._held)
    secrets.wipe(*scope)
    gone = {key for key, held in before.items() if held.funding.is_spent}
    assert gone == before.keys() - secrets._held.keys()
    assert [key[: len(scope)] for key in gone] == [scope] * wiped


def test_a_leader_replaces_only_its_own_oldest_claim(members):
    tasks, secrets = htlc_tasks(members, 1), members.secrets[0]
    honest = members.claim_nonces(IDS, 1, leader=b"honest")
    flood = [members.claim_nonces(IDS, 1, bytes([name])) for name in range(MAX_CLAIMS + 1)]
    with pytest.raises(NoncesGone):
        secrets.sign_claim(members.group, CHANNEL, LEADER, b"\0", flood[0], tasks)
    assert secrets.sign_claim(members.group, CHANNEL, LEADER, b"\1", flood[1], tasks)
    assert secrets.sign_claim(members.group, CHANNEL, b"honest", b"claim", honest, tasks)


@pytest.mark.parametrize(
    ("kind", "event"), [(Vault, Vault.forget_channels), (LentVault, LentVault.take_back)]
)
def test_the_vault_wipes_channel_nonces(members, kind, event):
    vault, group = kind(locked, fresh()), members.group
    vault._shares[group.wallet_id] = {"": FrostShare(members.shares[0])}
    assert vault.channels is None
    ChannelSecrets.of(vault).nonces(group, CHANNEL, THEIRS, INDEX, IDS, 0, fresh())
    assert ChannelSecrets.of(vault).signers(group, CHANNEL, THEIRS) == IDS
    event(vault)
    with pytest.raises(NoncesGone):
        ChannelSecrets.of(vault).signers(group, CHANNEL, THEIRS)


@pytest.mark.parametrize("position", [0, 1, 2])
@pytest.mark.parametrize("wrong", [(b"\1" * 32,), (b"\xff" * 32,), ()])
def test_a_wrong_or_missing_part_names_its_signer(members, position, wrong):
    tasks = [*htlc_tasks(members, 1), (revocation_path(members.group, INDEX, fresh()), fresh())]
    session, nonces, (first, second) = sign_commitment(members, IDS, tasks)
    parts = [first, (*second[:position], *wrong, *second[position + 1 :])]
    with pytest.raises(InvalidContributionError) as caught:
        combine_funding(members.threshold_key, session, members.tweaks, nonces, parts, tasks)
    assert caught.value.culprits == (2,)


def test_the_combiners_own_mistake_blames_nobody(members):
    session, nonces, parts = sign_commitment(members, IDS, [])
    for tweaks, sent in ((members.tweaks[:1], parts), (members.tweaks, parts[:1])):
        with pytest.raises(ValueError):
            combine_funding(members.threshold_key, session, tweaks, nonces, sent)
    with pytest.raises(ValueError):
        scaled_key(members.threshold_key, Scalar(0))


def test_a_malformed_nonce_names_its_signer():
    good = Point.GENERATOR.to_bytes() * 2
    for sent in ((bytes(66),), (), (good, good)):
        with pytest.raises(InvalidContributionError) as caught:
            check_nonces(IDS, [(good,), sent], 1)
        assert caught.value.culprits == (2,)
