"""The base class for calls to a running node or coordinator over its control socket."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from cluster.admin.control import member_requests, requests
from cluster.admin.control.member_replies import MembersShown, RosterStoreCopy
from cluster.admin.control.replies import BackupFile, EvidenceFile
from cluster.admin.control.status_replies import EvidenceShown
from cluster.errors import ConfigError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import control_call
from cluster.process.settings.config import read_role

__all__ = ["Process", "Signer"]


Signer = Callable[[bytes], bytes]
"""Signs a message with the node's identity key: `seed.keys(network).identity().sign`."""


class Process:
    """The node or coordinator that runs on a data directory. Each call opens its own connection.

    Every call can raise:
        ConfigError: the data directory belongs to a role that has no process.
        StateError: the process is not running (code `not-running`), or runs another release (`restart-needed`).
        Waiting: the process did not reply in time.
        PeerError: the reply is malformed.
        ClusterError: the error that the process replied with, as its own class.
    """

    def __init__(self, datadir: DataDir) -> None:
        self.datadir = datadir

    def backup(self, wallet: str = "") -> BackupFile:
        """Return the backup file of a wallet."""
        return self._call(requests.GetBackup(wallet))

    def evidence(self) -> list[EvidenceShown]:
        """Return the evidence of misbehaviour that this process holds: signed messages that break the protocol."""
        return self._call(requests.ListEvidence()).evidence

    def evidence_file(self, prefix: str) -> EvidenceFile:
        """Return the evidence whose id starts with `prefix`. Raise UsageError unless exactly one matches."""
        return self._call(requests.GetEvidence(prefix))

    def members(self) -> MembersShown:
        """Return the cluster's members and the open changes to them."""
        return self._call(member_requests.ListMembers())

    def export_members(self) -> RosterStoreCopy:
        """Return every link, proposal and vote. The field `file` is the text of a members file."""
        return self._call(member_requests.ExportMembers())

    def _call[R: Struct](self, request: requests.Request[R], timeout_s: float = 30.0) -> R:
        return request.parse_reply(self._send(request.to_json(), timeout_s))

    def _send(self, request: dict[str, object], timeout_s: float = 30.0) -> dict[str, object]:
        role = read_role(self.datadir)
        if role not in {"node", "coordinator"}:
            raise ConfigError(
                f"{self.datadir.path}: this is a {role}'s data directory; run this command on a node",
                code="wrong-role",
            )
        try:
            return control_call(self.datadir.control_socket, request, timeout_s)
        except StateError as error:
            if error.code != "not-running":
                raise
            raise _not_running(self.datadir, role) from None


def _not_running(datadir: DataDir, role: str) -> StateError:
    from cluster.io.storage.peeking import has_read_bundles

    if role == "node" and has_read_bundles(datadir):
        return StateError(
            f"{datadir.path} is an air-gapped signer, and its node is not running; `assent pending` and "
            "`assent offline` work without it, and for this command start `assent run`, which needs no network",
            code="not-running",
        )
    command = "assent run" if _is_paired_device(datadir) else f"assent {role} run"
    return StateError(
        f"the {role} of {datadir.path} is not running; start it with `{command}`", code="not-running"
    )


def _is_paired_device(datadir: DataDir) -> bool:
    """Guess from the neighbouring files whether `assent start` or `assent join` created this data directory."""
    if datadir.root.name == "coordinator":
        return exists(DataDir(datadir.root.parent, datadir.network).config_file)
    anchor = datadir.root / f"{datadir.network}.anchor"
    return exists(anchor) or exists(datadir.beside("coordinator").config_file)
