"""Each node checks a proposed channel wallet itself, and never lets its key or members change under its channels."""

from contextlib import nullcontext

import pytest
from msgspec.structs import replace
from worlds.channel_keys import channel_charter, equip, make_channel_wallet, refused_approval
from worlds.nodes import OPEN, started
from worlds.paper_money import POLICY
from worlds.policed import PolicedWorld

from cluster.admin.facts import called
from cluster.admin.members.member_effects import check_effects
from cluster.admin.members.node_changes import node_change
from cluster.admin.signing.request_details import payments_at_node
from cluster.errors import Refused
from cluster.features.channels.signer.setup.keygen import check_proposal
from cluster.io.settings.files import profile_of_text
from cluster.protocol.members.node_edits import node_edits
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.quorum import quorum_with
from cluster.protocol.members.statements import NO_EDITS
from cluster.protocol.messages.codec import BadMessage, encode
from cluster.protocol.records.log import NO_WALLET, Anchored
from cluster.protocol.requests.service.draft_checks import read_draft
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.channel_wallet import TRUSTED, Fitness, channel_spec
from cluster.protocol.wallets.charter import LeafPlan
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.node.owner_commands import MembersProposed, NothingToAnswer
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

FIT = Fitness(stays_on=True, has_anchor=True, has_backend=True)


@pytest.fixture
def world():
    world = PolicedWorld(POLICY)
    equip(world)
    return world


@pytest.fixture(scope="module")
def made():
    world = PolicedWorld(POLICY, 3, 4)
    return world, world.make_wallet(), make_channel_wallet(world)


def refusal(world, charter):
    view = world.propose(charter)
    assert world.run(lambda: bool(view.codes))
    return view.codes


@pytest.mark.parametrize(
    "changes",
    [
        {"t": 3},
        {"t": 1},
        {"f": 2},
        {"host": b"\x07" * 32},
        {"leaves": (LeafPlan("late", "pk", (0,), 1, older=144),)},
    ],
    ids=["one could block", "one could sign", "too many hostile", "foreign host", "leaf"],
)
def test_a_forbidden_shape_is_refused_before_any_owner_is_asked(world, changes):
    assert refusal(world, channel_charter(world, **changes)) == ("channel-shape",)
    assert not any(world.node(name).questions(world.now) for name in world.node_names)


def test_an_eighth_member_is_refused(world):
    charter = channel_charter(world)
    check_proposal(charter, channel_spec(charter), world.roster, FIT)
    changes = {"members": charter.members[:1] * 8, "t": 4}
    with pytest.raises(BadMessage) as caught:
        check_proposal(replace(charter, **changes), channel_spec(charter), world.roster, FIT)
    assert caught.value.code == "channel-shape"


def test_a_node_without_an_anchor_refuses(world):
    world.seats["node1"].anchor = Anchored()
    world.restart("node1")
    world.node("node1").chain.expect(world.now)
    assert refusal(world, channel_charter(world)) == ("channel-no-anchor",)


def test_a_node_without_a_chain_backend_refuses(world):
    world.restart("node1")
    assert refused_approval(world, "node1") == "channel-no-backend"


def test_a_phone_or_an_air_gapped_signer_refuses(world):
    world.node("node2").members.counts_delays = False
    assert refusal(world, channel_charter(world)) == ("channel-device",)


def test_the_owner_is_told_what_a_channel_wallet_means(world):
    charter = channel_charter(world)
    world.propose(charter)
    assert world.run(lambda: world.node("node0").plan(digest(encode(charter))) is not None)
    [prompt] = world.node("node0").questions(world.now)
    text = "\n".join(prompt.lines)
    for said in (
        "CHANNEL WALLET",
        "hosted by coord",
        "3 of the 3 members must stay on",
        TRUSTED,
        "trusts client",
    ):
        assert said in text


def test_only_the_channel_wallet_gets_the_channel_policy(made):
    world, vault, channels = made
    profiles = world.node("node0").policies.profiles
    assert profiles.profile_for(channels.wallet_id).channel_rules
    assert not profiles.profile_for(vault.wallet_id).channel_rules
    assert not profiles.profile_for(NO_WALLET).channel_rules


def test_no_name_still_means_the_ordinary_wallet(made):
    world, vault, channels = made
    wallets = world.node("node0").keygen.wallets.values()
    assert called("", wallets).wallet_id == world.client.book.default.charter.wallet_id == vault.wallet_id
    assert called("channels", wallets).wallet_id == channels.wallet_id


def test_no_leaf_of_another_wallet_may_use_its_key(made):
    world, vault, channels = made

    def naming(wallet):
        leaf = LeafPlan("other", "frost", (), 0, 144, 0, wallet.wallet_id, wallet.public.key.key.public_key)
        return encode(replace(world.charter(2, "third"), leaves=(leaf,)))

    plans = world.node("node0").keygen._plans
    assert plans.consider(naming(vault), world.now.wall_ms)
    with pytest.raises(BadMessage) as caught:
        plans.consider(naming(channels), world.now.wall_ms)
    assert caught.value.code == "keygen-leaf"


def test_no_other_key_is_dealt_under_its_name(made):
    world, vault, channels = made
    disguised = replace(origin_of(vault), wallet_id=channels.wallet_id, name="channels", index=1)
    edits = node_edits(world.node("node0").members.roster_store, world.now.wall_ms, [disguised])
    with pytest.raises(NothingToAnswer, match="wallet channels"):
        world.answer("node0", MembersProposed(edits))


@pytest.mark.parametrize("way", Exit)
def test_only_a_working_member_is_kept_and_only_while_there_are_channels(made, way, monkeypatch):
    world, vault, _ = made
    node, leaving = world.node("node0"), {world.seats["node3"].identity.public: way}
    edits = node_edits(node.members.roster_store, world.now.wall_ms, [origin_of(vault)], leaving=leaving)
    node.members.check(edits)
    monkeypatch.setattr(node.dealing.channels, "has_channels", lambda wallet_id: True)
    if way >= Exit.LOST:
        node.members.check(edits)
        return
    with pytest.raises(ValueError, match="assent channel close"):
        node.members.check(edits)


def test_it_is_no_proof_in_a_roster_link_that_release_9_must_verify(made):
    world, vault, channels = made
    epoch = world.node("node0").members.roster_store.history.current
    assert quorum_with(vault.charter, epoch, NO_EDITS) == 3
    assert quorum_with(channels.charter, epoch, NO_EDITS) is None


@pytest.mark.parametrize(
    ("way", "quorum", "is_refused"),
    [
        (Exit.STOLEN, "{nodes: 3}", False),
        (Exit.RETIRED, "{nodes: 3}", False),
        (Exit.STOLEN, "{roles: [role3]}", False),
        (Exit.RETIRED, "{roles: [role3]}", True),
    ],
)
def test_its_policy_does_not_keep_a_stolen_node_in_the_other_wallets(made, way, quorum, is_refused):
    world, vault, _ = made
    roster_store, leaving = (
        world.node("node0").members.roster_store,
        {world.seats["node3"].identity.public: way},
    )
    edits = node_edits(roster_store, world.now.wall_ms, [origin_of(vault)], leaving=leaving)
    text = OPEN.replace("approve}", f"approve, quorum: {quorum}}}")
    profile = profile_of_text(text.replace("{cooldown", "{nodes: [role3], cooldown"))
    with pytest.raises(Refused) if is_refused else nullcontext():
        check_effects(
            roster_store,
            edits,
            {"channels": dict.fromkeys(world.node_names, profile)},
            now_ms=world.now.wall_ms,
        )
    [left_out] = node_change(roster_store, edits).left_out
    assert "assent channel setup" in left_out.do


def test_the_other_wallets_outlive_all_of_its_members():
    world = started()
    make_channel_wallet(world)
    seats = list(world.node_names)
    for number, old in enumerate(tuple(seats)):
        world.stop(old)
        seats.remove(old)
        successor = world.new_node(f"new{number}", replaces=old)
        world.change_nodes(world.node_edits(seats[0], successor, **{old: Exit.STOLEN}), OPEN, *seats)
        seats.append(f"new{number}")
        assert world.is_final(seats[-1], world.wallet)
    assert world.holders("new2", world.wallet) == (2, tuple(seats))
    assert world.signers(world.wallet, "new0") == {"new1", "new2"}


def test_a_member_recognises_the_wallet_s_near_addresses_unless_a_member_is_suspended(made, monkeypatch):
    world, savings, channels = made
    near, far, node = WalletPath(0, 1), WalletPath(0, 10**6), world.node("node0")
    psbt = build_psbt(
        savings.public,
        coins=[Coin(OutPoint(b"\1" * 32, 0), 20_500, WalletPath(0, 0))],
        payments=[Payment(channels.public.script(path), 10_000) for path in (far, near)],
        fee_sats=500,
    )
    draft = read_draft(savings, psbt, node.me)

    def ours():
        return {it.to: it.name for it in payments_at_node(node, draft) if it.status == "ours"}

    assert ours() == {channels.public.address(near): "channels"}
    monkeypatch.setattr(node.judge.suspensions, "keys", {world.node("node1").me})
    assert ours() == {}
