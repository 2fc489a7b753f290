"""What an online node knows of a round trip's chances, so that its owner does not go to the signer for nothing."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from assent._client.airgap.bundles import ExportedBundle, export_bundle
from assent._client.airgap.relay import Relay
from assent._client.members.news import members_if_known
from assent._client.signing.events import with_codes
from assent._client.signing.phones import known_phones
from assent.node import Node
from cluster.admin.control.pending import RequestShown
from cluster.errors import ClusterError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.process.settings.config import read_config
from policy.judging.lightning.channel_tags import FROZEN
from policy.profile.wording import remaining

__all__ = ["export_request", "obstacle", "own_request", "trip_warnings"]

_SOON_MS = 3_600_000


def own_request(datadir: DataDir, prefix: str) -> RequestShown | None:
    """Return a request as this device's node sees it, or None. Raise StateError if that node is not running."""
    if read_config(datadir).role != "node":
        return None
    requests = [matter for matter in Node(datadir).find(prefix) if isinstance(matter, RequestShown)]
    return requests[0] if len(requests) == 1 else None


def export_request(
    relay: Relay,
    signers: Sequence[str],
    prefix: str,
    *,
    drill: bool = False,
    coordinator: bytes | None = None,
) -> ExportedBundle:
    """Export a payment's bundle. An error names the cause that this device's node knows, if it knows one."""
    request = own_request(relay.datadir, prefix)
    if request is not None and (request.invoices or request.channel_payment):
        raise UsageError(
            "an air-gapped signer cannot pay a Lightning invoice, because it has no clock; "
            "let the online devices sign, or cancel the payment and pay to an address",
            code="invalid-payment",
        )
    try:
        return export_bundle(relay, signers, prefix, drill=drill, coordinator=coordinator)
    except ClusterError as error:
        if request is not None and error.code in ("awaiting-approval", "unknown-id"):
            with suppress(ClusterError):
                if cause := obstacle(relay.datadir, request):
                    error.args = (f"no bundle was exported: {cause}",)
                elif request.decision == "ask" and error.code == "awaiting-approval":
                    error.args = (f"{error}; approve it here with `assent approve {request.id[:16]}`",)
        if signers and error.code == "awaiting-approval":
            error.args = (f"{error}; name any other air-gapped signer that must sign with --with",)
        raise


def obstacle(datadir: DataDir, request: RequestShown) -> str:
    """Return why this node will not sign a request with an air-gapped signer, and what to do, or ""."""
    what, command = ("proof", "assent prove") if request.proof else ("payment", "assent payments")
    if request.state == "final":
        return f"this request is already signed; `{command}` shows the {what}"
    if request.expires_at_ms <= now().wall_ms:
        return f"this request has expired; start the {what} again"
    if FROZEN in request.codes:
        return f"the wallet is frozen; start the {what} again after `assent thaw`"
    if request.state == "closed":
        return f"this request has ended; `{command}` shows why"
    if request.decision == "refuse":
        return (
            f"{with_codes('this node refuses', request.codes)}; `assent explain {request.id[:16]}` shows why"
        )
    still, members = request.approvals and request.approvals.still, members_if_known(datadir)
    for name in still.names("carry") if still else ():
        if members is not None and name in members.suspended_names:
            return f"{name} is suspended here, so this node does not sign with it; see `assent member list`"
    return ""


def trip_warnings(datadir: DataDir, bundle: ExportedBundle) -> Iterator[str]:
    """Yield the reasons why the answer to a payment's bundle may come too late."""
    if (left_ms := bundle.expires_at_ms - now().wall_ms) < _SOON_MS:
        yield (
            f"the request expires in {remaining(max(0, left_ms))}; if you cannot be back by then, "
            "repeat the payment with --expires 7d before you go"
        )
    if bundle.approvers and set(bundle.approvers) <= set(known_phones(datadir)):
        yield (
            f"only {' and '.join(bundle.approvers)} approved, and a phone that locks cannot use the answer; "
            "approve on a computer too, and export again before you go"
        )
