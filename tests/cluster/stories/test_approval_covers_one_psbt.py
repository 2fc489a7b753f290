"""On each kind of device, an approval of one PSBT does not sign another PSBT of the same transaction."""

import pytest
from worlds.air_gapped import SafeWorld, needing
from worlds.cosigned import CosignedWorld
from worlds.outside import Outsiderly
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.swaps import invoice, locking, preimage, swap_for, without_proof
from worlds.twins import unlike

from cluster.devices.asked import ClientRequest, same_request
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer, ClockConfirmed
from taproot.framing import read_frame, write_frame

HOUR_MS = 3_600_000
PEOPLE = {"ann": ("treasurer",)}
BY_PERSON = "{ask: {people: {treasurer: 1}}}"


def policy(then):
    return f"""\
schema: 1
name: any
network: regtest
limits:
  swaps: {{fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 9}}
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: unlimited
tiers:
  - name: any
    when: {{pays_only: anyone}}
    then: {then}
"""


def annotated(psbt):
    """The same PSBT with one more proprietary field."""
    frame = read_frame(psbt)
    return write_frame([{**frame.global_map, b"\xfc\x01x\x00": b"more"}, *frame.inputs, *frame.outputs])


class Pair:
    """Two PSBTs of one lockup, and nodes that can be asked for them."""

    def __init__(self, then, change="other receipts"):
        self.world = PolicedWorld(policy(then), people=PEOPLE)
        self.wallet = self.world.make_wallet()
        self.world.run(ms=100)
        public, swap = self.wallet.public, swap_for(invoice(self.world.start_ms // 1000, expiry=86_400))
        self.shown = locking(public, swap)
        self.other = {
            "no proof": without_proof(self.shown),
            "other receipts": locking(public, swap, receipts=[preimage("earlier")]),
            "another field": annotated(self.shown),
        }[change]

    def ask(self, psbt, note=""):
        view = self.world.request(self.wallet, psbt, note)
        self.world.run(ms=1_500)
        return view

    def answer(self, who, view, yes=True):
        request_id = view.subject.request_id
        if who == "person":
            self.world.says("ann", request_id, yes)
        else:
            for name in self.world.node_names:
                self.world.answer(
                    name, Answer(request_id, yes, request_number(request_id), who == "unlocked")
                )
        self.world.run(ms=1_500)

    def decisions(self, view):
        tickets = (self.world.node(name).ticket(view.subject.request_id) for name in self.world.node_names)
        return {ticket.judgement.decision for ticket in tickets}

    def restart(self):
        for name in self.world.node_names:
            self.world.restart(name)
            self.world.answer(name, ClockConfirmed())
        self.world.run(ms=6_000)


@pytest.mark.parametrize("change", ["no proof", "other receipts", "another field"])
@pytest.mark.parametrize(
    ("who", "then"), [("owner", "ask"), ("unlocked", "ask\n    unlocked: true"), ("person", BY_PERSON)]
)
def test_an_approval_does_not_sign_another_psbt(who, then, change):
    pair = Pair(then, change)
    shown, other = pair.ask(pair.shown), pair.ask(pair.other)
    assert shown.subject.spend_id == other.subject.spend_id
    if who != "person":
        assert len(pair.world.node("node0").questions(pair.world.now)) == 2
    pair.answer(who, shown)
    assert shown.final is not None
    pair.restart()
    later = pair.ask(pair.other, "once more")
    assert (other.final, later.final) == (None, None)
    assert pair.decisions(later) == {Decision.ASK}
    assert pair.ask(pair.shown, "once more").final is not None, "the approved PSBT needs no second approval"
    assert not unlike(pair.world)


@pytest.mark.parametrize(("who", "then"), [("owner", "ask"), ("person", BY_PERSON)])
def test_an_approval_lifts_a_rejection_of_another_psbt_only_for_its_own(who, then):
    pair = Pair(then, "no proof")
    pair.answer(who, pair.ask(pair.other), yes=False)
    pair.answer(who, pair.ask(pair.shown))
    assert pair.ask(pair.shown, "once more").final is not None
    for name in pair.world.node_names:
        pair.world.snapshot(name)
    pair.restart()
    assert pair.ask(pair.other, "once more").state == "refused"
    assert not unlike(pair.world)


@pytest.mark.parametrize("restarted", [False, True])
def test_a_delay_counts_only_for_the_psbt_that_could_be_seen(restarted):
    pair = Pair("{wait: {delay: 4h}}", "no proof")
    world, shown = pair.world, pair.ask(pair.shown)
    world.advance(3 * HOUR_MS)
    world.run(ms=6_000)
    other = pair.ask(pair.other)
    assert not unlike(world)
    if restarted:
        pair.restart()
    world.advance(2 * HOUR_MS)
    assert world.run(lambda: shown.final is not None)
    assert not world.run(lambda: other.final is not None, ms=10_000)
    world.advance(3 * HOUR_MS)
    assert world.run(lambda: other.final is not None)


def test_an_offline_signer_asks_about_each_psbt():
    world = SafeWorld(policy=needing("role2", policy("approve")), safe=policy("ask")).with_wallet()
    keeper, seen = world.keepers["node2"], []
    keeper.shown = lambda ticket, others: seen.append(ticket.judgement.decision)
    psbt = payment(world.wallet, script=STRANGER)
    shown, other = world.asks(psbt), world.asks(annotated(psbt))
    assert world.round_trip(shown).outcome is Outcome.FINAL
    keeper.yes = False
    assert world.round_trip(other).outcome is Outcome.REFUSED
    assert seen == [Decision.ASK, Decision.ASK]
    assert {kept.request_id for kept in world.signed("node2")} == {shown.subject.request_id}


def test_the_psbt_id_leaves_out_only_the_nonces_of_a_cosigner():

    world = CosignedWorld("musig2")
    psbt = world.committed()
    first, anew, other = (
        world.asks(one).subject
        for one in (psbt, world.committed(core=Outsiderly("core", life=1)), annotated(psbt))
    )
    assert first.offers != anew.offers
    assert first.psbt_id == anew.psbt_id != other.psbt_id
    alive = ClientRequest(first, world.world.client.signing[first.request_id].request, 2**50)
    assert same_request([alive], other, 0) is None


@pytest.mark.parametrize("is_signed", [False, True])
def test_a_client_does_not_take_an_earlier_request_with_another_psbt_for_this_one(is_signed):
    pair = Pair("approve" if is_signed else "ask", "no proof")
    bare, proven = pair.ask(pair.other), pair.ask(pair.shown)
    assert (bare.signed is not None) == is_signed
    before = ClientRequest(bare.subject, bare.request, 2**50, signed=bare.signed)
    assert same_request([before], bare.subject, 0) is before
    assert same_request([before], proven.subject, 0) is None
