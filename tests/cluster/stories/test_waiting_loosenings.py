"""One owner's home computer, phone and air-gapped signer each see and cancel the others' looser policies."""

from __future__ import annotations

from contextlib import contextmanager
from itertools import permutations

import pytest
from worlds.air_gapped import forged
from worlds.bereft import SPARE, BereftWorld
from worlds.changing import ChangingWorld
from worlds.members import DAY_MS, HOUR_MS

from assent._client.airgap.answers import import_answer
from assent._client.airgap.bundles import export_bundle
from assent._client.airgap.cooldowns import CancellationCarried, CooldownAnnounced
from assent._client.airgap.relay import Relay
from assent._device.inbox.at_node import is_open
from assent.cli.policy.shown import change_shown
from cluster.admin.policy.policies import changes_shown, find_changes
from cluster.coordinator.awaited import awaited
from cluster.features.airgap.device.changes import answer_with_cancellations
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.features.airgap.device.members import without_bundle
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.spending.offline import BundledBoard
from cluster.signer.node.owner_commands import Answer, PolicyProposed, Suspend

DEVICES = ("home", "phone", SPARE)
PAIRS = list(permutations(DEVICES, 2))


class Owned(BereftWorld):
    """The ready solo set-up. The app is closed unless its owner uses it."""

    def __init__(self, *, is_older=False):
        self.is_older, self.events = is_older, []
        super().__init__("solo", air_gapped=True, phone="phone")
        self.switch_off("phone")
        self.wait(5 * DAY_MS)

    def adopt(self, name, policy):
        super().adopt(name, policy.replace(", cancel: [any-node]", "") if self.is_older else policy)

    def open_app(self):
        self.restart("phone")
        self.node("phone").policies.run_on_phone()
        self.settle(3_000)

    @property
    def relay(self):
        home = self.node("home")
        return Relay(
            None,
            self.roster_store_on_disk("home"),
            self.errand,
            lambda: [self.wallet],
            lambda key: find_changes(home, key, 0),
        )

    def imports(self, answer):
        import_answer(self.relay, answer, self.events.append)
        self.settle()

    def use(self, name, command=None):
        """Open a device, or make a trip to it, give it a command, and return its node."""
        if name == SPARE:
            policy = command if isinstance(command, PolicyProposed) else None
            if answer := self.visit(self.export(None, SPARE), policy=policy):
                self.imports(unwrap(answer).answer)
            run = without_bundle(self.premises(SPARE))
            if command and not policy:
                run.apply_owner_command(command)
                if answer := answer_with_cancellations(run):
                    self.imports(answer)
            return run.node
        if name == "phone":
            self.open_app()
        if command:
            self.answer(name, command)
            self.settle()
        node = self.node(name)
        if name == "phone":
            self.switch_off(name)
        return node

    def loosen(self, name, padding=""):
        text = self.policies[name].replace("max: 1_000_000sat", "max: 2_000_000sat") + padding
        [pending] = self.use(name, PolicyProposed(text)).policies.own.pending.values()
        return pending.terms.id

    def waiting_at(self, name):
        return list(filter(is_open, changes_shown(self.use(name), 0)))

    def restart_coordinator(self):
        self.perform("coord", self.coordinator.snapshot(self.now, self.entropy()))
        self.restart("coord")
        self.settle(6_000)

    def cooldown(self):
        [cooldown] = export_bundle(self.relay, [SPARE], "", drill=False).cooldowns
        return cooldown


@pytest.mark.parametrize(("proposer", "reader"), PAIRS)
def test_each_device_shows_and_cancels_what_another_proposed_while_it_was_away(proposer, reader):
    world = Owned()
    due_ms, change = world.now.wall_ms + 2 * DAY_MS, world.loosen(proposer)
    assert world.key(reader) in awaited(world.coordinator, world.now)[change], "who gets a push"
    world.wait(DAY_MS)
    world.restart_coordinator()
    [shown] = world.waiting_at(reader)
    assert (shown.node, shown.direction, shown.can) == (proposer, "looser", ["cancel"])
    assert abs(shown.earliest_ms - due_ms) < 60_000
    world.use(reader, Answer(change, False))
    if proposer != "home":
        assert f"{proposer} has not confirmed" in change_shown(*world.waiting_at(reader))
    world.restart_coordinator()
    world.wait(10 * DAY_MS)
    assert world.use(proposer).policies.own.ended[change].code == "cancelled"
    assert not any(map(world.waiting_at, DEVICES))


@pytest.mark.parametrize(("proposer", "reader"), PAIRS)
def test_under_an_older_policy_it_is_shown_with_what_can_be_done(proposer, reader):
    world = Owned(is_older=True)
    world.loosen(proposer)
    [shown] = world.waiting_at(reader)
    assert (shown.can, shown.cancellers) == ([], [proposer])
    assert f"cancel it on {proposer}" in change_shown(shown)


@pytest.mark.parametrize("reader", ["phone", SPARE])
def test_a_device_that_missed_the_end_learns_it(reader):
    world = Owned()
    world.loosen("home")
    assert world.waiting_at(reader)
    world.wait(3 * DAY_MS)
    world.wait(30 * DAY_MS)
    world.restart_coordinator()
    assert [change.state for change in changes_shown(world.use(reader), 0)] == ["in-force"]


def test_an_end_that_the_coordinator_missed_is_repeated():
    world = Owned()
    change = world.loosen("home")
    world.switch_off("coord")
    world.use("home", Answer(change, False))
    world.restart("coord")
    world.settle(6_000)
    assert not world.waiting_at("phone")


def test_the_import_says_that_a_cancellation_came_too_late():
    world = Owned()
    change = world.loosen("home")
    world.use(SPARE)
    world.wait(3 * DAY_MS)
    run = without_bundle(world.premises(SPARE))
    run.apply_owner_command(Answer(change, False))
    world.imports(answer_with_cancellations(run))
    assert world.events == [CancellationCarried("home", is_late=True)]


@pytest.mark.parametrize("proposer", DEVICES)
def test_a_payment_s_bundle_shows_it(proposer):
    world = Owned()
    change = world.loosen(proposer)
    world.wait(HOUR_MS)
    assert world.is_signed(world.request_everything())
    screen = "\n".join(world.keepers[SPARE].screen)
    assert change.hex()[:16] in screen and "UTC" in screen


def test_a_huge_change_does_not_enlarge_a_payment_s_bundle():
    world = Owned()
    world.loosen("phone", "# padding\n" * 10_000)
    assert len(unwrap(world.export(world.request_everything(), SPARE)).bundle.letter) < 20_000


@pytest.mark.parametrize(("stolen", "reader"), PAIRS)
def test_a_thief_cannot_silence_a_cancellation_by_suspending_its_device(stolen, reader):
    world = Owned()
    world.use(stolen, Suspend(world.key(reader)))
    change = world.loosen(stolen)
    world.use(reader, Answer(change, False))
    assert not world.use(stolen).policies.own.find(change)


def test_a_suspended_partner_takes_a_consent_back():
    world = BereftWorld("couple")
    change = propose(world, "ann")
    world.answer("bob", Answer(change, True))
    world.settle()
    world.suspend("bob", "ann")
    world.answer("bob", Answer(change, False))
    world.settle()
    assert not world.node("ann").policies.own.find(change)


@contextmanager
def in_the_background(world):
    """Disconnect the open app for the block. It comes back without a restart."""
    seat = world.seats["phone"]
    machine, seat.machine = seat.machine, None
    world.settle(20_000)
    yield
    seat.machine = machine
    world.settle(6_000)


def test_an_app_that_was_only_in_the_background_learns_of_changes_and_cancellations():
    world = Owned()
    own = world.loosen("phone")
    world.open_app()
    with in_the_background(world):
        change = world.loosen(SPARE)
        world.use(SPARE, Answer(own, False))
    policies = world.node("phone").policies
    assert (change in policies.heard.heard, own in policies.own.ended) == (True, True)


@pytest.mark.parametrize(("proposer", "reader"), [("phone", SPARE), (SPARE, "phone")])
def test_a_cancellation_counts_after_the_announcement_has_expired(proposer, reader):
    world = Owned()
    change = world.loosen(proposer)
    world.use(reader)
    world.wait(8 * DAY_MS)
    world.restart_coordinator()
    world.use(reader, Answer(change, False))
    world.restart_coordinator()
    assert [end.code for end in world.use(proposer).policies.own.ended.values()] == ["cancelled"]


def test_a_bundle_without_the_cancellation_does_not_bring_the_age_either():
    world = Owned()
    change = world.loosen(SPARE)
    world.use("home", Answer(change, False))
    world.wait(3 * DAY_MS)
    bundle = forged(world, unwrap(world.export(None, SPARE)).bundle, by="coord", board=BundledBoard())
    world.visit(wrap(BundleEnvelope(bundle)))
    assert without_bundle(world.premises(SPARE)).node.policies.own.find(change)


def obstructed(stolen):
    """Return a set-up whose nodes all run, after a thief has cancelled every change and proposed one."""
    world = BereftWorld("solo")
    world.restart(SPARE)
    for name in DEVICES:
        propose(world, name)
    for change in list(world.node(stolen).policies.heard.heard):
        world.answer(stolen, Answer(change, False))
    world.settle()
    honest = [name for name in DEVICES if name != stolen]
    assert not any(world.node(name).policies.own.pending for name in honest)
    return world, honest


def propose(world, name):
    world.propose_policy(name, world.policies[name].replace("max: 1_000_000sat", "max: 2_000_000sat"))
    world.settle(6_000)
    [pending] = world.node(name).policies.own.pending.values()
    return pending.terms.id


@pytest.mark.parametrize("stolen", DEVICES)
def test_a_stolen_device_is_replaced_against_its_will_and_only_its_successor_cancels(stolen):
    world, (first, second) = obstructed(stolen)
    edits = world.node_edits(first, world.new_node("new", replaces=stolen), **{stolen: Exit.STOLEN})
    removal = world.propose_members(first, edits)
    world.vote(removal, second)
    world.vote(removal, stolen, yes=False)
    world.wait(14 * DAY_MS + HOUR_MS)
    world.admit_node("new", world.policies[stolen])
    assert world.is_final("new", world.wallet)
    change = propose(world, first)
    ChangingWorld.carry(world, first, ChangingWorld.consent(world, stolen, change, False))
    assert world.node(first).policies.own.find(change)
    world.answer("new", Answer(change, False))
    world.settle()
    assert world.node(first).policies.own.ended[change].by == world.key("new")


@pytest.mark.parametrize("stolen", DEVICES)
def test_a_stolen_device_does_not_prevent_the_rescue(stolen):
    world, honest = obstructed(stolen)
    world.lose(stolen)
    assert world.is_rescued(honest)


@pytest.mark.parametrize("cancel", ["any-node", "home, phone, spare"])
def test_an_added_device_cancels_or_says_that_it_cannot(cancel):
    world = BereftWorld("solo")
    world.restart(SPARE)
    world.propose_policy("home", world.policies["home"].replace("any-node", cancel))
    world.change_nodes(world.node_edits("home", world.new_node("laptop")), world.policies["home"], *DEVICES)
    [shown] = find_changes(world.node("laptop"), propose(world, "home").hex(), 0)
    assert is_open(shown) and bool(shown.can) == (cancel == "any-node")
    assert ("this device cannot cancel" in change_shown(shown)) != bool(shown.can)


def test_the_export_says_what_the_signer_will_say_of_its_cooldown():
    world = Owned()
    change = world.loosen(SPARE)
    assert world.events == [CooldownAnnounced(SPARE, ("phone",))]
    world.wait(2 * DAY_MS + HOUR_MS)
    assert (world.cooldown().state, list(world.cooldown().counted_ms)) == ("over", ["home"])
    world.open_app()
    late = world.cooldown()
    assert late.state == "running" and late.counted_ms["phone"] < 60_000
    world.wait(late.left_ms - HOUR_MS)
    assert world.cooldown().state == "running" and world.use(SPARE).policies.own.find(change)
    world.wait(HOUR_MS)
    assert world.cooldown().state == "over"
    assert world.use(SPARE).policies.own.ended[change].code == "in-force"


@pytest.mark.parametrize("name", ["home", "phone"])
def test_the_export_says_that_the_change_was_cancelled(name):
    world = Owned()
    world.use(name, Answer(world.loosen(SPARE), False))
    world.wait(3 * DAY_MS)
    assert world.cooldown().state == "cancelled"
