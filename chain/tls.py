"""How Assent verifies the certificate of a server."""

from __future__ import annotations

import ssl
from pathlib import Path


def client_context(ca_file: Path | None = None) -> ssl.SSLContext:
    """Return a context that verifies the name and the chain, against `ca_file` or else the system's authorities."""
    context = ssl.create_default_context(cafile=ca_file)
    # The strict mode refuses an owner's authority that `openssl req -x509` made, since that names no key usage.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
