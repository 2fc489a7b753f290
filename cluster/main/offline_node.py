"""Assembles an air-gapped signer from its data directory for one command, without an event loop, sockets or a clock."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from functools import partial

from cluster.errors import ConfigError
from cluster.features.airgap.device.judge import OfflineJudge
from cluster.features.airgap.device.round_trip import RunContext
from cluster.io.settings.files import profile_of_texts
from cluster.io.storage.archive import Archive
from cluster.main.loading_node import anchor_of, node_of
from cluster.process.committing import CommitPipeline, anchor_updater
from cluster.process.party import Party
from cluster.process.serving import check_backend
from cluster.protocol.keys.seed import Keys
from cluster.signer.node.vault import Vault
from curve import blind


@contextmanager
def premises(party: Party, keys: Keys, rescuers: Iterable[bytes] = ()) -> Iterator[RunContext]:
    """Load an air-gapped signer from its data directory, and yield it with its storage for one command.

    `rescuers` are the identity keys of members who may request an emergency sweep of the funds, but nothing
    else.
    """
    if party.config.chain:
        raise ConfigError(
            f"{party.datadir.config_file}: an air-gapped signer cannot have a chain backend; remove `chain:` first",
            code="node-is-online",
        )
    from assent_migrations.nonce_pools import wipe_pools

    wipe_pools(party.datadir.path)
    check_backend()
    blind(os.urandom(32))
    anchor = anchor_of(party, keys)
    rescuers = tuple(rescuers)

    def load() -> RunContext:
        vault = Vault(keys.secrets, keys.sealing_key())
        judge = OfflineJudge(party.need_roster(), party.part.identity, profile_of_texts, archive)
        node = node_of(party, keys, judge, rescuers, anchor, archive, vault)
        memory = CommitPipeline(party.store, lambda records: None, anchored=anchor_updater(anchor, node))
        return RunContext(node, vault, judge, archive, memory.append, partial(os.urandom, 32), load_again)

    def load_again() -> RunContext:
        party.load_roster()
        return load()

    with closing(Archive(party.store)) as archive:
        yield load()
