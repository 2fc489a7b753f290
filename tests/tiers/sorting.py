"""Sorts the tests of a measured run into tiers, and writes costly.txt."""

import re
from collections import Counter, defaultdict
from pathlib import Path

from tiers import costly, journeys
from tiers.costly import Tier
from tiers.measured import FOLDER, Run, reached_by

LIMITS_S = {Tier.quick: 0.04, Tier.ci: 0.5}
"""What a test may cost, with its share of its fixtures, to be in a tier for its price alone."""

_ON_EVERY_MACHINE = re.compile(r"python[\d.]*|assent|lint-imports|sh|bash|git|make|run|tar|mktemp")


def threat_tests():
    """Return the names of the test functions and test files that the threat model relies on."""
    pages = Path(__file__).parents[2].glob("docs/security/*-threats.md")
    text = "".join(page.read_text(encoding="utf-8") for page in pages)
    return set(re.findall(r"`(?:tests/[\w/]+/)?(test_\w+(?:\.py)?)`", text))


def guard_tests():
    """Return the tests that failed when `make guards` switched off a guard."""
    rows = [row for file in FOLDER.glob("guards/*.done") for row in file.read_text().splitlines()]
    if not rows:
        raise SystemExit("no guards were tried; run make guards first")
    return {row.partition(" ")[2] for row in rows}


class Sorter:
    """Chooses tests for one tier after the other."""

    def __init__(self, run):
        self.tests = [test for test in run.of_kind("test") if not journeys.needs_java(test.name)]
        self.tiers = dict.fromkeys((test.name for test in run.of_kind("test")), Tier.all)
        self.chosen = set()
        self._run = run
        self._fixtures = {fixture.name: fixture for fixture in run.of_kind("fixture")}
        self._earlier = _earlier_steps(self.tests)

    def _needed(self, test):
        """Return the tests and fixtures that would be added to run this test."""
        steps = {test, *self._earlier[test]}
        return steps.union(self._fixtures[name] for step in steps for name in step.fixtures) - self.chosen

    def _price_s(self, test):
        return sum(work.cost_s for work in self._needed(test))

    def add(self, test, tier):
        needed = self._needed(test)
        self.chosen |= needed
        self.tiers.update((work.name, tier) for work in needed if work.kind == "test")

    def add_cheap(self, tier):
        limit_s = LIMITS_S[tier]
        needed = {
            test: self._needed(test)
            for test in self.tests
            if test.cost_s < limit_s and test.outcome == "passed"
        }
        sharers = Counter(work for works in needed.values() for work in works)
        for test, works in needed.items():
            is_allowed = tier > Tier.quick or _may_be_quick(test, works)
            if is_allowed and sum(work.cost_s / sharers[work] for work in works) < limit_s:
                self.add(test, tier)

    def add_named(self, patterns, tier):
        for pattern in patterns:
            matching = [test for test in self.tests if journeys.matches(pattern, test.name)]
            if not any(test.outcome == "passed" for test in matching):
                raise SystemExit(
                    f"no test that passed matches {pattern}; measure all tests with all peers, or correct journeys.py"
                )
            for test in [min(matching, key=self._price_s)] if tier is Tier.quick else matching:
                self.add(test, tier)

    def add_exactly(self, names, tier):
        for test in self.tests:
            if test.name in names:
                self.add(test, tier)

    def add_a_case_of(self, names, tier):
        cases = defaultdict(list)
        for test in self.tests:
            file, _, function = costly.names_of(test.name)[1].partition("::")
            for name in {file, function} & names:
                cases[file, name].append(test)
        for _, tests in sorted(cases.items()):
            self.add(min(tests, key=lambda test: (test.outcome == "skipped", self._price_s(test))), tier)

    def add_for_lines(self, tier):
        """Add the test with the most new lines for its price, until the tier reaches what the whole run reached."""
        missing = reached_by(self._run.works) - reached_by([*self.chosen, *self._run.of_kind("collection")])
        gains = {
            test: set().union(*(work.reached & missing for work in self._needed(test))) for test in self.tests
        }
        while gains := {test: gain & missing for test, gain in gains.items() if gain & missing}:
            best = min(gains, key=lambda test: self._price_s(test) / len(gains[test]))
            missing -= gains[best]
            self.add(best, tier)


def _earlier_steps(tests):
    """Return what each `ordered` test needs: the earlier tests that share a fixture of its file, and theirs."""
    last_user, earlier = {}, defaultdict(set)
    for test in tests:
        # A session's fixture has no file in its name, and every test of tests/cluster has `scheme`.
        shared = [name for name in test.fixtures if not name.startswith("::") and "::scheme[" not in name]
        for fixture in shared:
            if test.is_ordered and fixture in last_user:
                earlier[test] |= {last_user[fixture], *earlier[last_user[fixture]]}
            last_user[fixture] = test
    return earlier


def _may_be_quick(test, works):
    is_barred = any(
        journeys.matches(pattern, test.name) for pattern in journeys.NEVER_QUICK + journeys.POSTGRES
    )
    return not is_barred and not any(map(_needs_more_than_a_clone, works))


def _needs_more_than_a_clone(work):
    return not all(map(_ON_EVERY_MACHINE.fullmatch, work.programs)) or any(
        "root" in need for need in work.needs
    )


def main():
    sorter = Sorter(Run.of("all"))
    sorter.add_named(journeys.QUICK, Tier.quick)
    sorter.add_cheap(Tier.quick)
    sorter.add_named(journeys.CI + journeys.stored_devices(), Tier.ci)
    sorter.add_cheap(Tier.ci)
    sorter.add_a_case_of(threat_tests(), Tier.ci)
    sorter.add_exactly(guard_tests(), Tier.ci)
    sorter.add_for_lines(Tier.ci)
    costly.FILE.write_text(costly.render(sorter.tiers))
    for tier, count in sorted(Counter(sorter.tiers.values()).items()):
        print(f"{tier.name} adds {count:,} tests")


if __name__ == "__main__":
    main()
