"""Answers the page's acts for the member in one data directory: a node, an approver, a client or a viewer."""

from __future__ import annotations

import asyncio
import hashlib
import time
from contextlib import suppress
from typing import Any, ClassVar

from msgspec import json, to_builtins

from assent._client.client_device import first_client
from assent._client.datadir.records import wallets_of_client
from assent._client.members.roster_stores import known_roster_store
from assent._client.settings.chosen_client import chosen_client
from assent._client.takeover.relaying import relaying_node
from assent.events import Event, Level, Progress
from assent.phone.reports import HERE
from assent.ui import acts
from assent.ui.addresses import Addresses
from assent.ui.history import History
from assent.ui.holdings import Holdings
from assent.ui.invoices import Invoices
from assent.ui.node_seat import NodeSeat
from assent.ui.notes import Notes
from assent.ui.own_service import OwnService
from assent.ui.passphrase import Passphrases
from assent.ui.payees import Payees
from assent.ui.paying import Paying
from assent.ui.proofs import approve_proofs
from assent.ui.proposing import Proposing
from assent.ui.seats import ClientSeat, Facts, Seat, not_allowed
from assent.ui.services import NodeRelay, Service
from assent.ui.treasurer import Treasurer
from cluster.admin.control.requests import GetAddress
from cluster.errors import ClusterError, ConfigError
from cluster.features.phone.device.policy_facts import policy_facts
from cluster.features.phone.device.wallet import wallet_acts
from cluster.features.phone.device.wallet.payment_facts import stages
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.inputs.forms import error_reply
from cluster.protocol.wallets.channel_wallet import meant

__all__ = ["Dashboard"]

_DAY_S = 86_400
_WATCHED_REQUESTS = 20
_Sending = wallet_acts.AboutDrafts | acts.Batch | acts.Pay
_AboutAddresses = acts.Ask | wallet_acts.NewAddress | wallet_acts.PaymentLink
_AboutPayees = (
    wallet_acts.ReadPayee
    | wallet_acts.GetPayees
    | wallet_acts.ForgetPayee
    | acts.ListPayees
    | acts.AboutProposals
    | acts.GetNodePolicies
)


class ActFailed(Event, frozen=True):
    """An act of the page has raised an error that no user causes."""

    level: ClassVar[Level] = Level.WARNING
    act: str
    error: str

    def describe(self) -> str:
        """Return the error's type. Its text is left out, because it could hold what was typed."""
        return f"internal error in the dashboard ({self.error} in {self.act}); please report it"


class Dashboard:
    """One device's dashboard. Any thread may call `act`."""

    def __init__(self, datadir: DataDir, progress: Progress) -> None:
        """Open a member's data directory. Raise ConfigError if it is only a coordinator's."""
        self._config = config = read_config(datadir)
        if config.role == "coordinator":
            raise ConfigError(f"{datadir.path}: a coordinator has no wallet to show", code="wrong-role")
        beside, notes = datadir.beside("client"), Notes(datadir)
        has_client = config.role == "node" and exists(beside.config_file) and not relaying_node(beside)
        self._client = datadir if config.is_client_or_viewer else beside if has_client else None
        self._node = node = NodeSeat(datadir) if config.role == "node" else None
        self._treasurer = treasurer = Treasurer(datadir, notes, progress) if config.role == "person" else None
        self._seat: Seat = node or treasurer or ClientSeat(datadir)
        own = None if self._client is None else OwnService(self._client, progress)
        self._service: Service = own or treasurer or NodeRelay(datadir)
        first = first_client(known_roster_store(datadir).roster)
        serving = chosen_client(datadir) or ("" if first is None else first.name)
        self._first_device = serving.removesuffix("-client")
        self._may_send, self._progress = config.role in ("node", "client"), progress
        device = None if not self._may_send else config.name if own is None else HERE
        self._passphrases = Passphrases(datadir, beside if has_client else None)
        self._holdings = Holdings(self._service, device, notes, self._seat.refusals)
        self._history, self._addresses = History(self._service), Addresses(datadir, self._service, node)
        self._payees = Payees(self._service, node, notes)
        self._paying = Paying(self._service, node, notes, self._payees, is_relayed=own is None)
        self._proposing = Proposing(node or treasurer, self._payees, config.network)
        self._invoices = Invoices(self._service)
        self._confirming: list[str] = []

    def is_confirming(self) -> bool:
        """Return True while a payment that the owner has confirmed is being started."""
        return bool(self._confirming)

    def act(self, body: dict[str, Any]) -> Facts:
        """Answer a call of the page with its `reply`, or with an `error` and its `code`."""
        name = "a request"
        try:
            act = wallet_acts.read_act(body, acts.Act)
            name = str(body["act"])
            return {"reply": self._answer(act)}
        except ClusterError as error:
            return error_reply(error) | {key: error.facts[key] for key in ("wait_s",) if key in error.facts}
        except Exception as error:
            self._progress(ActFailed(name, type(error).__name__))
            return {"error": "an internal error occurred; please report it", "code": "bug"}

    def close(self) -> None:
        """Disconnect."""
        if self._treasurer is not None:
            self._treasurer.lock()

    def _answer(self, act: acts.Act) -> Facts:
        match act:
            case acts.State():
                return self._state()
            case acts.GetCondition():
                return self._condition()
            case wallet_acts.GetStages():
                return stages(act, time.time_ns() // 1_000_000)
            case acts.Prove():
                return self._prove(act)
            case acts.Live():
                self._seat.connect(self._passphrases.use(act.secret))
                return {"needs_secret": False}
            case acts.Lock():
                self.close()
                return {}
            case acts.Ask(request, secret) if request.get("do") != "receive":
                return self._seat.ask(request, self._passphrases.use(secret) if secret else None)
            case acts.ApproveProofs(ids, secret):
                return approve_proofs(self._seat, ids, self._passphrases.use(secret))
            case _:
                return self._answer_about_wallet(act)

    def _answer_about_wallet(self, act: acts.Act) -> Facts:
        if self._treasurer is not None:
            self._treasurer.require_unlocked()  # also for what is cached
        if isinstance(act, wallet_acts.AboutInvoices):
            return self._use_invoice(act)
        if isinstance(act, _Sending):
            return self._send(act)
        if isinstance(act, _AboutPayees):
            return self._use_payee(act)
        return self._use_address(act) if isinstance(act, _AboutAddresses) else self._read(act)

    def _send(self, act: _Sending) -> Facts:
        if not self._may_send:
            raise not_allowed()
        if isinstance(act, acts.Batch):
            return asyncio.run(self._paying.answer_batch(act))
        if isinstance(act, wallet_acts.Form):
            act = self._payees.resolved(act)
        if not isinstance(act, acts.Pay):
            return asyncio.run(self._paying.answer(act))
        self._confirming.append(act.spend)
        try:
            paying = self._invoices if self._invoices.has_quote(act.spend) else self._paying
            return paying.pay(act.spend, self._passphrases.use(act.secret))
        finally:
            self._confirming.remove(act.spend)

    def _use_invoice(self, act: wallet_acts.AboutInvoices) -> Facts:
        changes = isinstance(
            act, wallet_acts.QuoteInvoice | wallet_acts.MakeInvoice | wallet_acts.CancelInvoice
        )
        if changes and not self._may_send:
            raise not_allowed()
        return self._invoices.answer(act)

    def _use_address(self, act: _AboutAddresses) -> Facts:
        if self._treasurer is not None:
            raise not_allowed()
        match act:
            case acts.Ask():
                return self._addresses.shown(GetAddress.from_json(act.request))
            case wallet_acts.NewAddress():
                return self._addresses.new(act.wallet)
            case wallet_acts.PaymentLink():
                return self._addresses.link(act)

    def _use_payee(self, act: _AboutPayees) -> Facts:
        match act:
            case wallet_acts.ReadPayee():
                return self._payees.read(act)
            case wallet_acts.GetPayees():
                return self._payees.offered(act.wallet)
            case wallet_acts.ForgetPayee():
                self._payees.forget(act.wallet, act.to)
                return asyncio.run(self._paying.forget_payee(act))
            case acts.ListPayees():
                return self._payees.listed(act.wallet, fresh=act.fresh)
            case acts.GetNodePolicies():
                if self._treasurer is None:
                    raise not_allowed()
                return policy_facts(self._treasurer.policies(act.wallet))
            case acts.ListProposals():
                return self._proposing.open(act.wallet)
            case acts.ListUpgrades():
                return self._proposing.upgrades(act.wallet)
            case acts.CheckPayee():
                return self._proposing.check(act)
            case acts.ProposePayee():
                return self._proposing.propose(act, self._passphrases.use(act.secret))

    def _read(self, act: acts.Act) -> Facts:
        holdings = self._holdings
        match act:
            case wallet_acts.GetHoldings():
                return holdings.overview(act.wallet, fresh=act.fresh)
            case wallet_acts.GetPayment():
                return holdings.payment(act.wallet, act.payment)
            case acts.ListCoins():
                return holdings.coins(act.wallet, act.skip)
            case wallet_acts.GetPrice():
                return holdings.price(fresh=act.fresh)
            case wallet_acts.ListChannels():
                return holdings.channels(act.wallet, fresh=act.fresh)
            case wallet_acts.GetAlarms():
                return holdings.alarms()
            case wallet_acts.DismissAlarm():
                return holdings.dismiss(act.id)
            case acts.GetHistory(name):
                return self._history.page(
                    name, self._stamp(name), act.query, act.direction, act.period, act.skip
                )
            case acts.GetBalances(name, days):
                from_s = int(time.time()) - days * _DAY_S if days else None
                return self._history.balances(name, self._stamp(name), from_s)
        assert isinstance(act, acts.Export)  # every other act is answered above
        holdings.overview(act.wallet, fresh=True)  # like `assent export`, sync first
        text = self._history.export(act.wallet, act.period, with_unpaid=act.with_unpaid)
        return {"text": text, "name": f"{act.wallet}-{time.strftime('%Y-%m-%d')}.csv"}

    def _stamp(self, name: str) -> object:
        return self._holdings.stamp(name), self._invoices.known(name)

    def _state(self) -> Facts:
        config = self._config
        return {
            "stage": "member",
            "desk": True,
            "role": "viewer" if config.is_client_or_viewer else config.role,
            "name": config.name,
            "network": config.network,
            "first_device": self._first_device,
            "has_client": self._client is not None,
            "may": {"send": self._may_send, "receive": self._treasurer is None},
        }

    def _condition(self) -> Facts:
        """Return how the devices are, with a `stamp` that changes whenever the page should be drawn again."""
        condition, wallets, matters, waiting = self._seat.condition(), [], [], 0
        with suppress(ClusterError):  # the condition says why
            listed: Any = self._seat.ask({"do": "wallets"}, None)["wallets"]
            wallets = _default_first(
                {one["name"]: one["scheme"] for one in listed if one["stage"] == "complete"}
            )
            pending: Any = self._seat.ask({"do": "pending", "most": 0}, None)
            opens: Any = self._seat.ask({"do": "open", "most": _WATCHED_REQUESTS}, None)
            changes: Any = self._seat.ask({"do": "members"}, None)["changes"]
            matters = [
                (one["id"], one["state"], one.get("approvals"))
                for one in (*opens["open"], *pending["pending"])
            ]
            matters += [opens.get("left_out"), pending.get("left_out")]
            proposals: Any = self._seat.ask({"do": "payees"}, None)["payees"]
            matters += [(one["consents"], one["nodes"], one.get("is_undelivered")) for one in proposals]
            waiting = len(pending["pending"]) + len(pending.get("left_out", ()))
            waiting += sum(change["needs_answer"] for change in changes)
        if not wallets and self._client is not None:
            with opened(self._client, "client") as party:
                entries = sorted(wallets_of_client(party).wallets.items())
                wallets = _default_first({name: entry.charter.spec for name, entry in entries})
        devices = [(device.name, device.state, device.is_frozen) for device in condition.devices]
        state = json.encode([condition.line, condition.faults, devices, wallets, matters, waiting])
        stamp = hashlib.sha256(state).hexdigest()[:16]
        return {**to_builtins(condition), "wallets": wallets, "waiting": waiting, "stamp": stamp}

    def _prove(self, act: acts.Prove) -> Facts:
        proof, owner = self._passphrases.prove(act.passphrase)
        if act.shown_ms is not None and self._node is not None:
            with suppress(ClusterError):  # the action itself does not depend on the clock's confirmation
                self._node.confirm_date(act.shown_ms, owner.keys.identity().sign)
        return {"secret": proof}


def _default_first(specs: dict[str, str]) -> list[str]:
    """Return the wallets' names with the channel wallets last, because the page opens the first."""
    ordinary = meant("", specs, lambda name: (name, specs[name]))
    return [*ordinary, *(name for name in specs if name not in ordinary)]
