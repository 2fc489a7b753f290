# tier: quick
"""A demo is never silent for long."""

from pathlib import Path
from queue import SimpleQueue

from worlds.waiting import PATIENCE_S

from assent.demo.narration import Narration


def test_a_silent_step_says_that_it_still_runs_and_nothing_follows_the_end():
    lines = SimpleQueue()
    story = Narration(lines.put, 1)
    with story.reassuring(every_s=0.01):
        assert "still working" in lines.get(timeout=PATIENCE_S)
    story.end(Path("here"), "assent help")
    assert [lines.get() for _ in range(lines.qsize())][-1] == "  assent help"
