"""The last step of `make tiers`: check that `ci` reached every guarded line that `all` reached."""

import sys

from tiers.measured import Run, reached_by


def missed_lines(whole, part):
    """Return each line that only the whole run reached, with the cheapest test or fixture that reached it."""
    by_cost = sorted(whole.works, key=lambda work: work.cost_s)
    return {
        whole.lines[probe]: next(work.name for work in by_cost if probe in work.reached)
        for probe in sorted(reached_by(whole.works) - reached_by(part.works))
    }


def main():
    whole, part = Run.of("all"), Run.of("ci")
    if whole.lines != part.lines:
        sys.exit("the source changed between the two runs; run make tiers again")
    missed = missed_lines(whole, part)
    for line, name in missed.items():
        print(f"{line} is reached by {name}")
    print(
        f"all reaches {len(reached_by(whole.works)):,} of {len(whole.lines):,} statements, and ci misses {len(missed)}"
    )
    if missed:
        sys.exit("write a test that reaches them, or list these tests in tests/tiers/journeys.py")


if __name__ == "__main__":
    main()
