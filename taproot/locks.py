"""A transaction's timelocks, and checks that they satisfy a leaf's timelock (BIP 65, 68, 112)."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from taproot.leaves import AFTER_IS_TIME, OLDER_IS_TIME, Leaf
from taproot.refusals import PsbtRefused

_DISABLED = 1 << 31
_FINAL = 0xFFFFFFFF
_VALUE = 0xFFFF
_UNIT_S = 512


class Locks(Struct, frozen=True):
    """The conditions for mining a transaction. Each field is 0 if it sets no condition.

    `height` and `time_s` (Unix time) come from nLockTime. `coin_blocks` and `coin_s` are the minimum age of the
    inputs in blocks and seconds (BIP 68).
    """

    height: int = 0
    time_s: int = 0
    coin_blocks: int = 0
    coin_s: int = 0

    @classmethod
    def of(cls, version: int, locktime: int, sequences: Sequence[int]) -> Locks:
        """Return a transaction's timelocks. nLockTime is ignored if every sequence is final."""
        absolute = 0 if all(sequence == _FINAL for sequence in sequences) else locktime
        relative = [one for one in sequences if version >= 2 and not one & _DISABLED]
        return cls(
            height=absolute if absolute < AFTER_IS_TIME else 0,
            time_s=absolute if absolute >= AFTER_IS_TIME else 0,
            coin_blocks=max((one & _VALUE for one in relative if not one & OLDER_IS_TIME), default=0),
            coin_s=max((_UNIT_S * (one & _VALUE) for one in relative if one & OLDER_IS_TIME), default=0),
        )


def check_lock_time(leaf: Leaf, version: int, locktime: int, sequences: Sequence[int]) -> None:
    """Raise PsbtRefused unless a transaction's nLockTime and sequences meet the timelock in the script `leaf`.

    This does not check whether the chain has reached that time yet.
    """
    if leaf.older:
        if version < 2:
            raise PsbtRefused("lock-time", "psbt", "a relative lock time needs transaction version 2")
        for index, sequence in enumerate(sequences):
            if not _satisfies(sequence, leaf.older):
                text = f"the sequence does not reach older({leaf.older}), which leaf {leaf.name} demands"
                raise PsbtRefused("lock-time", f"input {index}", text)
    if leaf.after:
        same_unit = (locktime >= AFTER_IS_TIME) == (leaf.after >= AFTER_IS_TIME)
        if not same_unit or locktime < leaf.after:
            text = f"the lock time does not reach after({leaf.after}), which leaf {leaf.name} demands"
            raise PsbtRefused("lock-time", "psbt", text)
        for index, sequence in enumerate(sequences):
            if sequence == _FINAL:
                raise PsbtRefused(
                    "lock-time",
                    f"input {index}",
                    "the input's sequence is final, which disables the lock time",
                )


def _satisfies(sequence: int, older: int) -> bool:
    same_unit = (sequence & OLDER_IS_TIME) == (older & OLDER_IS_TIME)
    return not sequence & _DISABLED and same_unit and (sequence & _VALUE) >= (older & _VALUE)
