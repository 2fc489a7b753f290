"""A device's notifier in the test's process, with a simulated clock and no threads that send."""

from __future__ import annotations

import json
import time
from unittest.mock import patch

from assent._device.notifications import notifier
from assent._device.notifications.presence import notify_file
from assent._device.notifications.state import read_state
from cluster.io.storage.files import write_private


class Notified:
    """The notifier of the device in `datadir`, with one command as its destination, which never takes a message."""

    def __init__(self, datadir):
        self.datadir, self.troubles, self._now_s = datadir, [], 0.0
        write_private(notify_file(datadir), json.dumps({"notify": [{"command": ["/bin/true"]}]}).encode())
        self.restart()

    def restart(self):
        self._notifier = notifier.Notifier(self.troubles.append, self.datadir)

    def look(self, after_s=15):
        """Let time pass and look at the status once. Return every message so far."""
        self._now_s += after_s
        with patch.object(notifier, "Thread"), patch.object(notifier.Notifier, "_tell_news"):
            self._notifier.step(self._now_s, time.time_ns() // 1_000_000)
        assert not self.troubles, self.troubles
        return [message for known in read_state(self.datadir).values() for message in known.waiting]

    def alarms(self, after_s=15):
        return [message.data["code"] for message in self.look(after_s) if message.type == "alarm"]
