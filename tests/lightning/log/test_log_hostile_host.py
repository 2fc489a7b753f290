# tier: ci
"""A hostile host with the peer and f members shows each honest member whatever it likes, in any order.

No commitment is ever both revoked and exited with, the log never forks, and any t honest members can exit.
"""

from contextlib import suppress
from itertools import combinations

import pytest
from hypothesis import seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule, run_state_machine_as_test
from worlds.channel_log import World, tag_of

from frost.errors import SessionStateError
from lightning.log import promises
from lightning.log.certificates import certificate_of
from lightning.log.promises import lock_number
from lightning.log.steps import Rename
from lightning.values import Refusal

PICK = st.integers(0, 30)
"""Picks from a list, counting back from its newest item."""


def pick(items, back):
    return items[-1 - back % len(items)]


class HostileHost(RuleBasedStateMachine):
    def __init__(self, t, n, f):
        super().__init__()
        self.world = world = World(t, n, f, hostile=range(f)).open()
        self.group, self.honest, self.id = world.group, world.members[f:], world.channel.id
        self.sets = [members for size in range(n - f + 1) for members in combinations(self.honest, size)]
        self.certified = [(world.state, world.certificate)]
        self.acks = {}
        """By entry, the state after it and the acknowledgements so far."""
        self.commitments = {0: world.channel.ours[0]}
        """Every pre-signed commitment by its exit lock, also those that no certified entry took."""
        self.opened, self.closed, self.revoked = {}, {}, set()

    @rule(
        kind=st.sampled_from(["take", "take", "rename", "empty"]), base=st.integers(0, 2), ids=PICK, to=PICK
    )
    def propose(self, kind, base, ids, to):
        world = self.world
        world.state, world.certificate = pick(self.certified, base)
        signers = pick(list(combinations(world.everyone, self.group.t)), ids)
        with suppress(Refusal, KeyError, SessionStateError):
            if kind == "take":
                world.tell(world.channel.next_signers.ids)
                steps = [world.take(next_signers=signers)]
            else:
                steps = [Rename(self.id, world.named(ids=signers))] * (kind == "rename")
            entry, state = world.entry(*steps), world.apply(*steps)
            newest = state.channel(self.id).ours[-1]
            assert self.commitments.setdefault(lock_number(newest), newest) == newest
            hostile = {i: world.members[i].acknowledge(entry, state) for i in range(self.group.f)}
            self.acks.setdefault(entry, (state, hostile))
            self.send(entry, to)

    @rule(entry=PICK, to=PICK)
    def repeat(self, entry, to):
        if self.acks:
            self.send(pick(list(self.acks), entry), to)

    def send(self, entry, to):
        state, acks = self.acks[entry]
        for member in pick(self.sets, to):
            with suppress(Refusal):
                acks[member.index] = member.acknowledge(entry)
        for size in range(self.group.w, len(acks) + 1):
            for some in combinations(acks.values(), size):
                certified = state, certificate_of(self.group, entry, state, some)
                if certified not in self.certified:
                    self.certified.append(certified)
                    self.note_revocations(*certified)

    def note_revocations(self, state, certificate):
        """Count a secret as lost as soon as a member that is shown this certificate would release it."""
        informed = promises.Promises(state, certificate)
        for number in range(len(self.commitments)):
            if tag_of(promises.secret_to_release, self.group, informed, self.id, number) is None:
                self.revoked.add(number)

    @rule(certified=PICK, to=PICK)
    def catch_up(self, certified, to):
        for member in pick(self.sets, to):
            member.catch_up(*pick(self.certified, certified))

    @rule(to=PICK, shown=PICK)
    def ask_exit(self, to, shown):
        for member in pick(self.sets, to):
            ours, _ = member.open_exit(self.world.channel, shown=pick([*self.acks, None], shown))
            self.opened.setdefault(lock_number(ours), set()).add(member.index)

    @rule(member=PICK)
    def ask_close(self, member):
        member = pick(self.honest, member)
        if self.would_close(member):
            member.store(promises.CloseSigned(self.id))
            self.closed.setdefault(member.promises.current_lock(self.id), set()).add(member.index)

    @rule(member=PICK)
    def restart(self, member):
        pick(self.honest, member).restart()

    def would_close(self, member):
        return tag_of(promises.check_settled, member.promises, member.promises.state.channel(self.id)) is None

    def would_open(self, kept, shown):
        return lock_number(promises.exit_to_open(self.group, kept, self.id, shown).commitment)

    @invariant()
    def the_log_does_not_fork(self):
        named = {(certificate.height, certificate.entry_hash) for _, certificate in self.certified}
        assert len(named) == len(dict(named))

    @invariant()
    def no_revoked_commitment_can_be_signed(self):
        """Count the members that have opened its lock or signed its close, and those that would if asked now."""
        willing = {m.index: {self.would_open(m.promises, e) for e in (None, *self.acks)} for m in self.honest}
        closers = {
            member.index: lock_number(member.promises.state.channel(self.id).ours[-1])
            for member in filter(self.would_close, self.honest)
        }
        for lock, ours in self.commitments.items():
            if ours.number in self.revoked:
                opening = self.opened.get(lock, set()) | {i for i, locks in willing.items() if lock in locks}
                closing = self.closed.get(lock, set()) | {i for i, at in closers.items() if at == lock}
                assert self.group.f + max(len(opening), len(closing)) < self.group.t

    @invariant()
    def any_t_honest_members_can_exit(self):
        """They have only what they stored: they share the newest certified state, and then their pending entries."""
        for quorum in combinations(self.honest, self.group.t):
            newest = max((member.promises for member in quorum), key=lambda kept: kept.state.height)
            caught_up = []
            for member in quorum:
                event = promises.catch_up(self.group, member.promises, newest.state, newest.certificate)
                caught_up.append(member.promises.after(event) if event else member.promises)
            highest = max(caught_up, key=lambda kept: kept.current_lock(self.id))
            shown = highest.pending.entry if highest.pending else None
            (lock,) = {self.would_open(kept, shown) for kept in caught_up}
            assert self.commitments[lock].number not in self.revoked


@pytest.mark.parametrize("shape", [(2, 3, 1), (3, 4, 1), (3, 5, 1), (3, 5, 2)], ids=str)
def test_a_hostile_host_gets_no_revoked_commitment_and_blocks_no_exit(shape):
    examples = settings.default.max_examples // (2 if shape == (3, 4, 1) else 5)
    machine = seed(34)(lambda: HostileHost(*shape))
    run_state_machine_as_test(machine, settings=settings(max_examples=examples, stateful_step_count=25))
