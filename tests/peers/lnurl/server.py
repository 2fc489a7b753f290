"""A Lightning address on loopback, built on the `lnurl` package, with invoices from lnd.

Usage: server.py LND_DIRECTORY LND_REST_PORT. It prints its address and an LNURL once it listens.
"""

import json
import ssl
import sys
from base64 import b64encode
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import httpx
import lnurl


def new_invoice(msat, metadata):
    root, digest = Path(sys.argv[1]), sha256(metadata.encode()).digest()
    reply = httpx.post(
        f"https://127.0.0.1:{sys.argv[2]}/v1/invoices",
        json={"value_msat": msat, "description_hash": b64encode(digest).decode()},
        headers={"Grpc-Metadata-macaroon": (root / "admin.macaroon").read_bytes().hex()},
        verify=ssl.create_default_context(cafile=root / "tls.cert"),
        trust_env=False,
        timeout=200,
    )
    return reply.json()["payment_request"]


def answer(domain, target):
    metadata = json.dumps([["text/plain", "A shop"], ["text/identifier", f"shop@{domain}"]])
    if target.path in ("/.well-known/lnurlp/shop", "/pay/1"):
        callback = f"http://{domain}/callback?user=shop"
        return lnurl.LnurlPayResponse(
            callback=callback, minSendable=1_000, maxSendable=10**9, metadata=metadata, commentAllowed=100
        )
    if target.path == "/callback":
        invoice = new_invoice(int(parse_qs(target.query)["amount"][0]), metadata)
        return lnurl.LnurlPayActionResponse(pr=invoice, successAction=lnurl.MessageAction(message="Thanks"))
    return lnurl.LnurlErrorResponse(reason="Unknown user.")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        reply = answer(self.headers["Host"], urlsplit(self.path))
        self.send_response(200 if reply.ok else 404)
        self.end_headers()
        self.wfile.write(reply.model_dump_json().encode())


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    place = f"127.0.0.1:{server.server_port}"
    sys.stdout.write(f"shop@{place} {lnurl.encode(f'http://{place}/pay/1').bech32}\n")
    sys.stdout.flush()
    server.serve_forever()
