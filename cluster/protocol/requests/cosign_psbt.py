"""Exchange of PSBTs with an external signer: exports the nodes' partial signatures and imports the signer's."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.protocol.messages.kinds import Cosigned, SignerPart
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.outputs import aggregate_key, participant_keys
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet
from taproot import (
    Contribution,
    ExtendedKey,
    SigningTask,
    Spend,
    WalletKey,
    fill,
    read_contributions,
    read_script_signatures,
    read_signatures,
    signing_tasks,
    strip,
    write_contributions,
    write_script_signatures,
)


def prepared(psbt: bytes, wallet: Wallet, spend: Spend, route: Route, quorum: frozenset[int]) -> bytes:
    """Return the PSBT with the fields that an external signer in `quorum` needs to sign. Raises PsbtRefused."""
    return fill(psbt, wallet.public, spend, route.leaf_for(quorum))


def with_parts(subject: Subject, parts: Sequence[SignerPart]) -> bytes:
    """Return the request's PSBT with all nonces and partial signatures, for the last signer. Raises PsbtRefused."""
    wallet, quorum = subject.wallet, frozenset(part.participant for part in parts)
    leaf = subject.route.leaf_for(quorum)
    psbt = prepared(subject.psbt, wallet, subject.spend, subject.route, quorum)
    keys = participant_keys(wallet.charter)
    if not subject.route.group.uses_nonces:
        tasks = subject.tasks(quorum)
        rows = [
            [_signature_for_key(keys, parts, task, i, key) for key in _leaf_keys(task)]
            for i, task in enumerate(tasks)
        ]
        return write_script_signatures(psbt, tasks, rows)
    given = [Contribution(keys[p.participant].public_key, p.pubnonces, p.psigs) for p in parts]
    return write_contributions(psbt, wallet.public, subject.spend, _aggregate(wallet, quorum), leaf, given)


def parts_from(subject: Subject, parts: Sequence[SignerPart], psbt: bytes) -> tuple[SignerPart, ...]:
    """Return the partial signatures that external (non-node) signers added to `psbt`. Raises PsbtRefused.

    `parts` holds each participant's nonces and partial signatures from when the PSBT was exported.
    """
    wallet, quorum = subject.wallet, frozenset(part.participant for part in parts)
    keys = participant_keys(wallet.charter)
    outside = sorted(subject.route.outsiders)
    if not subject.route.group.uses_nonces:
        return script_parts(subject.route, wallet, subject.spend, subject.tasks(quorum), psbt)
    leaf = subject.route.leaf_for(quorum)
    given = read_contributions(psbt, wallet.public, subject.spend, _aggregate(wallet, quorum), leaf)
    by_key = {contribution.public_key: contribution for contribution in given}
    external = [(i, by_key[keys[i].public_key]) for i in outside if keys[i].public_key in by_key]
    return tuple(SignerPart(i, added.pubnonces, added.psigs) for i, added in external if added.psigs)


def answer_in(subject: Subject, parts: Sequence[SignerPart], psbt: bytes) -> Cosigned:
    """Return the signatures that an external signer added to `psbt`, aggregated or not. Raises PsbtRefused.

    `parts` holds each participant's nonces and partial signatures from when the PSBT was exported.
    """
    complete = read_signatures(psbt, subject.tasks(frozenset(part.participant for part in parts)))
    return Cosigned(parts_from(subject, parts, psbt)) if complete is None else Cosigned((), complete)


def script_parts(
    route: Route, wallet: Wallet, spend: Spend, tasks: Sequence[SigningTask], psbt: bytes
) -> tuple[SignerPart, ...]:
    """Extract external signers' valid signatures from a PSBT that spends by a script in which each key signs alone."""
    keys = participant_keys(wallet.charter)
    by_input = read_script_signatures(psbt, spend, tasks)
    parts = []
    for i in sorted(route.outsiders):
        key = WalletKey(keys[i])
        signed = [
            signatures.get(key.child(t.path)[0].xonly(), b"")
            for signatures, t in zip(by_input, tasks, strict=True)
        ]
        if all(signed):
            parts.append(SignerPart(i, (), tuple(signed)))
    return tuple(parts)


def joined_in(
    wallet: Wallet, spend: Spend, route: Route, psbt: bytes
) -> tuple[tuple[SigningTask, ...], tuple[tuple[bytes, ...], ...]] | None:
    """Return what each input signs and its final signatures, using only `psbt`. Return None if too few have
    signed.

    The original request is not needed, because the PSBT also holds the nodes' partial signatures. Raises
    PsbtRefused, or Blame for an invalid partial signature.
    """
    unsigned, keys = strip(psbt), participant_keys(wallet.charter)
    for quorum in route.quorums or ():
        leaf = route.leaf_for(quorum)
        tasks = signing_tasks(unsigned, spend, wallet.public, leaf)
        complete = read_signatures(psbt, tasks)
        if complete is None and route.group.uses_nonces:
            given = read_contributions(psbt, wallet.public, spend, _aggregate(wallet, quorum), leaf)
            signed = {part.public_key: part for part in given if part.psigs}
            if len(signed) == len(quorum):
                signers = tuple(Signer(i, signed[keys[i].public_key].pubnonces) for i in sorted(quorum))
                psigs = {i: signed[keys[i].public_key].psigs for i in quorum}
                complete = route.group.aggregate(signers, psigs, tasks)
        if complete is not None:
            return tasks, complete
    return None


def _aggregate(wallet: Wallet, quorum: frozenset[int]) -> WalletKey:
    keys = participant_keys(wallet.charter)
    return aggregate_key(tuple(keys[i] for i in sorted(quorum)))


def _leaf_keys(task: SigningTask) -> tuple[bytes, ...]:
    return () if task.leaf is None else task.leaf.keys


def _signature_for_key(
    keys: Sequence[ExtendedKey], parts: Sequence[SignerPart], task: SigningTask, i: int, wanted: bytes
) -> bytes:
    for part in parts:
        key = keys[part.participant]
        if part.psigs and WalletKey(key).child(task.path)[0].xonly() == wanted:
            return part.psigs[i]
    return b""
