"""An owner's own certificate authority is enough, and the name and the chain are still verified."""

import ssl

import pytest
from worlds.tls_proxy import Authority

from chain.tls import client_context


def shake_hands(client, pem, name):
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(pem)
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = client.wrap_bio(to_client, to_server, server_hostname=name)
    for side in (ours, server.wrap_bio(to_server, to_client, server_side=True)):
        with pytest.raises(ssl.SSLWantReadError):
            side.do_handshake()
    ours.do_handshake()
    return ours.getpeercert()["subjectAltName"]


def test_an_authority_without_a_key_usage_vouches_only_for_its_names(tmp_path):
    authority = Authority(tmp_path)
    pem = authority.issue("store.test")
    assert shake_hands(client_context(authority.file), pem, "store.test") == (("DNS", "store.test"),)
    for context, name in ((client_context(authority.file), "other.test"), (client_context(), "store.test")):
        with pytest.raises(ssl.SSLCertVerificationError):
            shake_hands(context, pem, name)
