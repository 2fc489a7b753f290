"""Run `assent` with its wall clock shifted and its monotonic clock unchanged.

Tests start this file instead of the program, which has no clock hooks of its own.

    python clock_launcher.py NANOSECONDS ARGUMENT...
"""

from __future__ import annotations

import sys
import time


def shifted_program(by_ns: int) -> list[str]:
    """Return the command that starts the program with its wall clock shifted."""
    return [sys.executable, __file__, str(by_ns)]


def shift(by_ns: int) -> None:
    """Shift every function through which the program reads the wall clock."""
    time_ns, strftime = time.time_ns, time.strftime
    shifted = {
        "time_ns": lambda: time_ns() + by_ns,
        "time": lambda: time.time_ns() / 1e9,
        "strftime": lambda form, at=None: strftime(form, at or time.localtime(time.time())),
    }
    for name, function in shifted.items():
        setattr(time, name, function)


def main() -> None:
    by_ns, *arguments = sys.argv[1:]
    shift(int(by_ns))
    import assent._device.processes.program
    from assent.__main__ import run

    assent._device.processes.program.program = lambda: shifted_program(
        int(by_ns)
    )  # `assent run` starts further processes
    sys.exit(run(arguments))


if __name__ == "__main__":
    main()
