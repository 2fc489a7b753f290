"""Metrics and health of a device's node, coordinator and wallet service, read from outside their processes.

`catalogue` lists the metrics, and `readings` asks the processes for their status.

Nothing here needs the passphrase or the network. Any thread may call these functions, except the one that serves a
control socket that they ask.
"""

from __future__ import annotations

from assent._device.monitoring.checks import Health, Reason, ReasonCode, health
from assent._device.monitoring.exposition import CONTENT_TYPE, metrics_text
from assent._device.monitoring.readings import Role, device_parties

__all__ = [
    "CONTENT_TYPE",
    "Health",
    "Reason",
    "ReasonCode",
    "Role",
    "device_parties",
    "health",
    "metrics_text",
]
