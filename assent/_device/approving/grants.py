"""Make, list and revoke a node's grants: its owner's pre-approvals of payments to one payee.

A running node is reached over its control socket. For a stopped node, the record log is read and written
directly.
"""

from __future__ import annotations

import os
from collections.abc import Callable

from assent._device.approving.approvals import only_match
from assent._device.policies.profile_files import wall_ms
from assent.node import Node
from cluster.admin.control.replies import GrantShown
from cluster.admin.facts import grant_facts
from cluster.admin.policy.grant_wallets import granting_wallet
from cluster.errors import ConfigError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party, opened
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.journal import GrantRecord, GrantRevoked, WalletRecord
from cluster.protocol.records.table import read
from cluster.protocol.wallets.charter import Charter
from cluster.signer.judge.grants import ActiveGrant, GrantBody, Grants, sign_grant

__all__ = ["draft_grant", "list_grants", "make_grant", "revoke_grant", "wallet_for_grant"]


def wallet_for_grant(datadir: DataDir, name: str, payee: bytes) -> bytes:
    """Return the id of the node's wallet `name` (empty: the only one for `payee`). Raise ConfigError otherwise."""
    role = read_config(datadir).role
    if role != "node":
        raise ConfigError(
            f"{datadir.path}: this is a {role}'s data directory; make grants on a node", code="wrong-role"
        )
    return granting_wallet(_wallets(datadir), name, payee)


def draft_grant(
    wallet_id: bytes, script: bytes, *, sum_sats: int, until_ms: int, payments: int, must_sign: str = ""
) -> GrantBody:
    """Return an unsigned grant (pre-approval of payments to `script`) with the current time and a fresh nonce."""
    return GrantBody(
        wallet_id=wallet_id,
        script=script,
        sum_sats=sum_sats,
        until_ms=until_ms,
        payments=payments,
        must_sign=must_sign,
        made_at_ms=wall_ms(),
        nonce=os.urandom(32),
    )


def make_grant(datadir: DataDir, body: GrantBody, unlock: Callable[[DataDir], Seed]) -> GrantShown:
    """Sign a grant (pre-approval) with the node's identity key and store it. Raise StateError if it is rejected."""
    node = Node(datadir)
    if not node.is_running():
        return _store_at_stopped_node(datadir, body, unlock)
    seed = unlock(datadir)
    identity = seed.keys(datadir.network).identity()
    seed.wipe()
    return node.give_grant(*sign_grant(body, identity.sign), identity.sign)


def list_grants(datadir: DataDir) -> list[GrantShown]:
    """Return the unrevoked grants (pre-approvals). Only a running node reports how much each still allows."""
    node = Node(datadir)
    if node.is_running():
        return node.grants()
    with opened(datadir, "node") as party:
        charters = _charters(party)
        held = (stored for stored in _stored_grants(party).all if stored.wallet_id in charters)
        return [_summary(stored, charters, datadir) for stored in held]


def revoke_grant(datadir: DataDir, prefix: str) -> GrantShown:
    """Revoke the grant (pre-approval) whose id starts with `prefix`, and return it.

    Raise UsageError unless exactly one grant matches.
    """
    matches = {grant.id: grant for grant in list_grants(datadir) if grant.id.startswith(prefix)}
    grant_id, node = only_match([*matches], prefix, "assent grant list"), Node(datadir)
    if node.is_running():
        return matches[node.revoke_grant(grant_id).id]
    with opened(datadir, "node") as party:
        stored = _stored_grants(party).find(bytes.fromhex(grant_id))
        party.append_records(GrantRevoked(wall_ms(), stored.grant.id), wallet_id=stored.wallet_id)
    return matches[grant_id]


def _wallets(datadir: DataDir) -> dict[str, tuple[bytes, str]]:
    """Return the id and the `spec` of each of the node's wallets, by name."""
    node = Node(datadir)
    if node.is_running():
        return {wallet.name: (bytes.fromhex(wallet.wallet_id), wallet.scheme) for wallet in node.wallets()}
    with opened(datadir, "node") as party:
        return {charter.name: (charter.wallet_id, charter.spec) for charter in _charters(party).values()}


def _store_at_stopped_node(
    datadir: DataDir, body: GrantBody, unlock: Callable[[DataDir], Seed]
) -> GrantShown:
    with opened(datadir, "node") as party:
        charters, roster = _charters(party), party.need_roster()

        def roles(wallet_id: bytes) -> tuple[str, ...]:
            members = charters[wallet_id].members if wallet_id in charters else ()
            nodes = [roster.node(member.identity) for member in members]
            return tuple(node.role for node in nodes if node is not None)

        encoded, signature = sign_grant(body, party.keys(unlock(datadir)).identity().sign)
        now_ms = wall_ms()
        try:
            stored = _stored_grants(party).check_new(encoded, signature, roles, now_ms)
        except ValueError as error:
            raise StateError(str(error), code="command-not-applicable") from None
        party.append_records(GrantRecord(now_ms, encoded, signature), wallet_id=stored.wallet_id)
        return _summary(stored, charters, datadir)


def _stored_grants(party: Party) -> Grants:
    grants = Grants(party.part.identity)
    try:
        for record in party.standing:
            if record.kind in {"grant", "grant-revoked"}:
                grants.apply(read(record), record.wallet_id)
    except ValueError as error:
        raise StateError(
            f"{party.datadir.database}: invalid record ({error})", code="invalid-record"
        ) from None
    return grants


def _charters(party: Party) -> dict[bytes, Charter]:
    charters = {}
    for record in party.standing:
        if record.kind == "wallet":
            entry = read(record)
            assert isinstance(entry, WalletRecord)
            charters[record.wallet_id] = decode(entry.charter, Charter)
    return charters


def _summary(stored: ActiveGrant, charters: dict[bytes, Charter], datadir: DataDir) -> GrantShown:
    return grant_facts(stored.grant, charters[stored.wallet_id].name, datadir.network, wall_ms())
