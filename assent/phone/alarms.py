"""What the wallet service tells phones of the alarms of the node on its device."""

from __future__ import annotations

from assent._client.members.roster_stores import node_beside
from assent._client.status.node_alarms import is_often_brief, worth_telling
from assent.node import Node
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.protocol.requests.alarm_payloads import MAX_ALARMS, NodeAlarm, NodeAlarms

__all__ = ["node_alarms"]


def node_alarms(client: DataDir) -> NodeAlarms:
    """Return the lasting alarms of the node beside a client, or none if no such node runs."""
    node = node_beside(client)
    raised = Node(node).status().heads.alarms if node and process_at(node.control_socket) else ()
    lasting = (alarm for alarm in worth_telling(raised) if not is_often_brief(alarm))
    return NodeAlarms(tuple(NodeAlarm(alarm.code, alarm.about) for alarm in lasting)[:MAX_ALARMS])
