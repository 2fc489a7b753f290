"""Single QR codes: their capacity, their module matrix, and their rendering in a terminal."""

from __future__ import annotations

__all__ = ["SMALLEST", "LARGEST", "capacity", "modules", "fitting_version", "terminal_lines"]

SMALLEST, LARGEST = 5, 27
"""The smallest and largest QR versions used. Below, a frame is mostly header; above, too dense for a webcam."""

_CAPACITY = (
    25, 47, 77, 114, 154, 195, 224, 279, 335, 395, 468, 535, 619, 667, 758, 854, 938, 1046, 1153, 1249,
    1352, 1460, 1588, 1704, 1853, 1990, 2132, 2223, 2369, 2520, 2677, 2840, 3009, 3183, 3351, 3537, 3729, 3927,
    4087, 4296,
)  # fmt: skip
_BORDER = 2
# These colours are from the 256-colour cube, which terminal themes do not change.
_WHITE_ON_BLACK = "\x1b[38;5;231;48;5;16m"


def capacity(version: int) -> int:
    """Return the alphanumeric capacity of a QR version at the lowest error correction level."""
    if not 1 <= version <= len(_CAPACITY):
        raise ValueError("the QR version must be from 1 to 40")
    return _CAPACITY[version - 1]


def modules(frame: str, version: int, *, mask: int = 2) -> tuple[bytes, ...]:
    """Return the rows of a frame's QR code without a border. A dark module is 1."""
    import segno

    # Choosing the best mask takes four times as long, which is too slow for an animation.
    code = segno.make_qr(frame, version=version, error="l", mode="alphanumeric", mask=mask)
    return tuple(bytes(row) for row in code.matrix)


def fitting_version(*, columns: int, lines: int) -> int:
    """Return the largest QR version that fits a terminal of this size. It is below `SMALLEST` if none fits."""
    return min(LARGEST, (min(columns, 2 * lines) - 2 * _BORDER - 17) // 4)


def terminal_lines(rows: tuple[bytes, ...]) -> tuple[str, ...]:
    """Render a QR code with its border, two rows per line, dark on light in any terminal theme."""
    edge, blank = bytes(_BORDER), bytes(len(rows) + 2 * _BORDER)
    framed = [blank] * _BORDER + [edge + row + edge for row in rows] + [blank] * (_BORDER + 1)
    lines = (
        "".join("█▀▄ "[2 * above + below] for above, below in zip(upper, lower, strict=True))
        for upper, lower in zip(framed[::2], framed[1::2], strict=True)
    )
    return tuple(f"{_WHITE_ON_BLACK}{line}\x1b[0m" for line in lines)
