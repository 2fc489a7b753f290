"""Turns the status of a device's processes into conditions. No text here has an amount, an address or a path."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from assent._client.status.node_alarms import alarm_text, is_often_brief, worth_telling
from assent._device.channels.checks import only_from_host
from assent._device.monitoring.checks import ReasonCode, faults_of, reason_text
from assent._device.monitoring.readings import Reading, Role
from assent._device.monitoring.service_status import ServiceStatus
from assent._device.notifications.conditions import Condition, Witness
from assent._device.notifications.state import Message
from cluster.admin.control.channel_replies import ChannelHealth
from cluster.admin.control.status_replies import Alarm, NodeStatus
from cluster.io.transport.connector import LinkState
from cluster.signer.node.deciding.chain import UNREQUESTED_SPEND

__all__ = ["alarm_conditions", "conditions_of", "settings_fault", "witnesses_of"]

_BRIEF_S = 30.0
"""How long an ordinary restart, a new block or a freeze that spreads can look like something else."""

_STOPPED_S, _LESSER_S = 60.0, 600.0

_SILENT_S, _MISSING_S = 60, 120.0
"""A computer is missing once it has been silent for the sum of these, which a reboot or an upgrade stays below."""

_PROCESSES = {Role.NODE: "node", Role.COORDINATOR: "coordinator", Role.SERVICE: "wallet service"}
_DOWN = {ReasonCode.NOT_RUNNING, ReasonCode.NOT_ANSWERING}

_STOPPING = {
    ReasonCode.COORDINATOR_UNREACHABLE: (
        "No coordinator can be reached, so no payment is signed here, and no proposal is heard of. "
        "The first device may be off, or this computer's network down.",
        "A coordinator can be reached again.",
    ),
    ReasonCode.STATE_STORE_FAILING: (
        "The state store of the {process} is down or failing, so new payments wait. "
        "To test it, run: assent store check",
        "The state store of the {process} works again.",
    ),
    ReasonCode.WRITER_SILENT: (
        "Payouts have stopped: the client's writer no longer writes to the state store. "
        "Start it, or run here: assent client take-over",
        "The client has a working writer again.",
    ),
    ReasonCode.PROGRAMS_HELD: (
        "Payouts are held, because the client may have missed payments. For details, run: assent doctor",
        "Payouts are no longer held.",
    ),
}

_LESSER = {
    ReasonCode.BACKEND_UNREACHABLE,
    ReasonCode.WALLET_FAILING,
    ReasonCode.SETTINGS_UNUSABLE,
    ReasonCode.HTTP_NOT_LISTENING,
    ReasonCode.DEVICE_REMOVED,
    ReasonCode.STANDBY_OUTDATED,
}
"""The faults that are told if they last. The node has an alarm for most of the others."""


def conditions_of(
    readings: Sequence[Reading], computers: Callable[[Collection[str]], Collection[str]]
) -> Iterator[Condition]:
    """Yield what is wrong now. `computers` returns those of some nodes that are meant to stay on."""
    node, service = _statuses(readings)
    for reading in readings:
        for code in faults_of(reading):
            if not (node and reading.role is Role.SERVICE and code is ReasonCode.COORDINATOR_UNREACHABLE):
                yield from _trouble(reading.role, code)
    yield from alarm_conditions(node, service.channels if service else ())
    if node is not None and _is_linked(node):
        silent = [peer.name for peer in node.heads.peers if peer.heard_s is None or peer.heard_s >= _SILENT_S]
        yield from map(_missing, computers(silent))
        yield from _peer_freezes(node)


def witnesses_of(readings: Sequence[Reading]) -> set[Witness]:
    """Return what works well enough to show that a condition is absent."""
    node, service = _statuses(readings)
    has_node = any(reading.role is Role.NODE for reading in readings)
    stores = [reading.store for reading in readings if reading.store is not None]
    works = {
        Witness.DEVICE: True,
        Witness.NODE: node is not None,
        Witness.PEERS: node is not None and _is_linked(node),
        Witness.SERVICE: service is not None,
        Witness.WRITER: all(store.role == "writer" or store.is_writer_silent is False for store in stores),
        Witness.ALARMS: (node if has_node else service) is not None,
    }
    return {witness for witness, does in works.items() if does}


def _statuses(readings: Sequence[Reading]) -> tuple[NodeStatus | None, ServiceStatus | None]:
    statuses = [reading.status for reading in readings]
    node = next((status for status in statuses if isinstance(status, NodeStatus)), None)
    return node, next((status for status in statuses if isinstance(status, ServiceStatus)), None)


def _is_linked(node: NodeStatus) -> bool:
    return LinkState.CONNECTED.value in node.links.values()


def _trouble(role: Role, code: ReasonCode) -> Iterator[Condition]:
    process, name, after_s = _PROCESSES[role], f"{role} {code}", _STOPPED_S
    witness = Witness.NODE if role is Role.NODE else Witness.SERVICE
    if code in _DOWN:
        witness, name = Witness.DEVICE, role
        effect = "it signs nothing" if role is Role.NODE else "payouts may have stopped"
        text = f"The {process} is stopped or does not answer, so {effect}. For details, run: assent doctor"
        end = f"The {process} answers again."
    elif code in _STOPPING:
        witness = Witness.WRITER if code is ReasonCode.WRITER_SILENT else witness
        text, end = (text.format(process=process) for text in _STOPPING[code])
    elif code in _LESSER:
        text, after_s = f"The {process} has a fault: {reason_text(code, role)}", _LESSER_S
        end = f"The fault of the {process} has ended ({code})."
    else:
        return
    data = {"code": code, "role": role}
    message = Message("trouble", data, text, is_urgent=after_s == _STOPPED_S)
    yield Condition(witness, name, message, after_s, Message("trouble-ended", data, end))


def settings_fault() -> Condition:
    """Return the condition that a file of destinations cannot be read, for the destinations that remain."""
    data = {"code": "notify-failing", "role": "notifier"}
    text = "A file of destinations has a fault, so some may get nothing. For details, run: assent notify list"
    end = Message("trouble-ended", data, "All files of destinations can be read again.")
    return Condition(
        Witness.DEVICE, "settings", Message("trouble", data, text, is_urgent=True), _STOPPED_S, end
    )


def _missing(name: str) -> Condition:
    text = (
        f"Node {name} has been silent for minutes: it is off, disconnected or hidden by a coordinator. "
        "If it makes the payments, payouts have stopped. Ask its owner whether it runs."
    )
    end = Message("node-returned", {"node": name}, f"Node {name} is no longer missing.")
    message = Message("node-missing", {"node": name}, text, is_urgent=True)
    return Condition(Witness.PEERS, f"missing {name}", message, _MISSING_S, end, missing=name)


def _peer_freezes(node: NodeStatus) -> Iterator[Condition]:
    """Yield each wallet that is frozen at other nodes. If it is frozen here too, the node's log has told of that."""
    for wallet in node.wallets:
        peers = [peer.name for peer in node.heads.peers if wallet.name in (peer.frozen or ())]
        if peers:
            data = {"id": wallet.wallet_id, "wallet": wallet.name, "state": "done", "due_ms": None}
            text = f"Wallet {wallet.name} is frozen at {', '.join(peers)}, but not here. See: assent status"
            ended = f"Wallet {wallet.name} is no longer frozen at any other node."
            yield Condition(
                Witness.PEERS,
                f"frozen {wallet.name}",
                Message("freeze", {"about": "freeze", **data}, text, is_urgent=True),
                math.inf if wallet.frozen else _BRIEF_S,
                Message("thaw", {"about": "thaw", **data}, ended),
                wallet=wallet.name,
            )


def alarm_conditions(node: NodeStatus | None, of_service: Iterable[ChannelHealth]) -> Iterator[Condition]:
    """Yield the node's alarms, and the findings about channels. The node's news has each unrequested spend."""
    known = {health.wallet: ("The wallet service", health) for health in of_service}
    for alarm in worth_telling(node.heads.alarms if node else ()):
        if alarm.code != UNREQUESTED_SPEND:
            message = Message("alarm", alarm, alarm_text(alarm), is_urgent=True)
            after_s = _BRIEF_S if is_often_brief(alarm) else 0.0
            yield Condition(Witness.ALARMS, f"{alarm.code} {alarm.about}", message, after_s)
    for member in (node.channels or ()) if node else ():
        # A member that has left the wallet or lost its records may know of no channel.
        if node and member.health and member.health.channels:
            if member.wallet in known:
                who, own = known[member.wallet]
                yield from _findings(who, only_from_host(own))
            known[member.wallet] = f"Node {node.name}", member.health
        elif node and member.health:
            yield from _findings(f"Node {node.name}", member.health)
    for who, health in known.values():
        yield from _findings(who, health)


def _findings(who: str, health: ChannelHealth) -> Iterator[Condition]:
    from_host = only_from_host(health).findings if health.abilities else ()
    for finding in (finding for finding in health.findings if finding.severity != "info"):
        is_critical = finding.severity == "critical"
        state = "are at risk" if is_critical else "need attention"
        text = f"{who} finds that the channels of wallet {health.wallet} {state} ({finding.code})."
        # A host's advice is unverified, and may name amounts and ids.
        alarm = Alarm(
            finding.code, health.wallet, "run `assent doctor`" if finding in from_host else finding.do
        )
        message = Message(
            "alarm", alarm, f"{text} For details, run there: assent doctor", is_urgent=is_critical
        )
        yield Condition(
            Witness.ALARMS, f"{finding.code} {health.wallet} {finding.severity}", message, _BRIEF_S
        )
