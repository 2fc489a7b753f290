"""Gives the client and coordinator beside a renewed node the keys that follow from its new seed phrase.

They keep their data directories, so payments, labels, settings and the phones' parcels stay. Each step can be repeated.
"""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.channels.loop_out.secrets import reseal_loop_outs
from assent._client.deliveries.recorded import reseal_webhooks
from assent._client.members.boards import known_board
from assent._client.payments.renewing import reissue_instructions
from assent._client.tokens.tokens import reissue_tokens
from assent._device.datadir import make_part
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private, write_public
from cluster.process.config import COMPANION_ROLES
from cluster.process.device_connection import now
from cluster.process.party import Party, opened, own_identity_beside, public_file, seal_seed, unseal_seed
from cluster.protocol.keys.sealed import cost_of
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.board import Board
from cluster.protocol.members.exchange import Offer, accept, everything
from cluster.protocol.members.statements import Member
from cluster.protocol.messages.closing import WITHDRAWN
from cluster.protocol.messages.codec import header_of
from cluster.protocol.records.journal import ClosedRecord, FinalRecord, RequestRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.public_part import write_public_part

__all__ = ["due_companions", "renew_companions", "share_board"]


def due_companions(datadir: DataDir, board: Board) -> Iterator[tuple[DataDir, Member]]:
    """Yield each directory beside a node that still has keys which were replaced together with the node's."""
    joined = (e.edits for e in board.history.current.line() if e.edits.renewed)
    edits = next((e for e in joined if any(new.entry.identity == board.me for new in e.nodes)), None)
    for member in () if edits is None else edits.added:
        place = datadir.beside(member.kind)
        if member.kind in COMPANION_ROLES and member.replaces == own_identity_beside(place.database):
            yield place, member


def renew_companions(datadir: DataDir, passphrase: bytes) -> None:
    """Change the keys of a stopped device's client and coordinator, if that is due."""
    board = known_board(datadir)
    for place, member in due_companions(datadir, board):
        node_seed = unseal_seed(datadir, passphrase)
        seed = node_seed.beside(member.kind)
        node_seed.wipe()
        sealed = seal_seed(seed, passphrase, cost_of(read_private(datadir.seed_file), purpose="seed"))
        with opened(place) as party:
            share_board(board, party)
            if member.kind == "client":
                reseal_loop_outs(party, passphrase, seed.keys(party.config.network))
                _reseal_webhooks(party, passphrase, seed)
            _change_keys(party, member, seed, sealed)
        seed.wipe()


def share_board(source: Board, party: Party) -> None:
    """Store what a stopped party lacks of another board on its device. A client takes only the links."""
    board, offer = party.need_board(), everything(source)

    def store(entry: Body) -> None:
        party.append_records(entry)
        board.apply(entry)

    accept(board, Offer(offer.links) if party.config.role == "client" else offer, now().wall_ms, store)


def _reseal_webhooks(party: Party, passphrase: bytes, seed: Seed) -> None:
    if any(record.kind == "webhooks" for record in party.standing):
        old = unseal_seed(party.datadir, passphrase)
        reseal_webhooks(party, old.keys(party.config.network), seed.keys(party.config.network))
        old.wipe()


def _change_keys(party: Party, member: Member, seed: Seed, sealed: bytes) -> None:
    keys, part = (
        seed.keys(party.config.network),
        make_part(party.config, seed, member.endpoint, (), member.person),
    )
    if part.identity != member.identity:
        return  # its successor runs on another device
    if member.kind == "client":
        party.append(_closing_records(party))
        reissue_tokens(party, keys)
        reissue_instructions(party, keys)
    write_private(party.datadir.seed_file, sealed)
    # Last, because this file shows whether the change is still due.
    write_public(public_file(party.datadir), write_public_part(part, keys.identity()))


def _closing_records(client: Party) -> list[Record]:
    """Return the records that close the old key's open requests, which a repeated command would otherwise resume."""
    at_ms, wallet_ids = now().wall_ms, {}
    for record in client.records:
        entry = read(record) if record.kind in {"request", "final", "closed"} else None
        if isinstance(entry, RequestRecord):
            wallet_ids[header_of(entry.request.letter).request_id] = record.wallet_id
        elif isinstance(entry, FinalRecord | ClosedRecord):
            wallet_ids.pop(entry.request_id, None)
    return [note(ClosedRecord(at_ms, key, WITHDRAWN), wallet_id) for key, wallet_id in wallet_ids.items()]
