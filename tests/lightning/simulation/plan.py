"""What a seed fixes before its run begins."""

from random import Random
from typing import NamedTuple


class Stalled(Exception):
    """A hostile peer has stopped a payment in another channel."""


class Shape(NamedTuple):
    t: int
    n: int
    f: int = 1

    def __str__(self):
        return f"{self.t}-of-{self.n}" + f" with f = {self.f}" * (self.f > 1)


SHAPES = {Shape(3, 4): 10, Shape(2, 3): 2, Shape(3, 5): 2, Shape(3, 5, 2): 1, Shape(4, 5): 1}
FUNDERS = {(True,): 3, (False,): 3, (False, True): 3, (False, True, False): 1}
"""Each choice with its weight."""

FIRST_WITH_FORWARDS = 100_001


class Plan(NamedTuple):
    """With `deletes`, machines delete their history.

    Under a hostile host, `we_fund` says for each channel whether we fund it. The real host has none of these.
    """

    seed: int
    shape: Shape
    deletes: bool
    we_fund: tuple = ()
    has_crowd: bool = False
    has_forwards: bool = False
    has_one_coin: bool = False

    @property
    def has_real_host(self):
        return not self.we_fund


def plan_of(seed):
    """Below those with forwards, every fourth seed has the real host, and every hundredth a crowd of peers too."""
    random = Random(f"plan {seed}")
    [shape], [we_fund] = (random.choices(list(each), each.values()) for each in (SHAPES, FUNDERS))
    random.random()  # the pinned seeds depend on the number of draws
    plan = Plan(seed, shape, random.random() < 0.2)
    if seed >= FIRST_WITH_FORWARDS:
        shape = Shape(2, 3) if random.random() < 0.3 else shape
        we_fund = (False, True, False)[: max(2, len(we_fund))]
        return Plan(seed, shape, plan.deletes, we_fund, False, True, random.random() < 0.5)
    if seed % 4:
        return plan._replace(we_fund=we_fund)
    has_crowd = seed % 100 == 0
    return plan._replace(
        shape=Shape(2, 3) if has_crowd or shape != Shape(3, 4) else shape, has_crowd=has_crowd
    )
