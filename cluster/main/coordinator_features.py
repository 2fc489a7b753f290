"""The features of a coordinator, in the order in which they get records and time."""

from __future__ import annotations

from cluster.admin.control.verbs import Controlled
from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.policy_queries import PolicyQueryForwarder
from cluster.features.airgap.coordinator.handler import OfflineHandler
from cluster.features.channels.coordinator_feature import HOSTING
from cluster.features.oracles.coordinator import OracleRouter, offered_keys
from cluster.protocol.machine.parts import Feature

COORDINATOR_FEATURES: tuple[Feature[Coordinator], ...] = (
    Controlled("oracles", lambda it: OracleRouter(it.roster, it.presence), status=offered_keys),
    Feature("air gap", OfflineHandler),
    Feature("policy queries", lambda it: PolicyQueryForwarder(it.roster, it.presence)),
    HOSTING,
)
