"""Draws the steps of a history from a seed, and runs them on a fresh copy of the machines."""

import os
from collections import Counter
from contextlib import contextmanager
from functools import lru_cache
from itertools import count
from random import Random

import pytest
from payments.wallets.history import WalletsHistory
from payments.wallets.machines import SAVINGS, SUCCESSOR, Client, Signers
from worlds import nested
from worlds.channel_client import lay_down

from assent.service.tasks import TaskThread
from taproot import PublicWallet

STEPS = 12

# Repeated values are drawn more often.
_PICK = [0, 0, 0, 1, 1, 2, 3]
_WAY = ["address"] * 4 + ["invoice", "capped invoice", "link"]
_BY = ["terminal"] * 4 + ["token", "batch"]
_WALLET = [""] * 4 + [SAVINGS, SUCCESSOR]
_KIND = ["small", "small", "rent", "rent", "rent", "asks", "asks", "huge", "forbidden"]
_MOSTLY = [True, True, True, False]

_RULES = (
    (12, "pay", {"kind": _KIND, "way": _WAY, "by": _BY, "is_keyed": _MOSTLY, "wallet": _WALLET}),
    (2, "pay_batch", {"count": [2, 2, 5], "rounds": [1, 2, 8, 8]}),
    (2, "repeat", {"pick": _PICK}),
    (4, "repeat", {"pick": _PICK, "way": _WAY, "by": _BY, "wallet": _WALLET}),
    (3, "retry", {"pick": _PICK, "way": _WAY, "by": _BY, "wallet": _WALLET}),
    (3, "pay_allowed", {}),
    (7, "change", {"command": ["cancel", "cancel", "bump"], "pick": _PICK, "rate": [12, 20, 50]}),
    (3, "serve", {"rounds": [1, 2, 8, 8]}),
    (3, "answer", {"nodes": [1, 2, 3, 3], "yes": _MOSTLY}),
    (2, "hold", {}),
    (1, "release", {"fail": [True, False]}),
    (2, "invoice", {"is_paid": _MOSTLY, "is_decoy": [True, False]}),
    (4, "freeze", {"nodes": [1, 2, 3, 3]}),
    (2, "thaw", {}),
    (2, "rescue", {"wallet": _WALLET}),
    (3, "move", {"is_mined": _MOSTLY}),
    (1, "new_words", {}),
    (2, "lose_database", {}),
    (1, "wait", {"hours": [2, 25]}),
    (1, "deposit", {}),
    (3, "mine", {"blocks": [1, 1, 6]}),
    (4, "reorganise", {"depth": [0, 0, 1, 2, 5], "pick": _PICK}),
    (1, "look", {}),
)
"""Each step's weight, its name, and the values of its arguments."""


def steps_of(seed):
    """Yield the steps of a history. Each prefers some rules and values, so that these meet more than once."""
    random, habits = Random(seed), {}
    weights = [weight * random.choice([0, 1, 1, 3]) for weight, _, _ in _RULES]

    def draw(argument, values):
        habit = habits.setdefault(argument, random.choice(values))
        return habit if random.random() < 0.5 else random.choice(values)

    yield "fund", {"coins": random.randint(1, 3), "has_reserve": random.random() < 0.4}
    for _, name, arguments in (_RULES[0], *random.choices(_RULES, weights, k=STEPS - 1)):
        yield name, {argument: draw(argument, values) for argument, values in arguments.items()}
    yield "rescue", {"replaces_payments": seed % 3 == 0}
    if seed % 3 == 0:
        yield "repeat", {}
    yield "reorganise", {}
    yield "repeat", {}
    yield "pay_invoices", {}
    yield "release", {}
    yield "mine", {"blocks": 6}
    yield "look", {}


def _seed_randomness(patch, seed):
    random = Random(seed)
    patch.setattr(os, "urandom", random.randbytes)
    patch.setattr(nested, "_drawn", count(random.getrandbits(60)))


_script = lru_cache(maxsize=8_192)(PublicWallet.script)
_thread = lru_cache(TaskThread)


def _save_time(patch):
    """Share derived addresses and the service's thread, and skip each command's check of the installation."""
    patch.setattr("assent.service.requests.TaskThread", _thread)
    # The spare is mostly off, and the service runs only for a few rounds, so no queue would ever be paid.
    patch.setattr("assent.service.holding._ALL_WAIT_S", 0)
    patch.setattr(PublicWallet, "script", _script)
    patch.setattr("assent.cli.commands._check_ownership", lambda arguments: None)


class Start:
    """The machines from which all histories start. The client's files are in `root`."""

    def __init__(self, root):
        self._root = root
        with pytest.MonkeyPatch.context() as patch:
            _seed_randomness(patch, "start")
            self._cluster = self._lay_down(patch)

    def _lay_down(self, patch):
        return lay_down(self._root, patch, Signers)

    def _begin(self, cluster, patch, capsys):
        return WalletsHistory(Client(cluster, self._root, patch, capsys))

    def _steps_of(self, seed):
        return steps_of(seed)

    @contextmanager
    def history(self, capsys, seed=0):
        """Yield an empty history. An exception gets its steps as a note."""
        with pytest.MonkeyPatch.context() as patch:
            _seed_randomness(patch, seed)
            _save_time(patch)
            self._cluster.random = Random(seed)
            cluster = self._cluster.fork()
            cluster.wait(lambda: cluster.hosted().parts.log.is_working and cluster.connection is not None)
            cluster.wait(lambda: all(cluster.node(name).catch_up.may_ripen() for name in cluster.node_names))
            history = self._begin(cluster, patch, capsys)
            try:
                yield history
            except Exception as error:
                error.add_note("\n".join([f"history {seed}:", *history.story]))
                raise

    def run(self, capsys, seed):
        """Run one random history, and return the situations that it reached."""
        with self.history(capsys, seed) as history:
            for step, arguments in self._steps_of(seed):
                history.take(step, **arguments)
        return history.reached

    def run_many(self, capsys, seeds):
        """Run histories, print in how many each situation came up, and return those situations."""
        totals = Counter()
        for done, seed in enumerate(seeds, 1):
            totals.update(self.run(capsys, seed))
            if done % 100 == 0:
                with capsys.disabled():
                    print(f"{done} of {len(seeds)} histories")
        print("\n".join(f"{times:7} {situation}" for situation, times in sorted(totals.items())))
        return set(totals)
