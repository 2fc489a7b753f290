# tier: all
"""Whoever a draft or an approval screen names as needed is needed, and they suffice.

Each seed lives through losses, payments and days in a ready set-up, and then follows one payment. Every claim of
every screen is tried in a copy of the world. `ASSENT_SCREEN_SEEDS=7` replays one seed, and `1-100` runs more.
"""

import os
from random import Random

import pytest
from msgspec.structs import replace
from worlds.lived_in import LISTED, UNLISTED, LivedInWorld, in_copy
from worlds.members import DAY_MS, HOUR_MS

from assent._client.signing.events import NumberNeeded
from assent._client.signing.verdict_words import wait_left
from assent._client.signing.verdicts import node_verdict
from cluster.devices.client_views import NodeView
from cluster.protocol.messages.kinds import NO_ID, Decision
from cluster.protocol.messages.spending.signing import Remaining, Report, SignerWait, Verdict
from cluster.signer.judge.judgement import Judgement
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.deciding.verdicts import _remaining
from policy.quorum import RoleWait

SET_UPS = ("tiers", "solo", "couple", "company")
AMOUNTS = {
    "tiers": (120_000, 120_000, 1_000_000, 9_000_000, 3_000_000_000),
    "solo": (150_000, 150_000, 9_000_000, 50_000_000, 300_000_000),
    "couple": (150_000, 150_000, 1_900_000, 1_900_000, 50_000_000),
    "company": (150_000, 45_000_000, 45_000_000, 45_000_000, 300_000_000),
}
UNKNOWN = ("connect", "answer")
"""The acts of nodes that have not judged the request, so that no screen knows their policy or budgets."""


class Untrue(AssertionError):
    """A screen's claim does not hold."""


class Story:
    def __init__(self, set_up, seed):
        self.random, self.set_up = Random(f"{set_up} {seed}"), set_up
        self.world = LivedInWorld(set_up, seed)
        self.told = []

    def check(self, holds, claim, screen):
        if not holds:
            raise Untrue(f"{claim}: {screen}\nafter {self.told}, with {self.world.running} on")

    # The past.

    def live(self):
        events = [self.pays] * 4 + [self.days_pass] * 3
        events += [self.switches, self.restores, self.replaces, self.suspends]
        for _ in range(self.random.randint(1, 5)):
            event = self.random.choice(events)
            self.told.append((event.__name__, event()))

    def payment(self):
        return self.random.choice(AMOUNTS[self.set_up]), self.random.choice((LISTED, LISTED, UNLISTED))

    def pays(self):
        payment, times = self.payment(), self.random.choice((1, 3, 6))
        confirms_date = self.random.random() < 0.7
        for _ in range(times):
            view = self.world.send_draft(self.world.draft(*payment))
            for name in (*self.world.running, *self.world.people):
                self.world.approve(view, name, confirms_date=confirms_date)
            if view.final is None:
                self.world.withdraw(view)
        return payment[0], times, confirms_date

    def days_pass(self):
        ms = self.random.choice((2 * HOUR_MS, 25 * HOUR_MS, 25 * HOUR_MS, 8 * DAY_MS, 31 * DAY_MS))
        asleep = [name for name in self.world.running if name == "phone" or self.random.random() < 0.4]
        self.world.pass_time(ms, asleep=asleep)
        return ms // HOUR_MS, asleep

    def switches(self):
        name = self.random.choice(sorted(self.world.seat_of))
        if name not in self.world.running:
            self.world.switch_on(name)
        elif len(self.world.running) > 1:
            self.world.switch_off(name)
        return name

    def restores(self):
        name = self.random.choice(self.world.running)
        self.world.restore(name)
        if is_dated := self.random.random() < 0.5:
            self.world.confirm_date(name)
        return name, is_dated

    def replaces(self):
        if any(event in ("suspends", "restores") for event, _ in self.told):
            return (
                None  # a suspended node gets no new share, and a restored one first needs a new seed phrase
            )
        name = self.random.choice(self.world.running)
        self.world.replace(name)
        return name

    def suspends(self):
        name = self.random.choice([*sorted(self.world.seat_of), *self.world.people, *self.world.people])
        self.world.suspend_everywhere(name)
        return name

    # The payment.

    def signs(self, view, approving, *, on=(), off=(), wait_until_ms=None):
        """Return True if the request is signed once these have acted. The world stays as it is."""
        world = self.world

        def story():
            if stopped := set(off).intersection(world.running):
                world.switch_off(*stopped)
            if on:
                world.switch_on(*on)
            request = view() if callable(view) else view
            if wait_until_ms:
                world.wait(wait_until_ms - world.now.wall_ms + 120_000)
            for name in approving:
                if name in world.people or name in world.running:
                    world.approve(request, name)
            return world.is_signed(request)

        return in_copy(story)

    def everybody(self, *, but=()):
        return [name for name in (*self.world.people, *self.world.running) if name not in but]

    def check_draft(self, psbt, name):
        world, needs = self.world, self.world.draft_screen(psbt, name)

        def send():
            return world.send_draft(psbt)

        for required in needs.required:
            is_signed = self.signs(send, self.everybody(), off=[required])
            self.check(not is_signed, f"the draft on {name} needs {required}", needs)
        people = self.random.sample(needs.people, min(needs.people_needed, len(needs.people)))
        if needs.people_needed and needs.used_up is None:
            is_signed = self.signs(send, [*people[: needs.people_needed - 1], *world.running])
            self.check(not is_signed, f"the draft on {name} needs its approvers", needs)
        if needs.suspended or len(people) < needs.people_needed or len(needs.others) < needs.nodes - 1:
            return
        chosen = [name, *needs.required]
        spare = [other for other in needs.others if other not in chosen]
        chosen += self.random.sample(spare, needs.nodes - len(chosen))
        chosen += [other for other in needs.beyond_budget if other not in chosen]
        counted = [person for person in world.people if person not in world.suspended_at(name)]
        people = people or counted[: needs.people_beyond_budget]
        if len(people) < needs.people_beyond_budget:
            return

        def demands_more(other):
            """Return True if a node has what the draft cannot know: further suspensions, or a used-up budget."""
            world.switch_on(other)
            is_used_up = world.draft_screen(psbt, other).used_up and not needs.people_beyond_budget
            is_unannounced = is_used_up and not needs.beyond_budget and not needs.required
            return bool(is_unannounced or world.suspended_at(other) - world.suspended_at(name))

        if not in_copy(lambda: any(map(demands_more, chosen[1:]))):
            is_signed = self.signs(send, [*people, *chosen], on=chosen, off=world.seat_of.keys() - chosen)
            self.check(is_signed, f"{people} and {chosen} suffice for the draft on {name}", needs)

    def check_acts(self, view, still, where):
        """Check that the acts suffice, and that none can be left out."""
        if still.names("suspended") or any(len(act.names) < act.count for act in still.acts):
            self.check(not self.signs(view, self.everybody()), f"nothing helps, says {where}", still)
            return
        chosen = [(act, self.random.sample(act.names, act.count)) for act in still.acts]

        def signs_without(omitted, wait_until_ms=still.delay_ends_ms):
            acting = [name for _, names in chosen for name in names if name != omitted]
            on = [name for name in acting if name in still.names(*UNKNOWN)]
            return self.signs(view, acting, on=on, wait_until_ms=wait_until_ms)

        if not still.names(*UNKNOWN):
            self.check(signs_without(""), f"{chosen} suffice, says {where}", still)
        for act, names in chosen:
            omitted = self.random.choice(names)
            # Another node may turn out to need less than those that have answered.
            if act.kind in UNKNOWN or not still.names(*UNKNOWN):
                self.check(not signs_without(omitted), f"{omitted} is needed, says {where}", still)
        if still.delay_ends_ms and not still.names(*UNKNOWN):
            self.check(not signs_without("", None), f"the delay is needed, says {where}", still)

    def check_screens(self, view):
        """Check every screen that shows the request, and return what `pay` says is still needed."""
        world = self.world
        verdicts, events = world.pay_screen(view)
        stills = {"pay": verdicts.still_needed(view)}
        awaited = {"pay": verdicts.signers_awaited().nodes if verdicts.signers_awaited() else ()}
        for name in world.running:
            shown = world.approval_screen(view, name)
            stills[name] = shown.approvals.still
            awaited[name] = [node for node in shown.awaited_nodes or () if node != name]
            if shown.number:
                has_number = any(isinstance(event, NumberNeeded) for event in events)
                self.check(has_number, f"pay shows the number that {name} asks for", events)
        for name in list(world.people)[:1]:
            stills[name] = world.approver_screen(view, name).still
        for still, where in {still: where for where, still in stills.items()}.items():
            self.check(still is not None, f"{where} knows who must act", stills)
            self.check_acts(view, still, where)
        for node, where in {node: where for where, nodes in awaited.items() for node in nodes}.items():
            is_signed = self.signs(view, self.everybody(), off=[node])
            self.check(not is_signed, f"{node} must sign, says {where}", awaited)
        return stills["pay"]

    def follow_payment(self, payment):
        world = self.world
        self.told.append(("drafts", payment[0], payment[1] == LISTED))
        psbt = world.draft(*payment)
        if senders := [name for name in world.running if name != "spare"]:
            self.check_draft(psbt, self.random.choice(senders))
        view = world.send_draft(psbt)
        if self.random.random() < 0.2:
            self.told.append(("days_pass", world.pass_time(25 * HOUR_MS)))
        while not world.is_signed(view):
            still = self.check_screens(view)
            acts = [act for act in still.acts if act.kind != "suspended" and len(act.names) >= act.count]
            if len(acts) < max(1, len(still.acts)):
                return
            act = self.random.choice(acts)
            name = self.random.choice(act.names)
            self.told.append((act.kind, name))
            assert len(self.told) < 20, self.told
            if act.kind in UNKNOWN:
                world.switch_on(name)
            else:
                world.approve(view, name)


def tell(set_up, seed):
    story = Story(set_up, seed)
    story.live()
    story.follow_payment(story.payment())


def more_seeds():
    first, _, last = os.environ.get("ASSENT_SCREEN_SEEDS", "2-6").partition("-")
    return range(int(first), int(last or first) + 1)


@pytest.mark.parametrize("set_up", SET_UPS)
def test_the_screens_are_true_in_one_story(set_up):
    tell(set_up, 1)


@pytest.mark.parametrize("set_up", SET_UPS)
@pytest.mark.parametrize("seed", more_seeds())
def test_the_screens_are_true_in_more_stories(set_up, seed):
    tell(set_up, seed)


def test_an_approver_who_missed_two_changes_of_nodes_sees_the_newcomer_s_verdict_at_once():
    story = Story("company", 1)
    world = story.world
    world.replace("office")
    world.replace("office")
    world.switch_off("audit")
    view = world.send_draft(world.draft(45_000_000))
    assert not world.approver_screen(view, "tara").still.names(*UNKNOWN)


def test_the_end_of_a_wait_allows_for_the_date_which_the_approval_confirms():
    story = Story("tiers", 1)
    world = story.world
    world.restore("home")
    world.pass_time(25 * HOUR_MS, asleep=["home", "phone"])
    world.suspend_everywhere("spare")
    view = world.send_draft(world.draft(120_000))
    world.pass_time(25 * HOUR_MS)
    assert story.check_screens(view).delay_ends_ms


def test_a_verdict_in_words_has_the_wait_that_the_approval_will_leave():
    def in_words(report):
        verdict = Verdict(Decision.ASK, (), NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), 0, SignerWait(420, 600))
        return wait_left(
            node_verdict("home", NodeView("online", replace(verdict, report=report))).wait_left_s
        )

    assert " in about 3 minutes," in in_words(Report())
    assert " in about 9 minutes," in in_words(Report(remaining=Remaining(2, (0,), False, False, 540)))


@pytest.mark.parametrize(("age_s", "wait_left_s"), [(3_000, 1_080), (3_600, 0)])
def test_only_a_wait_that_still_runs_is_reported_as_longer(age_s, wait_left_s):
    def judged(age_s):
        wait = RoleWait(("server",), HOUR_MS, age_s * 1000)
        return replace(Judgement.refusal((), NO_ID), role_wait=wait)

    assert _remaining(judged(age_s), judged(age_s - 480)).wait_left_s == wait_left_s


@pytest.mark.parametrize("is_planted", [False, True])
def test_a_screen_that_ignores_the_date_which_the_tap_confirms_is_found(is_planted, monkeypatch):
    story = Story("tiers", 1)
    story.world.restore("phone")
    story.world.confirm_date("phone")
    story.world.pass_time(25 * HOUR_MS)
    if is_planted:
        monkeypatch.setattr(PolicyJudge, "once_dated", lambda judge, now: judge)
        with pytest.raises(Untrue, match=r"needs spare|spare is needed|spare must sign"):
            story.follow_payment((140_000, UNLISTED))
    else:
        story.follow_payment((140_000, UNLISTED))


@pytest.mark.parametrize("is_planted", [False, True])
def test_a_screen_that_names_a_suspended_treasurer_is_found(is_planted, monkeypatch):
    story = Story("company", 1)
    story.world.suspend_everywhere("theo")
    if is_planted:
        monkeypatch.setattr("cluster.signer.node.deciding.verdicts.MAX_TOLD_SUSPENDED", 0)
        with pytest.raises(Untrue, match="suffice"):
            story.follow_payment((140_000, UNLISTED))
    else:
        story.follow_payment((140_000, UNLISTED))
