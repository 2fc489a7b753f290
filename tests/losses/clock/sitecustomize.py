"""Lets days pass in every Python process that has this folder on its path.

The file named by `LOSSES_CLOCK` holds the nanoseconds that have been skipped. The wall and monotonic clocks skip them
together, so a process cannot tell this from running that long. The program itself has no such switch.
"""

import mmap
import os
import sys
import time

BEHIND_NS = 40 * 86_400 * 10**9
"""The wall clock starts in the past, so that it never overtakes a clock that is not shifted."""


def install(path):
    """Shift this process's clocks by the number in the file `path`, now and whenever it changes."""
    with open(path, "rb") as file:
        shared = mmap.mmap(file.fileno(), 8, access=mmap.ACCESS_READ)
    time_ns, monotonic_ns, clock_gettime_ns = time.time_ns, time.monotonic_ns, time.clock_gettime_ns
    skipped_ns = 0

    def read():
        nonlocal skipped_ns
        skipped_ns = int.from_bytes(shared[:], sys.byteorder)
        return skipped_ns

    read()
    time.time_ns = lambda: time_ns() + read() - BEHIND_NS
    time.time = lambda: time.time_ns() / 1e9
    time.monotonic = lambda: (monotonic_ns() + read()) / 1e9
    # A node reads these two right after the wall clock. A skip between the readings would look like a forged clock.
    time.monotonic_ns = lambda: monotonic_ns() + skipped_ns
    time.clock_gettime_ns = lambda clock: clock_gettime_ns(clock) + skipped_ns


def hand_out_earlier_policies():
    """Make `assent start`, its coordinator and `assent join` use the ready policies of release 2."""
    from assent._device.joining import owner, server, start
    from assent_migrations.earlier_policies import EARLIER_POLICIES, EARLIER_SET_UPS
    from cluster.features.pairing.protocol.set_ups import SET_UPS

    SET_UPS.update(EARLIER_SET_UPS)
    texts = {**start.built_in_policy_texts(), **EARLIER_POLICIES}
    for module in (owner, server, start):
        module.built_in_policy_texts = lambda: texts


if "LOSSES_CLOCK" in os.environ:
    install(os.environ["LOSSES_CLOCK"])
if "LOSSES_RELEASE_2" in os.environ:
    hand_out_earlier_policies()
