"""Decides which texts a wallet may sign (BIP 322): only those that an approver sees exactly as they are signed.

The ranges are written out, because `unicodedata` differs between Pythons, and all machines must agree.
"""

import re

MAX_TEXT_BYTES = 1_000

_REFUSED = (
    ("a control character", r"\x00-\x09\x0b-\x1f\x7f-\x9f"),
    ("a direction mark", r"\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069"),
    ("a line or paragraph separator", r"\u2028\u2029"),
    ("not valid Unicode", r"\ud800-\udfff"),
    (
        "a private or reserved character",
        r"\ue000-\uf8ff\ufdd0-\ufdef\ufffe\uffff\U0001fffe\U0001ffff\U0002fffe\U0002ffff"
        r"\U0003fffe-\U000dffff\U000e1000-\U0010ffff",
    ),
    (
        "an invisible or formatting character",
        r"\xad\u034f\u0600-\u0605\u06dd\u070f\u0890\u0891\u08e2\u115f\u1160\u17b4\u17b5\u180b-\u180f"
        r"\u200a-\u200d\u2060-\u206f\u2800\u3164\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufffc"
        r"\U000110bd\U000110cd\U00013430-\U0001343f\U0001bca0-\U0001bca3\U0001d159\U0001d173-\U0001d17a"
        r"\U000e0000-\U000e0fff",
    ),
)
"""Unicode's categories Cc, Cf, Cs, Co, Zl and Zp, its default ignorable code points, and the blank symbols."""

_JOINING = r"\u0620-\u0dff\u1000-\u109f\u1780-\u17ff"
"""The scripts whose spelling uses joiners: from Arabic to Sinhala, Myanmar and Khmer."""

_EMOJI = (
    r"\xa9\xae\u203c\u2049\u2122\u2139\u2190-\u27ff\u2900-\u2bff\u3030\u303d\u3297\u3299\U0001f000-\U0001faff"
)

_NEEDED = re.compile(
    rf"(?<=[{_JOINING}])[\u200c\u200d]"
    rf"|(?<=[{_EMOJI}\ufe0f])\u200d(?=[{_EMOJI}])"
    rf"|(?<=[{_EMOJI}])[\ufe0e\ufe0f]"
    r"|(?<=[0-9#*])\ufe0f(?=\u20e3)"
)
"""One joiner or emoji selector, where it changes how its neighbours look."""

_PATTERN = re.compile("|".join(f"([{ranges}])" for _, ranges in _REFUSED))

_SPACES = re.compile(r"[\n \xa0\u1680\u2000-\u2009\u202f\u205f\u3000]*")


def text_fault(text: str) -> str | None:
    """Return why a text may not be signed, as a clause that starts with "the text", or None if it may."""
    size = len(text.encode(errors="surrogatepass"))
    if size > MAX_TEXT_BYTES:
        return f"the text has {size:,} bytes, and the limit is {MAX_TEXT_BYTES:,}"
    if _SPACES.fullmatch(text):
        return "the text is empty, so anybody could present its signature later as their own"
    for match in _PATTERN.finditer(text):
        if not _NEEDED.match(text, match.start()):
            assert match.lastindex is not None  # every alternative is a group
            what = _REFUSED[match.lastindex - 1][0]
            return f"the text has U+{ord(match.group()):04X} at position {match.start() + 1}, which is {what}"
    return None
