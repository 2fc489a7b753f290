"""Reads and writes the PSBT fields that external signers use: script paths (BIP 371) and MuSig2 (BIP 373).

MuSig2 fields are keyed as in Bitcoin Core. The participant list uses the aggregate key before derivation.
Nonces and partial signatures use the key that finally signs: the tweaked output key, or the key in the leaf.
Unknown fields are preserved.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from msgspec import Struct

from curve import schnorr_verify
from taproot.keys import WalletKey
from taproot.leaves import LEAF_VERSION, Leaf
from taproot.reading import TAPROOT_SIGNATURES, read_document
from taproot.refusals import PsbtRefused, faults_refused
from taproot.spend import SIGHASH_ALL, SigningTask, Spend, SpendInput, TapLeaf, WalletPath
from taproot.wallet import PublicWallet

if TYPE_CHECKING:
    from btclib_wallet.bip32 import BIP32KeyOrigin
    from btclib_wallet.psbt import Psbt, PsbtIn, PsbtOut

MAX_MUSIG2_FIELDS = 512
"""The maximum number of MuSig2 nonces, or partial signatures, per input: 8 for each of at most 64 signer sets."""

Way = tuple[WalletKey, Leaf | None]
"""A spending path: an aggregate key, and the single-key leaf that holds it (None for the key path)."""

_PUBNONCE_BYTES, _PSIG_BYTES = 66, 32
_GROUP_ORDER = 0xFFFFFFFF_FFFFFFFF_FFFFFFFF_FFFFFFFE_BAAEDCE6_AF48A03B_BFD25E8C_D0364141


class Contribution(Struct, frozen=True):
    """One MuSig2 participant's public nonces and partial signatures in a PSBT, one of each per input.

    Attributes:
        public_key: the participant's own key, 33 bytes.
        pubnonces: 66 bytes each, or empty if it has provided none.
        psigs: 32 bytes each, or empty if it has provided none.
    """

    public_key: bytes
    pubnonces: tuple[bytes, ...]
    psigs: tuple[bytes, ...] = ()


def fill(psbt: bytes, wallet: PublicWallet, spend: Spend, leaf: Leaf | None = None) -> bytes:
    """Return the PSBT with the fields that a cosigner needs (the Updater role of BIP 371 and BIP 373).

    Args:
        psbt: the bytes that `spend` was parsed from.
        leaf: the registered leaf to spend by, or None for the key path.

    Raises:
        PsbtRefused: the PSBT cannot be parsed.
    """
    document = _parse(psbt)
    for psbt_in, coin in zip(document.inputs, spend.inputs, strict=True):
        path = _path(coin)
        psbt_in.taproot_internal_key = wallet.internal_key(path)
        psbt_in.taproot_merkle_root = wallet.merkle_root(path)
        keys = wallet.key if leaf is None else None
        if leaf is not None:
            tap_leaf = wallet.leaf_at(path, leaf)
            psbt_in.taproot_leaf_scripts = {tap_leaf.control_block: (tap_leaf.script, LEAF_VERSION)}
        chosen = (keys,) if keys is not None else leaf.keys if leaf is not None else ()
        hashes = [] if leaf is None else [wallet.leaf_at(path, leaf).hash]
        for key in chosen:
            psbt_in.taproot_hd_key_paths |= _derivations(key, path, hashes)
            if key.participants:
                psbt_in.musig2_participant_pub_keys[key.key.public_key] = _participants(key)
    for psbt_out, output in zip(document.outputs, spend.outputs, strict=True):
        if output.path is not None:
            _fill_output(psbt_out, wallet, output.path)
    return _serialize(document)


def _fill_output(out: PsbtOut, wallet: PublicWallet, path: WalletPath) -> None:
    out.taproot_internal_key = wallet.internal_key(path)
    out.taproot_hd_key_paths |= _derivations(wallet.key, path, [])
    if wallet.key.participants:
        out.musig2_participant_pub_keys[wallet.key.key.public_key] = _participants(wallet.key)
    if wallet.leaves:
        # BIP 371 lists leaves depth first. A leaf's depth is the number of hashes in its control block.
        out.taproot_tree = [
            ((len(leaf.control_block) - 33) // 32, LEAF_VERSION, leaf.script)
            for leaf in wallet.leaves_at(path)
        ]


def _participants(key: WalletKey) -> list[bytes]:
    return [participant.public_key for participant in key.participants]


def _derivations(
    key: WalletKey, path: WalletPath, hashes: list[bytes]
) -> dict[bytes, tuple[list[bytes], BIP32KeyOrigin]]:
    """Return the BIP 371 key origin fields for the child of `key` at `path` and for any MuSig2 participants in it."""
    from btclib_wallet.bip32 import BIP32KeyOrigin

    fingerprint, prefix = key.key.origin
    child = key.child(path)[0].xonly()
    derivations = {child: (list(hashes), BIP32KeyOrigin(fingerprint, [*prefix, *key.steps(path)]))}
    for participant in key.participants:
        origin = BIP32KeyOrigin(participant.origin[0], list(participant.origin[1]))
        derivations[participant.public_key[1:]] = (list(hashes), origin)
    return derivations


def signing_key(key: WalletKey, path: WalletPath, wallet: PublicWallet, leaf: Leaf | None) -> bytes:
    """Return the MuSig2 key (33 bytes) that signs for the address at `path`. BIP 373 fields are keyed by it."""
    return wallet.tweaked(path).plain() if leaf is None else key.child(path)[0].to_bytes()


def read_contributions(
    psbt: bytes, wallet: PublicWallet, spend: Spend, key: WalletKey, leaf: Leaf | None
) -> tuple[Contribution, ...]:
    """Return the MuSig2 nonces and partial signatures that a PSBT holds for an aggregate key, in participant order.

    Participants that have contributed nothing are omitted. Fields of other aggregates and leaves are ignored.

    Args:
        key: the aggregate key, either the wallet's key-path key or the only key of `leaf`.

    Raises:
        PsbtRefused: "musig2-fields", if fields cover only some inputs, have the wrong size or are too many, a
        partial signature lacks its nonce, or the participant list is not the wallet's.
    """
    [contributions] = read_ways(psbt, wallet, spend, [(key, leaf)])
    return contributions


def read_ways(
    psbt: bytes, wallet: PublicWallet, spend: Spend, ways: Sequence[Way]
) -> tuple[tuple[Contribution, ...], ...]:
    """Return the result of `read_contributions` for each (aggregate key, leaf) in `ways`, parsing the PSBT once."""
    document = _parse(psbt)
    if len(document.inputs) != len(spend.inputs):
        raise PsbtRefused("musig2-fields", "psbt", "the PSBT's inputs do not match the requested transaction")
    for index, psbt_in in enumerate(document.inputs):
        if max(len(psbt_in.musig2_pub_nonces), len(psbt_in.musig2_partial_sigs)) > MAX_MUSIG2_FIELDS:
            raise PsbtRefused("musig2-fields", f"input {index}", "the input has too many MuSig2 fields")
    rounds = {
        way: _Round() for way in dict.fromkeys(ways) if _has_contributions(document, wallet, spend, way)
    }
    # Loop over inputs first, so that all spending paths share the cached derivation of each address.
    for index, (psbt_in, coin) in enumerate(zip(document.inputs, spend.inputs, strict=True)):
        for way, collected in rounds.items():
            _collect(psbt_in, index, way[0], _suffix(wallet, coin, *way), collected)
    return tuple(_read_round(way[0], rounds[way], len(spend.inputs)) if way in rounds else () for way in ways)


def _has_contributions(document: Psbt, wallet: PublicWallet, spend: Spend, way: Way) -> bool:
    """Return True if the first input has a nonce or partial signature for this aggregate key.

    A contribution must cover every input, so checking the first is enough. A participant list alone does not
    count, because Bitcoin Core writes one for every aggregate in the descriptor.
    """
    first_input, suffix = document.inputs[0], _suffix(wallet, spend.inputs[0], *way)
    field_keys = {*first_input.musig2_pub_nonces, *first_input.musig2_partial_sigs}
    return any(participant + suffix in field_keys for participant in _participants(way[0]))


def _suffix(wallet: PublicWallet, coin: SpendInput, key: WalletKey, leaf: Leaf | None) -> bytes:
    """Return the end of an input's BIP 373 field keys: the aggregate signing key, then the leaf hash if any."""
    path = _path(coin)
    return signing_key(key, path, wallet, leaf) + (b"" if leaf is None else wallet.leaf_at(path, leaf).hash)


@dataclass(frozen=True, slots=True)
class _Round:
    """The nonces and partial signatures found for one aggregate key, by participant, in input order."""

    nonces: dict[bytes, list[bytes]] = field(default_factory=dict)
    psigs: dict[bytes, list[bytes]] = field(default_factory=dict)


def _collect(psbt_in: PsbtIn, index: int, key: WalletKey, suffix: bytes, collected: _Round) -> None:
    """Add one input's MuSig2 nonces and partial signatures to `collected`. Raise PsbtRefused if a nonce is missing."""
    listed = psbt_in.musig2_participant_pub_keys.get(key.key.public_key)
    if listed is not None and list(listed) != _participants(key):
        raise PsbtRefused(
            "musig2-fields", f"input {index}", "the input's MuSig2 participant list is not the wallet's"
        )
    for participant in _participants(key):
        nonce = psbt_in.musig2_pub_nonces.get(participant + suffix)
        psig = psbt_in.musig2_partial_sigs.get(participant + suffix)
        if nonce is not None:
            collected.nonces.setdefault(participant, []).append(bytes(nonce))
        if psig is not None:
            collected.psigs.setdefault(participant, []).append(bytes(psig))
        if len(collected.nonces.get(participant, ())) not in {0, index + 1}:
            where = f"participant {participant.hex()}"
            raise PsbtRefused(
                "musig2-fields", where, "the participant's nonces are present in only some inputs"
            )


def _read_round(key: WalletKey, collected: _Round, count: int) -> tuple[Contribution, ...]:
    return tuple(
        _checked_contribution(
            participant, collected.nonces.get(participant, []), collected.psigs.get(participant, []), count
        )
        for participant in _participants(key)
        if participant in collected.nonces or participant in collected.psigs
    )


def _checked_contribution(
    public_key: bytes, nonces: list[bytes], psigs: list[bytes], count: int
) -> Contribution:
    where = f"participant {public_key.hex()}"
    if not nonces:
        raise PsbtRefused("musig2-fields", where, "the participant gave partial signatures without nonces")
    if psigs and len(psigs) != count:
        raise PsbtRefused(
            "musig2-fields",
            where,
            f"the participant's partial signatures are present in only {len(psigs)} of {count} inputs",
        )
    if len(set(nonces)) != count:
        raise PsbtRefused("musig2-fields", where, "the participant uses the same nonce for two inputs")
    if any(len(nonce) != _PUBNONCE_BYTES for nonce in nonces):
        raise PsbtRefused("musig2-fields", where, "a public nonce must be 66 bytes")
    for psig in psigs:
        if len(psig) != _PSIG_BYTES or int.from_bytes(psig) >= _GROUP_ORDER:
            raise PsbtRefused(
                "musig2-fields", where, "a partial signature must be 32 bytes and below the group order"
            )
    return Contribution(public_key, tuple(nonces), tuple(psigs))


def write_contributions(
    psbt: bytes,
    wallet: PublicWallet,
    spend: Spend,
    key: WalletKey,
    leaf: Leaf | None,
    contributions: Sequence[Contribution],
) -> bytes:
    """Return the PSBT with MuSig2 nonces and partial signatures added, replacing those participants' earlier ones.

    Raises:
        PsbtRefused: the PSBT cannot be parsed.
    """
    document = _parse(psbt)
    for index, (psbt_in, coin) in enumerate(zip(document.inputs, spend.inputs, strict=True)):
        suffix = _suffix(wallet, coin, key, leaf)
        for contribution in contributions:
            if contribution.pubnonces:
                psbt_in.musig2_pub_nonces[contribution.public_key + suffix] = contribution.pubnonces[index]
            if contribution.psigs:
                psbt_in.musig2_partial_sigs[contribution.public_key + suffix] = contribution.psigs[index]
    return _serialize(document)


def read_script_signatures(
    psbt: bytes, spend: Spend, tasks: Sequence[SigningTask]
) -> tuple[dict[bytes, bytes], ...]:
    """Return {x-only key: 64-byte signature} for each PSBT input, keeping only valid script-path signatures.

    `tasks` gives each input's sighash and script leaf.
    """
    document = _parse(psbt)
    return tuple(
        _signatures(psbt_in, task, task.leaf) if task.leaf is not None else {}
        for psbt_in, task in zip(document.inputs, tasks, strict=True)
    )


def _signatures(psbt_in: PsbtIn, task: SigningTask, leaf: TapLeaf) -> dict[bytes, bytes]:
    signatures = {}
    for key in leaf.keys:
        raw = bytes(psbt_in.taproot_script_spend_signatures.get(key + leaf.hash, b""))
        suffix = bytes([SIGHASH_ALL]) if task.sighash_type == SIGHASH_ALL else b""
        if raw[64:] == suffix and schnorr_verify(key, task.sighash, raw[:64]):
            signatures[key] = raw[:64]
    return signatures


def write_script_signatures(
    psbt: bytes, tasks: Sequence[SigningTask], signatures: Sequence[Sequence[bytes]]
) -> bytes:
    """Return the PSBT with script-path signatures added.

    Args:
        signatures: for each input, one entry per key of the leaf, empty if that key has not signed.

    Raises:
        PsbtRefused: the PSBT cannot be parsed.
    """
    document = _parse(psbt)
    for psbt_in, task, input_signatures in zip(document.inputs, tasks, signatures, strict=True):
        if task.leaf is None:
            continue
        suffix = bytes([SIGHASH_ALL]) if task.sighash_type == SIGHASH_ALL else b""
        for key, signature in zip(task.leaf.keys, input_signatures, strict=True):
            if signature:
                psbt_in.taproot_script_spend_signatures[key + task.leaf.hash] = signature + suffix
    return _serialize(document)


def read_signatures(psbt: bytes, tasks: Sequence[SigningTask]) -> tuple[tuple[bytes, ...], ...] | None:
    """Extract each input's finished signatures from a PSBT, without verifying them. Return None if any are
    missing.

    They are read from the signature fields or from a finalised witness. Pass the result to `finish`. Raise
    PsbtRefused if the PSBT cannot be parsed.
    """
    inputs = _parse(psbt).inputs
    per_input = [_complete_signatures(item, task) for item, task in zip(inputs, tasks, strict=False)]
    complete = tuple(item for item in per_input if item is not None)
    return complete if len(inputs) == len(tasks) == len(complete) else None


def _complete_signatures(psbt_in: PsbtIn, task: SigningTask) -> tuple[bytes, ...] | None:
    keys, needed = ((b"",), 1) if task.leaf is None else (task.leaf.keys, task.leaf.needed)
    stack = [bytes(item) for item in psbt_in.final_script_witness.stack]
    if stack and task.leaf is not None:
        if stack[-2:] != [task.leaf.script, task.leaf.control_block]:
            return None
        stack = stack[-3::-1]
    if stack:
        items = stack
    elif task.leaf is None:
        items = [bytes(psbt_in.taproot_key_spend_signature)]
    else:
        items = [
            bytes(psbt_in.taproot_script_spend_signatures.get(key + task.leaf.hash, b"")) for key in keys
        ]
    positions = [i for i, item in enumerate(items) if item][:needed]
    if len(items) != len(keys) or len(positions) != needed:
        return None
    return tuple(item[:64] if i in positions else b"" for i, item in enumerate(items))


def strip(psbt: bytes) -> bytes:
    """Return the PSBT without nonces, signatures and witnesses, so that it can be signed again.

    Raises:
        PsbtRefused: the PSBT cannot be parsed.
    """
    from btclib.script import Witness

    document = _parse(psbt)
    for psbt_in in document.inputs:
        psbt_in.musig2_pub_nonces, psbt_in.musig2_partial_sigs = {}, {}
        psbt_in.taproot_script_spend_signatures, psbt_in.taproot_key_spend_signature = {}, b""
        psbt_in.final_script_witness = Witness([])
    return _serialize(document)


def _parse(psbt: bytes) -> Psbt:
    return read_document(psbt, TAPROOT_SIGNATURES).psbt


def _serialize(document: Psbt) -> bytes:
    with faults_refused("malformed", "psbt", "the PSBT cannot be serialised"):
        return bytes(cast(Any, document).serialize(check_validity=False))


def _path(coin: SpendInput) -> WalletPath:
    if coin.path is None:
        raise PsbtRefused(
            "foreign-input", str(coin.outpoint), "this wallet does not derive the input's script"
        )
    return coin.path
