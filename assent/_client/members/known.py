"""Reads the members that a party knows, whether or not its process runs."""

from __future__ import annotations

from collections.abc import Callable

from assent.node import process_of
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.control.member_requests import ListMembers
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config

__all__ = ["known_members", "ask_or_look_up", "is_served", "node_beside", "RESTARTING"]


RESTARTING = frozenset({"datadir-in-use", "not-running", "control-connection-lost"})
"""The codes of the errors from reading a party whose process is just starting or stopping."""


_ASKS = 3


def node_beside(client: DataDir) -> DataDir | None:
    """Return the data directory of the node on a client's device, or None if the client is alone."""
    device = DataDir(client.root.parent, client.network)
    is_beside = device.beside("client").path == client.path and exists(device.config_file)
    return device if is_beside and read_config(device).role == "node" else None


def known_members(datadir: DataDir, timeout_s: float | None = None) -> MembersShown:
    """Return the members as a party's process shows them, or else as its records have them. Nothing is sent."""

    def look_up() -> MembersShown:
        from assent._client.members.recorded import recorded_members  # asking a process needs far less code

        return recorded_members(datadir)

    def ask() -> MembersShown:
        process = process_of(datadir)
        return process.members() if timeout_s is None else process._call(ListMembers(), timeout_s)

    return ask_or_look_up(datadir, ask, look_up)


def ask_or_look_up[Known](datadir: DataDir, ask: Callable[[], Known], look_up: Callable[[], Known]) -> Known:
    """Ask a party's process, or else look in its records. Choose again if the process starts or stops meanwhile."""
    asks_left = _ASKS
    while True:
        was_served = is_served(datadir)
        try:
            return ask() if was_served else look_up()
        except ClusterError as error:
            asks_left -= 1
            if error.code not in RESTARTING or not asks_left or not (was_served or is_served(datadir)):
                raise


def is_served(datadir: DataDir) -> bool:
    """Return True if a node or coordinator runs on the data directory."""
    return read_config(datadir).role in {"node", "coordinator"} and bool(process_at(datadir.control_socket))
