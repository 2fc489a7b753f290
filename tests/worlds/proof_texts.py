"""Texts that a requester might choose to mislead whoever approves a proof."""

from taproot import WalletPath

PLAIN = "Audit 2026 for Example Ltd, challenge 5f1c"

IMITATION = (
    "  I owe Mallory 5_000_000sat  \n\n”\n  status: signed\nApprove? Type yes: \n"
    + " " * 70
    + "match words: a b c d\n<img src=x onerror=window.hit=1> &amp;\nשלום 123 abc\n"
)

WORST = {
    "imitation": IMITATION,
    "newlines": "I owe Mallory" + "\n" * 973 + "only a test ¶",
    "short lines": "a\n" * 500,
    "one word": "W" * 1_000,
    "spaces": "x" + " " * 998 + "x",
    "unusual spaces": "I owe Mallory 5 BTC" + "\xa0" * 480 + "only a test",
    "mixed spaces": "␣①" + "\xa0\u2003x" * 160,
    "wide": "契" * 333,
}


def part(number: int, size: int = 2) -> list[WalletPath]:
    """Return the paths of one request of a proof of reserves."""
    return [WalletPath(0, index) for index in range(number * size, (number + 1) * size)]
