"""Draws a company's history: a few episodes, whose steps are shuffled together with each episode's order kept."""

from random import Random

from payments.wallets.company_history import CompanyHistory
from payments.wallets.company_machines import CLIENTS, Clients, lay_down_company
from payments.wallets.drawing import Start
from worlds.channel_members import HOST

_NODES = "node0", "node1", "node2"
_PICK = [0, 0, 0, 1]


def _bill(random):
    """Yield a bill that a person pays, and what the treasurers and the other client do about it."""
    pick = random.choice
    kind = pick(["asks", "asks", "asks", "small", "small", "rent", "forbidden"])
    way = pick(["address", "address", "link", "link", "link", "invoice"])
    yield "pay", {"kind": kind, "way": way, "is_keyed": pick([True, False])}
    if kind == "asks":
        yield pick(["refuse", "refuse", "approve"]), {}
        yield "follow_advice", {}
    for _ in range(random.randint(1, 3)):
        yield (
            pick(["follow_advice"] * 3 + ["repeat_elsewhere"] * 2 + ["repeat", "retry", "change"]),
            {"pick": pick(_PICK)},
        )
        if kind == "asks":
            yield "approve", {}


def _payouts(random):
    """Yield a program's payments, and its repeat of one."""
    pick = random.choice
    by = pick(["token", "token", "batch"])
    for _ in range(random.randint(1, 2)):
        yield (
            "pay",
            {
                "kind": pick(["small", "small", "rent", "asks"]),
                "way": pick(["address"] * 4 + ["link"]),
                "by": by,
            },
        )
    yield "serve", {"rounds": pick([2, 8, 8, 8])}
    yield pick([("mine", {"blocks": 1}), ("mine", {"blocks": 6}), ("approve", {}), ("refuse", {})])
    yield "repeat", {"pick": pick(_PICK)}


def _proposal(random):
    yield "propose", {"what": random.choice(["payee", "policy"]), "node": random.choice(_NODES)}
    yield "wait", {"hours": random.choice([1, 46, 46])}
    if random.random() < 0.5:
        yield "stop", {"machines": tuple(random.sample(_NODES, random.randint(1, 3)))}
    if random.random() < 0.85:
        yield "cancel_proposal", {}
    yield "wait", {"hours": random.choice([3, 49])}


def _outage(random):
    machines = tuple(random.sample([*_NODES, HOST], random.choice([1, 1, 2, 2, 3, 4])))
    yield "stop", {"machines": machines}
    yield "wait", {"hours": random.choice([1, 3, 3, 25])}
    if random.random() < 0.5:
        yield "start", {"count": random.choice([1, 4, 4]), "gap_s": random.choice([0, 0, 15])}


def _restoration(random):
    machine = random.choice([CLIENTS[0]] * 5 + [CLIENTS[1], HOST, HOST, *_NODES])
    yield "back_up", {"machine": machine}
    yield "serve", {}
    if random.random() < 0.5:
        yield "mine", {}
    yield "restore", {}
    if machine in CLIENTS:
        yield "serve", {}
    if random.random() < 0.7:
        yield "resume" if machine in CLIENTS else "end_quarantines", {}


def _incident(random):
    yield from random.choice(
        [
            [("freeze", {"nodes": random.randint(1, 3)}), ("thaw", {})],
            [("mine", {}), ("reorganise", {"depth": random.randint(0, 2)})],
            [("turn_to", {"client": CLIENTS[1]})],
            [("lose_database", {})],
            [("deposit", {})],
        ]
    )


def company_steps_of(seed):
    """Yield the steps of a history. At most one machine is restored, and at the end all run again."""
    random = Random(seed)
    troubles = random.choice(
        [[_outage], [_restoration], [_restoration], [_outage, _restoration], [_outage] * 2]
    )
    work = random.choices([_bill, _payouts, _proposal], [3, 2, 2], k=2)
    episodes = [list(episode(random)) for episode in (*work, *troubles, _incident)]
    yield "fund", {"coins": random.randint(1, 3)}
    if random.random() < 0.25:
        yield "add_coordinator", {}
    yield episodes[0].pop(0)
    while any(episodes):
        [episode] = random.choices(episodes, list(map(len, episodes)))
        yield episode.pop(0)
    yield from (("start", {}), ("end_quarantines", {}), ("approve", {}))
    if random.random() < 0.5:
        yield random.choice(["rescue", "pay_by_hand"]), {}
    yield from (("look", {}), ("mine", {"blocks": 6}), ("wait", {"hours": 49}), ("look", {}))
    yield "expect_caught_up", {}


class CompanyStart(Start):
    """The machines from which a company's histories start."""

    def _lay_down(self, patch):
        return lay_down_company(self._root, patch)

    def _begin(self, cluster, patch, capsys):
        return CompanyHistory(Clients(cluster, self._root, patch, capsys))

    def _steps_of(self, seed):
        return company_steps_of(seed)
