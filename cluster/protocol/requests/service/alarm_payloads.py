"""A phone's request for the alarms of the first device's node, and the wallet service's answer."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Code
from cluster.protocol.requests.service.bounds import ShortText
from cluster.protocol.requests.service.wallet_payloads import Payload

MAX_ALARMS = 32


class GetNodeAlarms(Payload, frozen=True, tag="get-node-alarms"):
    """A request for the alarms of the node beside the wallet service."""


class NodeAlarm(Payload, frozen=True):
    """An alarm's code, and the name of the device that it is about."""

    code: Code
    about: ShortText


class NodeAlarms(Payload, frozen=True, tag="node-alarms"):
    """The alarms that are raised now."""

    alarms: Annotated[tuple[NodeAlarm, ...], Meta(max_length=MAX_ALARMS)]
