"""Builds a node with its features from its data directory, for a running process or for one command."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.admin.sessions import Sessions
from cluster.io.settings.files import profile_of_texts
from cluster.io.storage.archive import Archive
from cluster.main.node_features import NODE_FEATURES
from cluster.process.party import Party
from cluster.process.serving import checked_replay
from cluster.process.shells import is_shell_running
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.parts import Guard
from cluster.protocol.records.log import Anchored
from cluster.protocol.records.past import RecordLog
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.node import Node
from cluster.signer.node.vault import Vault

if TYPE_CHECKING:
    from cluster.io.storage.anchor import Anchor


def policy_judge(roster: Roster, me: bytes, chain: RecordLog) -> PolicyJudge:
    """Return the default evaluator of signing requests, which applies the node's stored policy."""
    return PolicyJudge(roster, me, profile_of_texts, chain)


def always_asking_judge(roster: Roster, me: bytes, chain: RecordLog) -> PolicyJudge:
    """Return the evaluator of a node with `always_ask`."""
    from cluster.signer.judge.always_asking import AlwaysAskingJudge

    return AlwaysAskingJudge(roster, me, profile_of_texts, chain)


def anchor_of(party: Party, keys: Keys) -> Anchor | None:
    """Open the rollback-detection (anchor) file, if configured. Raise ConfigError if the file is something else."""
    if not party.config.anchor:
        return None
    from cluster.io.storage.anchor import Anchor  # imported late: few nodes have an anchor file

    anchor = Anchor(Path(party.config.anchor), keys.anchor_key())
    anchor.check_file()
    return anchor


def node_of(
    party: Party,
    keys: Keys,
    judge: Judge,
    rescuers: Iterable[bytes],
    anchor: Anchor | None,
    archive: Archive,
    vault: Vault | None = None,
    guard: Guard = nullcontext,
) -> Node:
    """Create the node's state machine and replay its stored records."""
    with checked_replay(party):
        return Node(
            roster=party.need_roster(),
            roster_digest=party.roster_digest,
            identity=keys.identity(),
            boot_id=os.urandom(16),
            vault=vault or Vault(keys.secrets, keys.sealing_key()),
            judge=judge,
            records=archive,
            features=NODE_FEATURES,
            guard=guard,
            rescuers=rescuers,
            anchored=Anchored() if anchor is None else anchor.read(),
        )


def terminals(party: Party, keys: Keys) -> Sessions:
    """Create the node's table of tokens, which `assent unlock` issues so that commands need no passphrase.

    If this device is also a client in the roster, the table gets the client's keys, to sign for token holders.
    """
    client = keys.beside("client")
    if party.need_roster().client(client.identity().public) is None:
        return Sessions(party.part.identity, is_running=is_shell_running)
    return Sessions(party.part.identity, client.identity(), client.transport().secret, is_shell_running)
