"""The table of the actions that the page can call. `phone/page/ACTS.md` describes each."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, get_args

from cluster.features.phone.device.phone import Phone
from cluster.features.phone.device.wallet import wallet_acts
from cluster.features.phone.device.wallet.payment_facts import stages

__all__ = ["ACTS", "Call"]

_WALLET_ACTS = [kind.__struct_config__.tag for kind in get_args(wallet_acts.WalletAct)]


class Call(dict[str, Any]):
    """An action's JSON arguments, with the passkey's id and its `secret`. `proof` is the secret, or b"" without one."""

    def __init__(self, arguments: Mapping[str, Any], secret: bytes | None, passkey: bytes) -> None:
        super().__init__(arguments)
        self.secret, self.proof, self.passkey = secret, secret or b"", passkey


async def _state(phone: Phone, call: Call) -> dict[str, object]:
    return phone.state()


async def _use_wallet(name: str, phone: Phone, call: Call) -> dict[str, object]:
    paying = phone.paying
    act: wallet_acts.WalletAct = wallet_acts.read_act({**call, "act": name}, wallet_acts.WalletAct)
    match act:
        case wallet_acts.GetHoldings():
            answer = paying.holdings(act.wallet, fresh=act.fresh)
        case wallet_acts.GetPayment():
            answer = paying.payment(act.wallet, act.payment)
        case wallet_acts.GetStages():
            return stages(act, paying.world.now().wall_ms)
        case wallet_acts.GetPrice():
            answer = paying.price(fresh=act.fresh)
        case wallet_acts.ListChannels():
            answer = paying.channels(fresh=act.fresh)
        case wallet_acts.GetAlarms():
            answer = paying.alarms.shown()
        case wallet_acts.DismissAlarm():
            answer = paying.alarms.dismiss(act.id)
        case wallet_acts.NewAddress():
            answer = paying.new_address(act.wallet)
        case wallet_acts.PaymentLink():
            answer = paying.payment_link(act.wallet, act.index, act.amount, act.label)
        case wallet_acts.ReadPayee():
            answer = paying.read_payee(act.wallet, act.to)
        case wallet_acts.GetPayees():
            answer = paying.payees(act.wallet)
        case wallet_acts.ForgetPayee():
            answer = paying.forget_payee(act)
        case _:
            answer = (
                paying.answer(act)
                if isinstance(act, wallet_acts.AboutDrafts)
                else paying.invoices.answer(act)
            )
    return await answer


ACTS: dict[str, Callable[[Phone, Call], Awaitable[dict[str, object]]]] = {
    "state": _state,
    "look": lambda phone, call: phone.look(call["link"]),
    "acknowledge": lambda phone, call: phone.acknowledge(call["typed"]),
    "create": lambda phone, call: phone.create(call.proof, call.passkey, call["name"], call["role"]),
    "words": lambda phone, call: phone.words(call.proof),
    "paper-positions": lambda phone, call: phone.paper_positions(),
    "check-paper": lambda phone, call: phone.check_paper(call["typed"], call.proof),
    "dismiss-paper": lambda phone, call: phone.dismiss_paper(),
    "rewrap": lambda phone, call: phone.rewrap(call["words"], call.passkey, call.secret),
    "give-up": lambda phone, call: phone.give_up(call.proof),
    "kept": lambda phone, call: phone.kept(call["link"]),
    "recover": lambda phone, call: phone.recover(
        call["link"], call["file"], call["words"], call.passkey, call.proof
    ),
    "check-kept": lambda phone, call: phone.check_kept(),
    "confirm-policy": lambda phone, call: phone.confirm_policy(call.proof),
    "sheet": lambda phone, call: phone.sheet(call["wallet"]),
    "ready": lambda phone, call: phone.ready(),
    "upgrades": lambda phone, call: phone.upgrades(call["wallet"]),
    "subscribe": lambda phone, call: phone.subscribe(call["subscription"]),
    "bell": lambda phone, call: phone.bell(),
    **{name: partial(_use_wallet, name) for name in _WALLET_ACTS},
    "node-alarms": lambda phone, call: phone.paying.node_alarms(fresh=call.get("fresh") is True),
    "node-policies": lambda phone, call: phone.node_policies(str(call.get("wallet", ""))),
    "check-payee": lambda phone, call: phone.propose_payee(call["wallet"], call["to"], call["name"], None),
    "propose-payee": lambda phone, call: phone.propose_payee(
        call["wallet"], call["to"], call["name"], call.proof
    ),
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
    "add-gateway": lambda phone, call: phone.add_gateway(call["link"], call.proof),
    "client": lambda phone, call: phone.client(),
    "use-client": lambda phone, call: phone.use_client(str(call["name"]), call.proof),
    "lock": lambda phone, call: phone.lock(),
}
