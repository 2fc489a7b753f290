"""The charter: a wallet's definition, which every owner approves and from which everything else is derived.

Participants are numbered: first the member nodes (0 to n-1), then the outsiders. An outsider is a key holder
that is not a node, such as a personal wallet, a hardware signer or an heir. It either cosigns or appears only
in recovery leaves.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import comb
from typing import Annotated, Literal

from msgspec import Meta, Struct

from cluster.protocol.messages.kinds import MAX_NODES, NO_ID, Bytes32, Bytes33, Count
from cluster.protocol.roster.roster import ROSTER_VERSION, Name, Roster, RosterError, distinct, wallet_keys
from taproot import MAX_EXPRESSION_CHARS, OLDER_IS_TIME, ExtendedKey, Network

FROST_SCHEME = "frost"
MUSIG2_SCHEME = "musig2"

MAX_OUTSIDERS = 8
MAX_RECOVERY_LEAVES = 8

MAX_QUORUMS = 64
"""The maximum number of quorums in a tree or leaf. 3-of-7, 5-of-8 and 2-of-11 fit; 4-of-8 (70 quorums) does not."""

MAX_RECOVERY_BYTES = 64 * 1024
"""The maximum size of recovery data in messages and backups."""

# A key origin is `[01234567]`. A node's key is an origin, 111 characters of xpub and a comma.
_ORIGIN_CHARS, _NODE_KEY_CHARS = 10, 122
_STEPS_CHARS, _SCRIPT_CHARS = (
    10,
    64,
)  # The steps are `/<0;1>/*`. The script is a leaf's text, excluding keys, braces and a frost leaf's own key.


class CharterMember(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A member node of a wallet. Its position in the charter is its participant index.

    `host_pubkey` is its ChillDKG host key and `signing_pubkey` its MuSig2 signing key (33 bytes each). Both are
    derived for the charter's `index`.
    """

    identity: Bytes32
    host_pubkey: Bytes33
    signing_pubkey: Bytes33


class Outsider(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A participant that is not a node. `key` has the form `[fingerprint/path]xpub`."""

    name: Name
    key: Annotated[str, Meta(max_length=MAX_EXPRESSION_CHARS)]
    cosigns: bool


class LeafPlan(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The definition of a recovery leaf: a Taproot script that lets other signers spend, often after a
    timelock.

    `keys` lists participant indexes in ascending order. Kind `pk` has one key, `multi` needs `needed` of its
    keys, and `musig` needs all. Kind `frost` uses the key `thresh_pk` of another `wallet` with the same
    members. `older` and `after` are the relative and absolute timelock, or 0.
    """

    name: Name
    kind: Literal["pk", "multi", "musig", "frost"]
    keys: Annotated[tuple[Count, ...], Meta(max_length=16)]
    needed: Count
    older: Annotated[int, Meta(ge=0, lt=1 << 31)] = 0
    after: Annotated[int, Meta(ge=0, lt=1 << 31)] = 0
    wallet: Bytes32 = NO_ID
    thresh_pk: Annotated[bytes, Meta(max_length=33)] = b""


class Charter(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A wallet's definition: its members, threshold `t`, signature scheme and recovery leaves.

    With scheme `frost`, any t members can sign. With `musig2`, cosigning keys that are not nodes (`outsiders`)
    count towards t too. If not all MuSig2 signers are needed, the set `favourite` (ascending participant
    indexes) signs by the key path, and every other set of t signers has its own script leaf.
    """

    version: Count
    network: Name
    cluster_id: Bytes32
    wallet_id: Bytes32
    name: Name
    scheme: Name
    spec: Annotated[str, Meta(min_length=1, max_length=64)]
    index: Count
    t: Count
    members: Annotated[tuple[CharterMember, ...], Meta(min_length=1, max_length=MAX_NODES)]
    outsiders: Annotated[tuple[Outsider, ...], Meta(max_length=MAX_OUTSIDERS)] = ()
    favourite: Annotated[tuple[Count, ...], Meta(max_length=16)] = ()
    leaves: Annotated[tuple[LeafPlan, ...], Meta(max_length=MAX_RECOVERY_LEAVES)] = ()

    @property
    def n(self) -> int:
        """The number of member nodes."""
        return len(self.members)

    @property
    def cosigners(self) -> tuple[int, ...]:
        """The indexes of the participants that can sign ordinary payments: all nodes, and external keys that cosign."""
        outside = (self.n + i for i, outsider in enumerate(self.outsiders) if outsider.cosigns)
        return (*range(self.n), *outside)

    @property
    def is_tree(self) -> bool:
        """True for a t-of-n MuSig2 wallet with t < n, which needs a script tree to cover every possible signer set."""
        return self.scheme == MUSIG2_SCHEME and self.t < len(self.cosigners)

    @property
    def named_wallets(self) -> tuple[bytes, ...]:
        """The ids of the other FROST wallets whose keys can spend this wallet's coins through a recovery leaf."""
        return tuple(leaf.wallet for leaf in self.leaves if leaf.kind == "frost")

    def participant(self, identity: bytes) -> int | None:
        """Return the participant index of the member with this identity key, or None if it is not a member."""
        for index, member in enumerate(self.members):
            if member.identity == identity:
                return index
        return None

    def participants(self, identities: Iterable[bytes]) -> frozenset[int]:
        """Return the participant indexes of these identity keys, ignoring non-members."""
        wanted = set(identities)
        return frozenset(i for i, member in enumerate(self.members) if member.identity in wanted)


def check_charter(charter: Charter, roster: Roster, *, is_made: bool = False) -> None:
    """Raise RosterError if the charter is invalid, or if its members or their keys differ from the roster's.

    If the wallet `is_made` already, its members may have left the roster since.
    """
    if charter.version != ROSTER_VERSION:
        raise RosterError(
            f"unsupported charter version {charter.version}; this program reads version {ROSTER_VERSION}"
        )
    if (charter.cluster_id, charter.network) != (roster.cluster_id, roster.network):
        raise RosterError("the charter is for another cluster or network")
    distinct("member", (member.identity for member in charter.members))
    for member in charter.members:
        node = roster.node_ever(member.identity)
        if node is None or (node in roster.former and not is_made):
            raise RosterError("a member of the charter is not a node of the cluster")
        try:
            keys = wallet_keys(node, charter.index)
        except ValueError as error:
            raise RosterError(str(error)) from None
        if keys != (member.host_pubkey, member.signing_pubkey):
            raise RosterError(f"the host key or signing key of {node.name} does not match the member list")
    _check_outsiders(charter, roster)
    check_routes(charter)


def check_routes(charter: Charter) -> None:
    """Raise RosterError if a charter's threshold or one of its leaves is invalid. This needs no roster."""
    _check_main_route(charter)
    distinct("leaf", (leaf.name for leaf in charter.leaves))
    for leaf in charter.leaves:
        _check_leaf(charter, leaf)
    if charter.scheme == MUSIG2_SCHEME and _descriptor_chars(charter) > MAX_RECOVERY_BYTES:
        raise RosterError(
            "the wallet's descriptor would be too long to back up; use fewer quorums or shorter key origins"
        )


def _descriptor_chars(charter: Charter) -> int:
    """Return an upper bound on the length of a MuSig2 wallet's descriptor, which must fit in the wallet's backup."""
    outside = (
        len(out.key) + 1 + (0 if out.key.startswith("[") else _ORIGIN_CHARS) for out in charter.outsiders
    )
    keys = [*[_NODE_KEY_CHARS] * charter.n, *outside]
    quorums = comb(len(charter.cosigners), charter.t)
    # the number of quorums that list each cosigner's key
    times = quorums * charter.t // len(charter.cosigners)
    leaves = sum(_SCRIPT_CHARS + sum(keys[i] + _STEPS_CHARS for i in leaf.keys) for leaf in charter.leaves)
    return quorums * _SCRIPT_CHARS + times * sum(keys[i] for i in charter.cosigners) + leaves


def outsider_keys(charter: Charter) -> tuple[ExtendedKey, ...]:
    """Parse the extended keys of the participants that are not nodes. Raise ValueError if one is invalid."""
    return tuple(_outsider_key(outsider, charter) for outsider in charter.outsiders)


def _outsider_key(outsider: Outsider, charter: Charter) -> ExtendedKey:
    try:
        return ExtendedKey.parse(outsider.key, Network(charter.network))
    except ValueError as error:
        raise ValueError(f"invalid key for {outsider.name}: {error}") from None


def _check_outsiders(charter: Charter, roster: Roster) -> None:
    try:
        keys = outsider_keys(charter)
    except ValueError as error:
        raise RosterError(str(error)) from None
    names = dict.fromkeys(roster.name_of(member.identity) for member in charter.members)
    distinct("participant", (*names, *(outsider.name for outsider in charter.outsiders)))
    own = (member.signing_pubkey for member in charter.members)
    distinct("key of a participant", (*own, *(key.public_key for key in keys)))
    used = {index for leaf in charter.leaves for index in leaf.keys} | set(charter.cosigners)
    for i, outsider in enumerate(charter.outsiders):
        if charter.n + i not in used:
            raise RosterError(f"outsider {outsider.name} neither cosigns nor appears in a recovery leaf")


def _check_main_route(charter: Charter) -> None:
    count = len(charter.cosigners)
    if charter.scheme != MUSIG2_SCHEME:
        if count > charter.n or charter.favourite:
            raise RosterError(
                f"scheme {charter.scheme} supports neither cosigning outsiders nor a favourite quorum; use musig2"
            )
        if not 1 <= charter.t <= charter.n:
            raise RosterError(f"invalid threshold {charter.t} of {charter.n} members")
        return
    if not 2 <= charter.t <= count:
        raise RosterError(f"a MuSig2 wallet needs 2 to {count} signers of {count}, not {charter.t}")
    if charter.t <= count - charter.n:
        raise RosterError(
            f"non-node signers could spend alone; with threshold {charter.t}, at most {charter.t - 1} may cosign"
        )
    if comb(count, charter.t) > MAX_QUORUMS:
        raise RosterError(
            f"{charter.t} of {count} makes {comb(count, charter.t)} quorums, and a tree has at most {MAX_QUORUMS}"
        )
    if not charter.is_tree:
        if charter.favourite:
            raise RosterError("a wallet in which all must sign cannot have a favourite quorum")
    elif not _is_sorted_subset(charter.favourite, charter.cosigners) or len(charter.favourite) != charter.t:
        raise RosterError(f"the favourite quorum must list {charter.t} different cosigners, in order")


def _check_leaf(charter: Charter, leaf: LeafPlan) -> None:
    everyone = range(charter.n + len(charter.outsiders))
    if leaf.older and leaf.after:
        raise RosterError(f"leaf {leaf.name} has two lock times; set only one of older and after")
    if leaf.older and not 1 <= leaf.older & ~OLDER_IS_TIME <= 0xFFFF:
        raise RosterError(f"leaf {leaf.name}: older must be 1 to 65535 blocks or units of 512 seconds")
    if leaf.kind == "frost":
        if leaf.keys or len(leaf.thresh_pk) != 33 or leaf.wallet in {NO_ID, charter.wallet_id}:
            raise RosterError(f"leaf {leaf.name} must refer to another FROST wallet")
        return
    counts = {"pk": (1, 1, 1), "multi": (2, leaf.needed, 16), "musig": (2, len(leaf.keys), 16)}
    least, needed, most = counts[leaf.kind]
    sound = least <= len(leaf.keys) <= most and 1 <= leaf.needed == needed <= len(leaf.keys)
    if not sound or not _is_sorted_subset(leaf.keys, everyone) or leaf.wallet != NO_ID or leaf.thresh_pk:
        raise RosterError(
            f"leaf {leaf.name}: {leaf.needed} of participants {leaf.keys} is not a valid {leaf.kind} leaf"
        )
    if comb(len(leaf.keys), leaf.needed) > MAX_QUORUMS:
        raise RosterError(f"leaf {leaf.name} has more than {MAX_QUORUMS} quorums")
    outside = sum(index >= charter.n for index in leaf.keys)
    if outside >= leaf.needed and not (leaf.older or leaf.after):
        raise RosterError(
            f"leaf {leaf.name} lets signers that are not nodes spend alone at any time; give it a lock time"
        )


def _is_sorted_subset(chosen: tuple[int, ...], known: Iterable[int]) -> bool:
    return list(chosen) == sorted(set(chosen) & set(known))
