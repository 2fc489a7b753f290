"""A refusal on one of an owner's three devices reaches the other two, under the ready tiers."""

from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.air_gapped import DAY_MS, SafeWorld, forged, needing
from worlds.couples import HOUR_MS, CoupleWorld
from worlds.spends import STRANGER
from worlds.started import RESCUE

from assent._client.airgap.answers import import_answer
from assent._client.airgap.relay import Relay
from assent._client.payments.events import ApproversExpected
from assent._client.payments.planning.needs import PayeeRefusedBefore, report_needs
from assent._client.signing.verdicts import Verdicts
from cluster.admin.node_queries import NodeQueries
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.draft_verbs import answer_request
from cluster.admin.signing.precedent_lines import refusals_of_draft
from cluster.admin.signing.request_shown import request_shown
from cluster.errors import Refused, StateError
from cluster.features.airgap.device.envelope import unwrap
from cluster.features.airgap.protocol.bundles import read_bundle
from cluster.features.airgap.protocol.refusals import others_can_sign, refusal_warnings
from cluster.features.pairing.protocol.set_ups import with_rescue
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.requests.precedents import LABELS, MAX_CHANGES
from cluster.protocol.requests.service.draft_checks import read_draft
from cluster.protocol.requests.still_needed import Act
from cluster.signer.node.owner_commands import ClockConfirmed, Suspend
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

LARGER, LARGEST = 5_000_000, 3_000_000_000
CONFIGS = Path(__file__).parents[3] / "configs"


class Three(CoupleWorld):
    def __init__(self):
        super().__init__(air_gapped=True, phone="phone")

    def name_nodes(self):
        return ("home", "phone", "safe")

    def adopt(self, name, policy):
        text = (
            (CONFIGS / ("drawer.yaml" if name == "safe" else "tiers.yaml"))
            .read_text()
            .partition("\ntests:")[0]
        )
        SafeWorld.adopt(self, name, with_rescue(text, RESCUE).replace("[offline]", "[role2]"))

    def at(self, name):
        return self.keepers[name].visit.node if name == "safe" else self.node(name)

    def shown(self, view, name):
        node = self.at(name)
        return request_shown(node, node.judge, node.ticket(view.subject.request_id), self.now)

    def refusals(self, view, name):
        return [line.partition(": ")[2] for line in self.shown(view, name).warnings if "ELSEWHERE" in line]

    def signer_says(self, view, *, yes, carrier="client"):
        self.keepers["safe"].yes = yes
        told = self.hand_in(self.visit(self.export(view, "safe", at=carrier)), carrier)
        self.run(ms=2_000)
        return told.outcome

    def reopen(self, *names):
        for name in names:
            if self.seats[name].machine is not None:
                self.snapshot(name)
            self.restart(name)
        self.run(ms=12_000)

    def approved_at_home(self, sats, **terms):
        view = self.pays(sats, **terms)
        self.approve(view, "home")
        return view

    def exported_warnings(self, view):
        header, bundle, messages = read_bundle(unwrap(self.export(view, "safe")).bundle, self.roster, None)
        return refusal_warnings(header.request_id, bundle, messages, self.roster)

    def show(self, name, entry):
        node = self.node(name)
        self.perform(
            name, node.visited(lambda turn: node.signing.receive_votes(entry, turn), self.now, self.entropy())
        )


class Strict(Three):
    def adopt(self, name, policy):
        SafeWorld.adopt(self, name, needing("role2").replace("then: approve", "then: ask"))


@pytest.fixture
def world():
    return Three()


@pytest.mark.parametrize("carrier", ["client", "phone"])
def test_the_signers_no_is_shown_on_home_and_phone_at_once(world, carrier):
    view = world.approved_at_home(LARGER)
    assert world.signer_says(view, yes=False, carrier=carrier) is Outcome.REFUSED
    for name in ("home", "phone"):
        assert world.refusals(view, name) == ["you refused this payment on safe"]
        assert world.shown(view, name).approvals.refused == ["safe"]


def test_a_phone_that_was_closed_shows_it_hours_later_after_restarts(world):
    world.switch_off("phone")
    view = world.approved_at_home(LARGER)
    world.signer_says(view, yes=False)
    world.later(9 * HOUR_MS)
    world.reopen("coord", "home", "phone")
    for name in ("home", "phone"):
        assert world.refusals(view, name) == ["you refused this payment on safe"]
        assert world.shown(view, name).approvals.refused == ["safe"]


def test_the_phones_no_is_in_the_export_and_on_the_signer_hours_later_after_restarts(world):
    view = world.pays(LARGER)
    world.reject(view, "phone")
    world.switch_off("phone")
    world.later(9 * HOUR_MS)
    world.reopen("coord", "home")
    world.approve(view, "home")
    assert world.exported_warnings(view) == ("REFUSED ELSEWHERE: this payment was refused on phone",)
    world.visit(world.export(view, "safe"))
    assert world.refusals(view, "safe") == ["you refused this payment on phone"]


def test_a_new_draft_shows_the_refusal_once_on_a_signer_that_never_saw_the_request(world):
    world.reject(world.pays(LARGER), "phone")
    world.switch_off("phone")
    again = world.approved_at_home(LARGER + 1, coin=2)
    assert "phone" in world.exported_warnings(again)[0]
    world.visit(world.export(again, "safe"))
    for name in ("home", "safe"):
        [line] = world.refusals(again, name)
        assert "5_000_000sat to this payee on phone" in line


def drafted_at_home(world, sats, is_running=True):
    """Return the events with which `assent pay` on home shows a draft before it asks for the passphrase."""
    home, events = world.node("home"), []

    def call(request):
        if not is_running:
            raise StateError("the node is not running", code="not-running")
        return answer_request(home, home.judge.inner, request.to_json(), world.now, lambda: Answered(home.me))

    coins = [Coin(OutPoint(b"d" * 32, 0), sats + 500, WalletPath(0, 0))]
    psbt = build_psbt(world.wallet.public, coins=coins, payments=[Payment(STRANGER, sats)], fee_sats=500)
    draft = read_draft(world.wallet, psbt, world.key("client"))
    report_needs(events.append, SimpleNamespace(_call=call), world.roster, draft, psbt)
    return events


def test_the_terminals_draft_has_the_tier_the_signer_and_its_earlier_refusal(world):
    world.signer_says(world.approved_at_home(LARGEST), yes=False)
    refusal, judged = drafted_at_home(world, LARGEST + 1)
    assert isinstance(refusal, PayeeRefusedBefore) and "on safe" in refusal.describe()
    assert (judged.needs.tier, judged.needs.required) == ("largest", ["safe"])
    assert drafted_at_home(world, LARGEST, is_running=False) == [
        ApproversExpected(("home", "phone", "safe"), 2)
    ]


def test_no_screen_sends_the_owner_to_the_signer_if_the_tap_confirms_the_date_and_pays(world):
    world.answer("phone", ClockConfirmed())
    for coin in (1, 2):
        world.approve(view := world.pays(9_000_000, coin=coin), "home", "phone")
        assert world.is_paid(view)
    world.switch_off("phone")
    world.later(DAY_MS + HOUR_MS)
    world.restart("phone")
    world.run(ms=7_000)
    view = world.pays(9_000_000, coin=3)
    world.approve(view, "home")
    assert world.judgement(view, "phone").conditions.roles == ("role2",)
    stills = {world.shown(view, name).approvals.still for name in ("home", "phone")}
    assert {still.acts for still in (*stills, Verdicts(world.roster).still_needed(view))} == {
        (Act("owner", 1, ("phone",), is_optional=True, instead=("safe",)),)
    }
    world.answer("phone", ClockConfirmed())
    world.approve(view, "phone")
    assert world.is_paid(view)


@pytest.mark.parametrize("phone_saw_it", [False, True])
def test_the_signers_no_ends_the_wait_for_good_and_a_mistaken_one_is_taken_back(world, phone_saw_it):
    if not phone_saw_it:
        world.switch_off("phone")
    view = world.approved_at_home(LARGEST)
    world.switch_off("phone")
    world.signer_says(view, yes=False)
    world.later(4 * DAY_MS)
    world.reopen("coord", "home")
    world.reopen("phone")
    phone = world.node("phone")
    assert not phone.signing.tickets.live()

    again = world.pays(LARGEST)
    assert "on safe" in refusals_of_draft(phone, phone.judge, again.subject, world.now)[0]
    world.approve(again, "home", "phone")
    world.later(4 * DAY_MS)
    assert not world.is_paid(again)
    for name in ("home", "phone"):
        assert world.judgement(again, name).conditions.roles == ("role2",)
        assert len(world.refusals(again, name)) == 1

    assert world.signer_says(again, yes=True) is Outcome.FINAL
    third = world.pays(LARGER, coin=2)
    assert world.refusals(third, "home") == world.refusals(third, "phone") == []


def test_unlocking_the_phone_does_not_send_what_it_approved_before_the_refusal(world):
    view = world.pays(LARGER)
    world.approve(view, "phone")
    world.switch_off("phone")
    world.approve(view, "home")
    world.signer_says(view, yes=False)
    world.reopen("phone")
    assert not world.is_paid(view)
    assert world.judgement(view, "phone").asks_owner
    world.approve(view, "phone")
    assert world.is_paid(view)


def rescue(world):
    coins = [Coin(OutPoint(b"r" * 32, 0), LARGEST + 500, WalletPath(0, 0))]
    sweep = [Payment(address_to_script(RESCUE, Network.REGTEST), LARGEST)]
    return world.asks(build_psbt(world.wallet.public, coins=coins, payments=sweep, fee_sats=500))


@pytest.mark.parametrize("stolen", ["phone", "safe"])
def test_a_stolen_devices_refusal_does_not_stop_the_rescue(world, stolen):
    view = rescue(world)
    assert not world.shown(view, "home").may_cancel
    world.approve(view, "home")
    if stolen == "phone":
        world.reject(view, "phone")
        world.signer_says(view, yes=True)
    else:
        world.signer_says(view, yes=False)
        world.approve(view, "phone")
    assert world.is_paid(view)


def test_a_page_learns_of_a_refusal_elsewhere_in_any_words(world, monkeypatch):
    monkeypatch.setitem(LABELS, "elsewhere", "In other words")
    view = world.pays(LARGER)
    world.reject(view, "phone")
    shown = world.shown(view, "home")
    assert shown.warnings[shown.warning_kinds.index("elsewhere")].startswith("In other words: ")


def test_only_a_sole_owner_is_offered_to_cancel(world):
    assert world.shown(world.pays(LARGER), "phone").may_cancel
    couple = CoupleWorld()
    view, node = couple.pays(), couple.node("node0")
    couple.reject(view, "node2")
    shown = request_shown(node, node.judge, node.ticket(view.subject.request_id), couple.now)
    assert not shown.may_cancel
    assert "REFUSED ELSEWHERE: the owner of node2 refused this payment" in shown.warnings


def test_a_replayed_verdict_takes_no_refusal_back_and_a_forged_one_adds_none(world):
    view = world.pays(LARGER)
    job = world.coordinator.signing.jobs.whole[view.subject.request_id]
    asking = job.verdicts[world.key("phone")][1]
    world.reject(view, "phone")
    refusal = job.verdicts[world.key("phone")][1]
    world.stop("coord")
    world.reopen("home")
    for verdict in (
        asking,
        forged(world, refusal, by="coord"),
        forged(world, refusal, by="safe", spend_id=bytes(32)),
    ):
        for request_id in (job.request_id, bytes(32)):
            world.show("home", ActivityEntry(request_id, job.request, (verdict,), (), None))
    assert world.refusals(view, "home") == ["you refused this payment on phone"]


def test_an_owner_can_take_a_refusal_back_but_only_so_often(world):
    view = world.pays(LARGER)
    for count in range(8):
        world.reject(view, "phone")
        world.approve(view, "phone")
        assert count or world.refusals(view, "home") == []
    assert sum(record.kind == "refusal" for record in world.seats["home"].disk) == MAX_CHANGES + 1


@pytest.mark.parametrize(
    ("sats", "phone_refuses", "can"), [(LARGER, False, True), (LARGER, True, False), (LARGEST, False, False)]
)
def test_the_signer_knows_whether_the_others_can_sign_without_it(world, sats, phone_refuses, can):
    view = world.approved_at_home(sats)
    if phone_refuses:
        world.reject(view, "phone")
    world.signer_says(view, yes=False)
    votes = world.at("safe").ticket(view.subject.request_id).votes
    assert others_can_sign(view.subject, votes, world.roster, world.key("safe")) is can


def test_a_payment_that_a_required_node_refused_can_still_be_answered():
    """The app answers only what is pending, and the signer gets no new bundle without that approval."""
    world = Strict()
    view, phone = world.asks(), world.node("phone")
    world.approve(view, "phone")
    world.signer_says(view, yes=False)
    [request] = NodeQueries(phone, b"", phone.judge, list).pending(world.now)
    assert request.approvals.still.is_blocked
    world.approve(view, "phone")
    assert world.signer_says(view, yes=True) is Outcome.FINAL


def test_a_suspended_devices_refusal_is_not_called_the_owners(world):
    world.answer("home", Suspend(world.key("phone")))
    view = world.pays(LARGER)
    world.reject(view, "phone")
    assert world.refusals(view, "home") == ["phone, which is suspended here, refused this payment"]


@pytest.mark.parametrize("is_rescue", [False, True])
def test_a_thiefs_refusal_does_not_undo_the_phones_approval(world, is_rescue):
    if not is_rescue:
        world.answer("phone", Suspend(world.key("home")))
    view = rescue(world) if is_rescue else world.pays(LARGER)
    world.approve(view, "phone")
    bundle = world.export(view, "safe")
    world.reject(view, "home")
    assert world.hand_in(world.visit(bundle)).outcome is Outcome.FINAL


def test_the_import_of_a_refusal_says_how_to_free_the_coins(world):
    view, world.keepers["safe"].yes = world.approved_at_home(LARGER), False
    answer = unwrap(world.visit(world.export(view, "safe"))).answer
    relay = Relay(None, world.roster_store_on_disk("home"), world.errand, lambda: [world.wallet])
    with pytest.raises(Refused, match=f"`assent cancel {view.subject.request_id.hex()[:16]}`"):
        import_answer(relay, answer, lambda event: None)


def test_backdated_refusals_cannot_fill_a_nodes_disk(world, monkeypatch):
    monkeypatch.setattr("cluster.protocol.requests.precedents.MAX_REFUSALS", 1)
    world.reject(world.pays(LARGER), "home")
    home = world.node("home")
    for day in (30, 20, 10):
        subject = world.pays(LARGER, coin=day).subject
        dates = world.now.wall_ms - day * DAY_MS, world.now.wall_ms + DAY_MS
        monkeypatch.setattr(home.board, "_dates", lambda *_, dates=dates: dates)
        refuse = partial(home.signing.verdicts.refusals.refuse, subject, bytes(32))
        world.perform("home", home.visited(refuse, world.now, world.entropy()))
        world.run(ms=1_000)
    assert len(world.node("phone").board.of_kind(StatementKind.REFUSAL)) == 4
    assert sum(record.kind == "refusal" for record in world.seats["phone"].disk) == 1


def test_restarting_the_device_that_refused_takes_nothing_back(world):
    view = world.pays(LARGER)
    world.reject(view, "phone")
    world.switch_off("home")
    world.reopen("coord", "phone")
    world.switch_off("phone")
    world.reopen("home")
    assert world.refusals(view, "home") == ["you refused this payment on phone"]
