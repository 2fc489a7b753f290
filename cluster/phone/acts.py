"""The table of the actions that the page can call. `phone/page/ACTS.md` describes each."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from cluster.phone.phone import Phone

__all__ = ["ACTS", "Call"]


class Call(dict[str, Any]):
    """An action's JSON arguments, with the passkey's id and its `secret`. `proof` is the secret, or b"" without one."""

    def __init__(self, arguments: Mapping[str, Any], secret: bytes | None, passkey: bytes) -> None:
        super().__init__(arguments)
        self.secret, self.proof, self.passkey = secret, secret or b"", passkey


async def _state(phone: Phone, call: Call) -> dict[str, object]:
    return phone.state()


ACTS: dict[str, Callable[[Phone, Call], Awaitable[dict[str, object]]]] = {
    "state": _state,
    "look": lambda phone, call: phone.look(call["link"]),
    "acknowledge": lambda phone, call: phone.acknowledge(call["typed"]),
    "create": lambda phone, call: phone.create(call.proof, call.passkey, call["name"], call["role"]),
    "words": lambda phone, call: phone.words(call.proof),
    "paper-positions": lambda phone, call: phone.paper_positions(),
    "check-paper": lambda phone, call: phone.check_paper(call["typed"], call.proof),
    "dismiss-paper": lambda phone, call: phone.dismiss_paper(),
    "give-up": lambda phone, call: phone.give_up(call.proof),
    "kept": lambda phone, call: phone.kept(call["link"]),
    "recover": lambda phone, call: phone.recover(
        call["link"], call["file"], call["words"], call.passkey, call.proof
    ),
    "keep": lambda phone, call: phone.keep(),
    "ready": lambda phone, call: phone.ready(),
    "upgrades": lambda phone, call: phone.upgrades(call["wallet"]),
    "subscribe": lambda phone, call: phone.subscribe(call["subscription"]),
    "holdings": lambda phone, call: phone.paying.holdings(call["wallet"], fresh=call["fresh"]),
    "draft": lambda phone, call: phone.paying.draft(
        call["wallet"],
        call["to"],
        call.get("amount", ""),
        call["within"],
        note=call.get("note", ""),
        again=call.get("again", False),
        everything=call.get("everything") is True,
        payee_name=call.get("name", ""),
    ),
    "read-payee": lambda phone, call: phone.paying.read_payee(call["wallet"], call["to"]),
    "payees": lambda phone, call: phone.paying.payees(call["wallet"]),
    "fees": lambda phone, call: phone.paying.fees(
        call["wallet"], call["to"], call.get("amount", ""), everything=call.get("everything") is True
    ),
    "draft-bump": lambda phone, call: phone.paying.draft_bump(call["wallet"], call["payment"]),
    "payment-link": lambda phone, call: phone.paying.payment_link(
        call["wallet"], call["index"], call.get("amount", ""), call.get("label", "")
    ),
    "alarms": lambda phone, call: phone.paying.alarms.shown(),
    "dismiss-alarm": lambda phone, call: phone.paying.alarms.dismiss(call["id"]),
    "price": lambda phone, call: phone.paying.price(fresh=call.get("fresh") is True),
    "channels": lambda phone, call: phone.paying.channels(fresh=call.get("fresh") is True),
    "lightning": lambda phone, call: phone.paying.invoices.overview(
        call["wallet"], fresh=call.get("fresh") is True
    ),
    "quote-invoice": lambda phone, call: phone.paying.invoices.quote(
        call["wallet"], call["to"], call.get("note", "")
    ),
    "channel-payment": lambda phone, call: phone.paying.invoices.payment(
        call["wallet"], call["holder"], call["payment"]
    ),
    "make-invoice": lambda phone, call: phone.paying.invoices.make(
        call["wallet"], call["holder"], call["amount"], call.get("note", "")
    ),
    "invoice": lambda phone, call: phone.paying.invoices.invoice(
        call["wallet"], call["holder"], call["hash"]
    ),
    "draft-cancel": lambda phone, call: phone.paying.draft_cancel(call["wallet"], call["payment"]),
    "payment": lambda phone, call: phone.paying.payment(call["wallet"], call["payment"]),
    "new-address": lambda phone, call: phone.paying.new_address(call["wallet"]),
    "pay": lambda phone, call: phone.pay(call["spend"], call.proof),
    "sit": lambda phone, call: phone.sit(call.get("link", ""), call.proof, call.get("name", "")),
    "agree": lambda phone, call: phone.agree(call.get("typed", {}), call.proof),
    "admit": lambda phone, call: phone.admit(call["link"], call.proof),
    "admit-code": lambda phone, call: phone.admit_code(call["typed"], call.proof),
    "admit-terms": lambda phone, call: phone.admit_terms(
        accept_unreviewed=call.get("accept_unreviewed") is True
    ),
    "admitted": lambda phone, call: phone.admitted(),
    "follow": lambda phone, call: phone.follow(),
    "differ": lambda phone, call: phone.differ(),
    "live": lambda phone, call: phone.live(call.secret),
    "ask": lambda phone, call: phone.ask(call["request"], call.secret),
    "move": lambda phone, call: phone.move(call["link"], call.proof),
    "lock": lambda phone, call: phone.lock(),
}
