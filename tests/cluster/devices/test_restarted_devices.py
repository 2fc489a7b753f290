# tier: all
"""After any history, a restarted device has the same persistent state as the running one."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass

from hypothesis import given, settings
from hypothesis import strategies as st
from worlds.changing import WITH_PEOPLE, ChangingWorld
from worlds.restarted import check_devices
from worlds.spends import payment
from worlds.world import Crash

from cluster.protocol.requests.drills import copy_digest
from cluster.signer.node.owner_commands import Freeze, NothingToAnswer, Thaw

DEVICES = ("client", "ann", "bob")
PEOPLE = DEVICES[1:]


@dataclass
class History:
    """Three nodes, a paying client, and two approvers who review payments and policy changes."""

    world: ChangingWorld

    def __post_init__(self) -> None:
        self.wallets = [self.world.make_wallet()]

    def pay(self, which: int) -> None:
        wallet = self.wallets[which % len(self.wallets)]
        self.world.request(wallet, payment(wallet, label=f"{which}"), f"{which % 3}")

    def wait(self, which: int) -> None:
        self.world.run(ms=(20, 100, 3_000)[which % 3])

    def give_up(self, which: int) -> None:
        """Abandon the request, as the command does on a timeout."""
        client = self.world.client
        left = [one for one, view in client.signing.items() if view.final is None]
        if left:
            step = client.give_up(left[which % len(left)], self.world.now, self.world.entropy())
            self.world.perform("client", step)

    def new_wallet(self, which: int) -> None:
        del which
        index = len(self.wallets)
        if index < 3:
            with contextlib.suppress(AssertionError):  # somebody was killed meanwhile
                self.wallets.append(self.world.make_wallet(index, f"vault{index}"))

    def drill(self, which: int) -> None:
        wallet = self.wallets[which % len(self.wallets)]
        copy = copy_digest(wallet)
        self.world.perform("client", self.world.client.drill(wallet, copy, *self.moment())[1])

    def freeze(self, which: int) -> None:
        """Freeze the wallet occasionally, so that approvers find open requests."""
        wallet_id = self.wallets[0].wallet_id
        for name in self.world.node_names:
            with contextlib.suppress(NothingToAnswer):  # it is not frozen
                self.world.answer(name, Freeze(wallet_id) if which % 2 else Thaw(wallet_id))

    def says(self, which: int) -> None:
        """Have an approver list the open requests and approve or reject one."""
        name = PEOPLE[which % 2]
        person = self.world.person(name)
        self.world.perform(name, person.look(None, *self.moment()))
        self.world.run(lambda: person.is_loaded, ms=500)
        if person.views:
            chosen = list(person.views)[which % len(person.views)]
            with contextlib.suppress(ValueError):
                self.world.perform(name, person.says(chosen, which % 3 > 0, *self.moment()))

    def change(self, which: int) -> None:
        """Have an owner propose a looser policy and an approver reply to it."""
        name = PEOPLE[which % 2]
        if not self.world.node("node0").policies.own.pending:
            self.world.loosen(policy=WITH_PEOPLE)
        person = self.world.person(name)
        self.world.run(lambda: person.has_proposals, ms=500)
        for change_id in person.changes.views:
            with contextlib.suppress(ValueError):
                self.world.perform(name, person.answer_change(change_id, which % 3 > 0, *self.moment()))

    def kill(self, which: int) -> None:
        """Kill a device in its next step, before or after the commit, and restart it."""
        name = DEVICES[which % 3]
        self.world.crash = Crash(
            name, self.world.seats[name].steps, ("before", "committed", "sent")[which // 3 % 3]
        )
        self.world.run(lambda: self.world.seats[name].machine is None, ms=3_000)
        self.world.crash = None
        self.world.restart(name)

    def moment(self):
        return self.world.now, self.world.entropy()


EVENTS = ("pay", "wait", "give_up", "new_wallet", "drill", "freeze", "says", "change", "kill")


@settings(max_examples=12)
@given(st.lists(st.tuples(st.sampled_from(EVENTS), st.integers(0, 17)), min_size=4, max_size=14))
def test_a_device_that_starts_again_is_the_same(events: list[tuple[str, int]]) -> None:
    history = History(ChangingWorld(WITH_PEOPLE))
    for event, which in events:
        getattr(history, event)(which)
        check_devices(history.world)
