"""Calls other people's Python clients, each in its own environment. `worlds.lightning_apps` describes the lines."""

import asyncio
import base64
import json
import os
import sys
import traceback


class Lnbits:
    """LNbits' funding source. Its server is not started, since that asks public hosts for rates and extensions."""

    def __init__(self, link):
        from lnbits.settings import settings
        from lnbits.wallets.nwc import NWCWallet

        settings.nwc_pairing_url = link
        self._wallet, self._notified = NWCWallet(), []

    async def balance(self):
        status = await self._wallet.status()
        assert not status.error_message, status
        return status.balance_msat

    async def invoice(self, sats, text, is_hashed=False):
        words = {"unhashed_description": text.encode()} if is_hashed else {"memo": text}
        made = await self._wallet.create_invoice(int(sats), **words)
        assert made.ok, made
        return made.payment_request

    async def pay(self, invoice):
        await self._wallet.conn.get_info()
        sent = await self._wallet.pay_invoice(invoice, 10_000)
        return self._outcome(sent.ok, sent)

    async def lookup(self, payment_hash):
        # Its own lookup would answer from a cache, and report any error as pending.
        reply = await self._wallet.conn.call("lookup_invoice", {"payment_hash": payment_hash})
        self._wallet.payment_status_cache.clear()
        self._wallet.last_transactions_refresh_at.clear()
        ask = (
            self._wallet.get_invoice_status
            if reply["type"] == "incoming"
            else self._wallet.get_payment_status
        )
        status = await ask(payment_hash)
        return self._outcome(status.paid, status)

    async def list(self):
        return [each["payment_hash"] for each in await self._wallet._fetch_incoming_transactions(from_ts=0)]

    async def notified(self):
        while not self._wallet.paid_invoices_queue.empty():
            self._notified.append(self._wallet.paid_invoices_queue.get_nowait())
        return self._notified

    @staticmethod
    def _outcome(is_paid, payment):
        if is_paid:
            return ["settled", payment.preimage, payment.fee_msat]
        return ["pending" if is_paid is None else "failed"]


class RustNostr:
    def __init__(self, link):
        import nostr_sdk as sdk

        self._sdk, self._wallet = sdk, sdk.NostrWalletConnect(sdk.NostrWalletConnectUri.parse(link))

    async def balance(self):
        await self._wallet.get_info()
        return (await self._wallet.get_balance()).balance

    async def invoice(self, sats, text):
        terms = {"amount": 1000 * int(sats), "description": text, "description_hash": None, "expiry": None}
        return (await self._wallet.make_invoice(self._sdk.MakeInvoiceRequest(**terms))).invoice

    async def pay(self, invoice):
        sent = await self._wallet.pay_invoice(
            self._sdk.PayInvoiceRequest(id=None, invoice=invoice, amount=None)
        )
        return ["settled", sent.preimage, sent.fees_paid]

    async def lookup(self, payment_hash):
        request = self._sdk.LookupInvoiceRequest(payment_hash=payment_hash, invoice=None)
        reply = await self._wallet.lookup_invoice(request)
        state = reply.state.name.lower()
        return [state, reply.preimage, reply.fees_paid] if state == "settled" else [state]

    async def list(self):
        unset = dict.fromkeys(("_from", "until", "limit", "offset", "unpaid", "transaction_type"))
        listed = await self._wallet.list_transactions(self._sdk.ListTransactionsRequest(**unset))
        return [each.payment_hash for each in listed]


class Reader:
    """l402-requests, with lnd's URL, macaroon and certificate. Without a wallet it would look for the user's."""

    def __init__(self, *lnd):
        from l402_requests import AsyncL402Client, LndWallet

        self._client = AsyncL402Client(wallet=LndWallet(*lnd), timeout=60)

    async def get(self, url):
        reply = await self._client.get(url)
        if header := reply.request.headers.get("Authorization"):
            # Version 0.9.0 has sent lnd's hex preimage decoded as base64. Report the true one.
            header = header[:-96] + base64.b64encode(bytes.fromhex(header[-96:])).decode()
        return reply.status_code, reply.text, header

    async def macaroon(self, text, *added):
        """Return the identifier and the caveats as pymacaroons reads them, and what it writes with `added`."""
        from pymacaroons import Macaroon

        parsed = Macaroon.deserialize(text)
        caveats = [caveat.caveat_id_bytes.decode() for caveat in parsed.caveats]
        for caveat in added:
            parsed.add_first_party_caveat(caveat)
        return parsed.identifier_bytes.hex(), caveats, parsed.serialize()


class Lnurl:
    async def invoice(self, url, msat):
        """Return an invoice, and the hash of the metadata. The package takes no NAME@HOST with a port."""
        import lnurl

        terms = await lnurl.handle(str(lnurl.encode(url).bech32), timeout=60)
        return (await lnurl.execute_pay_request(terms, int(msat), timeout=60)).pr, terms.metadata.h


def allow_only_given_ports(event, arguments):
    """End the process before it looks up or dials anything else, since a library could swallow an exception."""
    if event in ("socket.connect", "socket.sendto", "socket.getaddrinfo", "socket.gethostbyname"):
        address = arguments[:2] if event.startswith("socket.get") else arguments[1]
        if address not in [("127.0.0.1", int(port)) for port in os.environ["PORTS"].split()]:
            print(f"refused to dial {address}", file=sys.stderr, flush=True)
            os._exit(1)


async def main(name, *given):
    replies, sys.stdout = sys.stdout, sys.stderr
    app = {"lnbits": Lnbits, "rust-nostr": RustNostr, "l402": Reader, "lnurl": Lnurl}[name](*given)
    while line := await asyncio.to_thread(sys.stdin.readline):
        method, *arguments = json.loads(line)
        try:
            reply = {"result": await getattr(app, method)(*arguments)}
        except Exception:
            reply = {"error": traceback.format_exc(-2)}
        print(json.dumps(reply), file=replies, flush=True)


if __name__ == "__main__":
    sys.addaudithook(allow_only_given_ports)
    asyncio.run(main(*sys.argv[1:]))
