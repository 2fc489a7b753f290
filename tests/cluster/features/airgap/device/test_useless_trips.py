"""Screens ask for a round trip when one is needed, and say at once when one cannot succeed."""

import pytest
from worlds.air_gapped import DAY_MS, SafeWorld, needing
from worlds.codes import has_code
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

from assent._client.signing.awaited_words import awaited_text
from assent._client.signing.verdicts import Verdicts
from assent._device.airgap.choosing import unanswered_bundles
from cluster.admin.signing.request_details import approvals_at_node
from cluster.errors import UsageError, Waiting
from cluster.features.airgap.device.envelope import unwrap
from cluster.features.airgap.device.errors import bundle_error
from cluster.features.airgap.device.round_trip import SignerRun
from cluster.protocol.messages.spending.offline import BundleReply, Outcome
from cluster.signer.node.owner_commands import Answer
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

ASKING = FRIENDS.replace("then: approve", "then: ask")


@pytest.fixture
def world():
    return SafeWorld(policy=needing("role2")).with_wallet()


def still_needed(world, view):
    """Return who must still act, as a node and the client both say it."""
    node, verdicts = world.node("node0"), Verdicts(world.roster)
    text = approvals_at_node(node, node.ticket(view.subject.request_id), world.now.wall_ms).still.text
    verdicts.events(view)
    assert awaited_text(verdicts.summary()).startswith(text)
    assert ("assent offline carry" in awaited_text(verdicts.summary())) == ("air-gapped" in text)
    return text


def test_a_policy_that_demands_the_signer_asks_for_a_round_trip(world):
    world.later(20_000)
    assert still_needed(world, world.asks()) == "the air-gapped signer node2 must sign"


@pytest.mark.parametrize(
    ("locktime", "text"),
    [
        (100, "the air-gapped signer node2 is asked to sign (node1 may sign instead)"),
        (0, "the owner of node1 is asked to approve (node2 may sign instead)"),
    ],
)
def test_otherwise_only_a_payment_that_was_made_for_it_does(locktime, text):
    world = SafeWorld(policy=ASKING).with_wallet()
    world.later(20_000)
    coin = Coin(OutPoint(b"\1" * 32, 0), 11_000, WalletPath(0, 0))
    terms = {"payments": [Payment(STRANGER, 10_600)], "fee_sats": 400, "locktime": locktime}
    view = world.asks(build_psbt(world.wallet.public, coins=[coin], **terms))
    world.answer("node0", Answer(view.subject.request_id, True))
    world.run(ms=1_500)
    assert still_needed(world, view) == text


def test_the_first_import_after_a_restart_says_that_the_nonces_are_lost(world):
    answer = world.visit(world.export(world.asks()))
    for name in ("coord", *world.online):
        world.restart(name)
    started_ms = world.now.monotonic_ms + 3_000

    def while_starting(sent):
        is_lost = {sent.sender, sent.addressee} & set(world.online) and world.now.monotonic_ms < started_ms
        return [] if is_lost else [sent]

    world.hook = while_starting
    assert world.hand_in(answer).outcome is Outcome.NONCES_LOST


def test_no_bundle_is_exported_for_a_signer_that_the_approving_nodes_have_suspended(world):
    view = world.asks()
    for name in world.online:
        world.node(name).judge.suspensions.keys |= {world.key("node2")}
    with pytest.raises(Waiting):
        world.export(view)


def test_an_export_says_that_the_policies_accept_no_quorum_with_the_signer():
    world = SafeWorld(policy=needing("role0, role1")).with_wallet()
    world.switch_off("node1")
    with pytest.raises(Waiting, match="node1"):
        world.export(world.asks(), "node2")
    assert "no quorum" in str(bundle_error(BundleReply(Outcome.AWAITED), world.roster, is_import=False))


def test_a_postponed_bundle_does_not_set_the_signers_date_back(world):
    postponed = world.export(world.asks())
    short = world.request(world.wallet, payment(world.wallet, script=STRANGER, label="short"), life_ms=DAY_MS)
    world.run(ms=1_500)
    expired = world.export(short)
    world.later(2 * DAY_MS)
    world.round_trip(None, "node2")
    date = SignerRun(world.premises("node2")).now
    assert world.hand_in(world.visit(postponed)).outcome is Outcome.FINAL
    assert SignerRun(world.premises("node2")).now == date
    with pytest.raises(UsageError, check=has_code("bundle-outdated")):
        world.visit(expired)


def test_the_signer_finds_its_unanswered_bundles_among_others(world):
    def chosen(*files, me="node2"):
        return unanswered_bundles([unwrap(file) for file in files], world.key(me))

    news, view = world.export(None, "node2"), world.asks()
    first, second = world.export(view), world.export(world.asks(label="second"))
    answer = world.visit(first)
    world.later(1_000)
    again = world.export(view)
    assert chosen(news) == [unwrap(news)]
    assert chosen(news, first, second) == [unwrap(second), unwrap(first)]
    assert chosen(first, answer, again) == [unwrap(again)]
    with pytest.raises(UsageError, match="already answered"):
        chosen(news, first, answer)
    with pytest.raises(UsageError, match="another signer"):
        chosen(first, me="node1")
    world.later(8 * DAY_MS)
    late = world.export(None, "node2")
    assert chosen(first, late) == [unwrap(late)]
