"""Keeps a payment's bundle on the air-gapped signer, so that `approve` and `refuse` can read it again.

A kept bundle is trusted no more than one on a stick, and is verified each time.
"""

from __future__ import annotations

from pathlib import Path

from cluster.errors import UsageError
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.features.airgap.device.round_trip import OfflineRun
from cluster.io.presence import exists, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.messages.kinds import NO_ID, SignedMessage

__all__ = ["keep_bundle", "kept_bundle"]

_NAME = "request-{}.bundle"


def keep_bundle(datadir: DataDir, run: OfflineRun, bundle: SignedMessage) -> None:
    """Delete the bundles of requests that have expired or ended, and store this run's if it has a payment."""
    tickets = run.node.signing.tickets.whole.values()
    wanted = {_NAME.format(it.request_id.hex()) for it in tickets if it.expires_at_ms >= run.now.wall_ms}
    for file in paths_in(datadir.path, _NAME.format("?" * 64)):
        if file.name not in wanted:
            file.unlink()
    if (request_id := run.brought.header.request_id) != NO_ID:
        write_private(datadir.path / _NAME.format(request_id.hex()), wrap(BundleEnvelope(bundle)))


def kept_bundle(datadir: DataDir, request_id: str) -> Path | None:
    """Return the file with the last bundle that brought a request, or None if there is none that can be answered."""
    file = datadir.path / _NAME.format(request_id)
    if not exists(file):
        return None
    try:
        unwrap(read_private(file))
    except UsageError as error:
        if error.code == "other-release":
            return None
    return file
