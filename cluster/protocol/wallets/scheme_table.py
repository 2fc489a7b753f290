"""The supported signature schemes (FROST, MuSig2), and the versions of their standards that wallets may use."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.frost import FROST, Frost
from cluster.protocol.wallets.musig2 import MUSIG2, Musig2
from cluster.protocol.wallets.scheme import KeygenCoordinator, Known, Scheme, SecretScheme

__all__ = ["SCHEMES", "check_new", "gather", "scheme_of", "secret_scheme_of", "spec_of"]

SCHEMES = tuple(f"{scheme.name} {scheme.spec}" for scheme in (FROST, MUSIG2))
"""The schemes and spec versions for new wallets. Parties compare them in `Hello`, because signers with
different versions would reject each other's valid signatures.
"""

_IMPLEMENTATIONS: dict[str, Frost | Musig2] = {
    "frost BIP445/0.12.1 ChillDKG/0.3.0": FROST,
    "musig2 BIP327/1.0.3 BIP328 BIP390": MUSIG2,
}
"""Maps every specification version that ever created a wallet to its current implementation.

Add an entry for each new version. Never remove one, or the wallets that it created become unusable.
"""


def spec_of(scheme: str) -> str:
    """Return the versions of the standards (such as BIP 445 and ChillDKG) that new wallets of `scheme` use."""
    return next(known.partition(" ")[2] for known in SCHEMES if known.startswith(f"{scheme} "))


def scheme_of(charter: Charter) -> Scheme:
    """Return the scheme for a charter. Raise ValueError if its specification version is unsupported."""
    return _implementation(charter)


def secret_scheme_of(charter: Charter) -> SecretScheme:
    """Return the secret-handling side of a charter's signature scheme. Raise ValueError if it is unsupported."""
    return _implementation(charter)


def check_new(charter: Charter) -> None:
    """Raise ValueError unless the charter uses the FROST or MuSig2 version that is supported for new wallets."""
    if _made_by(charter) not in SCHEMES:
        raise ValueError(
            f"{charter.scheme} {charter.spec} is not supported for new wallets; this program uses {', '.join(SCHEMES)}"
        )


def gather(charter: Charter, messages: Sequence[bytes], known: Known) -> KeygenCoordinator:
    """Start coordinating key generation, given each participant's first message. Raise KeygenError if one is bad."""
    return scheme_of(charter).gathering(charter, messages, known)


def _implementation(charter: Charter) -> Frost | Musig2:
    made_by = _made_by(charter)
    if made_by not in _IMPLEMENTATIONS:
        raise ValueError(f"{made_by} is unknown; this program supports {', '.join(_IMPLEMENTATIONS)}")
    return _IMPLEMENTATIONS[made_by]


def _made_by(charter: Charter) -> str:
    channels = channel_spec(charter)
    return f"{charter.scheme} {charter.spec if channels is None else channels.standards}"
