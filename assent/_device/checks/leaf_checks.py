"""The doctor's check for coins that a recovery leaf can spend, or soon can."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.leaf_openings import LeafOpenings
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._device.problems import Problem, ProblemCode, Reminder
from assent.events import Progress
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.wallets.leaf_locks import opening

__all__ = ["leaf_problems"]


def leaf_problems(client: DataDir, progress: Progress) -> Iterator[Problem]:
    """Sync the client's wallets that have a timelocked leaf, and yield each leaf that opens within 30 days."""
    if not (exists(client.config_file) and exists(client.database)):
        return
    with opened(client, "client") as party:
        entries = {} if party.roster is None else wallets_of_client(party).wallets
    for name, entry in entries.items():
        if not any(leaf.older or leaf.after for leaf in entry.charter.leaves):
            continue
        with open_wallet(progress, client, KnownWallet.of(entry)) as wallet:
            with suppress(ClusterError):  # another check reports the backend, and the stored coins still age
                wallet.sync()
            openings = LeafOpenings.of(wallet.ledger, wallet.source)
            warnings = openings.warnings()
        position = openings.position
        # Such a lock is near even for a new coin, so nothing could end the finding.
        short = {
            leaf.name
            for leaf in openings.leaves
            if leaf.older and position.is_near(opening(leaf, position).opens_time)
        }
        for warning in warnings:
            kind = Reminder if warning.leaf in short and not warning.open_sats else Problem
            code = ProblemCode.LEAF_OPEN if warning.open_sats else ProblemCode.LEAF_OPENING
            yield kind(code, f"wallet {name}: {warning.describe()}", warning.cure(name))
