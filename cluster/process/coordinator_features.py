"""The features of a coordinator, in the order in which they get records and time."""

from __future__ import annotations

from cluster.admin.verbs import Controlled
from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.offline.handler import OfflineHandler
from cluster.coordinator.oracles import OracleRouter, offered_keys
from cluster.machine.parts import Feature
from cluster.process.channel_host import HOSTING

COORDINATOR_FEATURES: tuple[Feature[Coordinator], ...] = (
    Controlled("oracles", lambda it: OracleRouter(it.roster, it.presence), status=offered_keys),
    Feature("air gap", OfflineHandler),
    HOSTING,
)
