"""A phone's and the dashboard's real acts about invoices, with a real client and a channel in memory."""

import asyncio
from types import SimpleNamespace

from ui.test_acts import Page

from assent._client.payments.results.paging import page_of_payments
from assent.phone.lightning import DeviceLightning, answer_dashboard
from assent.phone.tokens import Tokens
from cluster.errors import ClusterError, StateError
from cluster.features.phone.device.wallet import wallet_acts
from cluster.features.phone.device.wallet.invoices import InvoiceActs
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.inputs.forms import error_reply
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.phone_requests import PhoneRequest, expect
from taproot import Network


class Handset:
    """Call it with an act. `sent` lists its requests, and `lie(answer)` is what the first device says instead."""

    def __init__(self, purse):
        self.service = DeviceLightning(purse.datadir, purse.keys, "phone", tokens=Tokens())
        self.sent, self.lie = [], lambda answer: answer
        self.acts = InvoiceActs(lambda name: Network.REGTEST, self._ask)

    async def _ask(self, name, wish, kind):
        self.sent.append(
            decode(encode(PhoneRequest(bytes(32), bytes(16), wish, "client")), PhoneRequest).wish
        )
        return decode(encode(expect(self.lie(self.service.answer("vault", self.sent[-1])), kind)), kind)

    def answer(self, act, **args):
        if act == "read-payee":
            return Typed.payee(args["to"], Network.REGTEST).payee_facts(has_paid=False)
        if act == "pay":
            return asyncio.run(self.acts.pay(args["spend"], self._ask))
        return asyncio.run(
            self.acts.answer(wallet_acts.read_act({"act": act, **args}, wallet_acts.AboutInvoices))
        )

    def __call__(self, act, **args):
        try:
            return self.answer(act, **args)
        except ClusterError as error:
            return error_reply(error)


def dashboard_of(purse, patch):
    """Return the dashboard on the client's device. It takes any passphrase, and needs no control socket."""

    def call(_socket, request, *_):
        if request["do"] != "invoices":
            raise StateError("the service is not running", code="not-running")
        return {
            "answer": answer_dashboard(purse.datadir, purse.keys, request["wallet"], request["wish"]).hex()
        }

    patch.setattr("assent.ui.own_service.control_call", call)
    patch.setattr("assent.ui.dashboard.Dashboard._prove", lambda *_: {"secret": "s"})
    patch.setattr("assent.ui.passphrase.Passphrases.use", lambda *_: SimpleNamespace(client=purse.keys))
    return Page(purse.datadir)


def settle(purse):
    """Run the wallet service until every payment through channels has ended."""
    purse.serve(lambda wallet: all(each.final for each in page_of_payments(wallet, 50).payments))
