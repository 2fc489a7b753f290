"""`assent approve` for a channel wallet: the owner chooses this member's backend, listener, terms and backup."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from assent._client.parsing.values import duration_s
from assent._device.approving.approvals import find_matter
from assent._device.channels.member_backup import GIVEN_UP, back_up_when_made, backup_path
from assent._device.channels.member_listening import DEFAULT_PORT, with_listener
from assent._device.inbox.found import Found
from assent._device.settings.node_settings import use_settings
from assent.cli.call import Call
from assent.cli.inbox.reply import Reply
from assent.cli.inbox.rows import matter_rows
from assent.cli.output import words_table
from assent.cli.owner import owner_signer
from assent.cli.unreviewed import acknowledge_channels
from assent.events import Level
from assent.node import Node
from cluster.admin.channel_requests import MemberNeeds
from cluster.admin.pending import CopyAwaited, WalletProposed
from cluster.errors import ClusterError, Refused, StateError, UsageError, one_line
from cluster.features.channels.protocol.terms import cap_of, checked_terms, dealer_of, peers_of
from cluster.io.transport.own_address import own_address
from cluster.io.walletdb.backend_config import backend_text
from cluster.process.config import Config, read_config
from cluster.process.live_settings import bind_of, check_port
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.channel_wallet import channel_quorum, channel_spec
from cluster.protocol.wallets.charter import Charter
from taproot import Network

__all__ = ["approve_as_member"]


_BACKEND = (
    "This member must see the chain by itself, best through a server that you run: http://127.0.0.1:8332 for Bitcoin "
    "Core, ssl://HOST:PORT for Electrum, or HOST:PORT for a node with block filters. For a password file, a "
    "pinned certificate or a proxy, press Ctrl-C and first run `assent chain use URL --node`.\nChain backend"
)


def approve_as_member(call: Call, node: Node, matter: WalletProposed | CopyAwaited, reply: Reply) -> bool:
    """Approve a channel wallet, or finish doing so. Return False for another wallet, or a plain approval."""
    asks = sys.stdin.isatty() and (reply.member.setup or (call.passphrase.asks and not reply.is_sure))
    if reply.member.setup and not asks:
        raise UsageError(
            "--setup needs a terminal; give --chain, --listen and --backup instead",
            code="conflicting-options",
        )
    if not (asks or reply.member.given):
        return False
    whole = find_matter(node, matter.id)  # the inbox leaves out the charter of a wallet that has its key
    assert isinstance(whole, WalletProposed | CopyAwaited)
    charter = decode(bytes.fromhex(whole.charter or ""), Charter)
    if (spec := channel_spec(charter)) is None:
        return False
    if not reply.member.given and matter.state == Stage.PROPOSED and _sees_chain(node, matter.id):
        cap = ", cap" if charter.network == "mainnet" else ""
        call.output.talk(
            f"note: to choose this member's address{cap} and backup in the same step, press Ctrl-C and add --setup",
            Level.WARNING,
        )
        return False  # scripts answer the prompts of a plain approval, so those stay the same
    _Approval(call, node, charter, spec.f, reply, asks=asks).run(matter)
    return True


def _sees_chain(node: Node, subject: str) -> bool:
    needs = node.member_needs(subject)
    return needs.has_backend or needs.has_oracles


class _Approval:
    """Checks every answer before the passphrase, so that an interrupted or failed prompt changes nothing."""

    def __init__(
        self, call: Call, node: Node, charter: Charter, hostile: int, reply: Reply, *, asks: bool
    ) -> None:
        self._call, self._node, self._charter, self._hostile = call, node, charter, hostile
        self._reply, self._given, self._asks, self._output = reply, reply.member, asks, call.output

    def run(self, matter: WalletProposed | CopyAwaited) -> None:
        timeout_s = duration_s(self._given.wait or "1h", "--wait", zero=True)
        is_open = matter.state == Stage.PROPOSED
        if matter.state in {Stage.FAILED, Stage.DECLINED} or (
            is_open and matter.expires_at_ms < time.time() * 1000
        ):
            raise StateError(
                "this proposal has expired or was declined; run `assent channel setup` again",
                code="proposal-ended",
            )
        path = self._approve(matter) if is_open else self._resume()
        text, facts = f"approved {matter.id}", dict[str, object](id=matter.id, answer="approved")
        if path is not None:
            copy = back_up_when_made(
                self._node, matter.id, self._charter, path, timeout_s, self._output.report
            )
            self._output.talk("Compare the wallet's fingerprint with every other owner:", Level.APPROVAL)
            self._output.talk(words_table(copy.fingerprint))
            self._output.talk(
                f"wallet {matter.wallet} is ready; keep its verified backup {path} off this device"
            )
            self._warn_of_port()
            facts |= {"backup": str(path), "words": list(copy.fingerprint)}
        state = find_matter(self._node, matter.id).state
        if state not in {Stage.COPIED, Stage.COMPLETE}:
            self._output.talk(
                f"the wallet also needs your backup: `assent approve {matter.id[:16]} --backup FILE`"
            )
        self._output.give(facts | {"state": state, "now": state}, self._output.styled(text, Level.APPROVAL))

    def _approve(self, matter: WalletProposed | CopyAwaited) -> Path | None:
        call, node, needs = self._call, self._node, self._node.member_needs(matter.id)
        for text, level in matter_rows(matter, ()):
            self._output.talk(text, level)
        if needs.is_given_up:
            self._output.talk(f"warning: {GIVEN_UP}", Level.WARNING)
        self._reply.confirm(
            call, Found(matter, matter.id), "Does every other owner see the same fingerprint?"
        )
        is_accepted = acknowledge_channels(call, self._charter, is_given=self._reply.accept_unreviewed)
        config = self._with_listener(self._with_backend(read_config(node.datadir), needs), needs)
        (cap, dealer, peers), path = self._terms(needs), self._backup()
        signer = owner_signer(call, node)
        use_settings(node, config, signer)
        if cap:
            node.approve_channels(
                matter.id, signer, cap=cap, dealer=dealer, peers=peers, accept_unreviewed=is_accepted
            )
        else:
            node.approve(matter.id, signer, accept_unreviewed=is_accepted)
        return path

    def _warn_of_port(self) -> None:
        # The node opens its port only once it has the wallet, so another program may have taken it meanwhile.
        wallets = self._node.status().channels or ()
        for trouble in {wallet.health.cannot_listen for wallet in wallets if wallet.health} - {""}:
            self._output.talk(f"warning: {one_line(trouble)}", Level.WARNING)

    def _resume(self) -> Path | None:
        self._output.talk(f"you have already approved wallet {self._charter.name}")
        if unused := [f"--{name}" for name in self._given.given if name not in {"setup", "backup", "wait"}]:
            self._output.talk(
                f"warning: {', '.join(unused)} changed nothing; for that, use `assent chain use --node`, "
                "`assent channel listen` or `assent policy set`",
                Level.WARNING,
            )
        return self._backup()

    def _with_backend(self, config: Config, needs: MemberNeeds) -> Config:
        from assent._client.backend.backend import check_backend
        from assent.cli.money.backend_urls import Credentials, backends_of

        client = read_config(self._call.locate("client"))
        # Without the client's proxy, its server would learn this machine's address.
        usual = "; ".join(map(backend_text, client.chain)) if client.socks in {"", config.socks} else ""

        def tested(urls: str) -> Config:
            is_usual, network = usual and urls == usual and not self._given.chain, Network(config.network)
            chain = client.chain if is_usual else backends_of(urls.split(), network, Credentials())
            chosen = replace(config, chain=chain)
            if not chosen.chain:
                raise UsageError("a member has no default chain backend; give a URL", code="no-backend")
            report = check_backend(self._output.report, self._node.datadir, chosen)
            self._output.talk(f"  {report.where} works; newest block: {report.tip.height:,}")
            for warning in report.warnings:
                self._output.talk(f"  warning: {one_line(warning)}", Level.WARNING)
            return chosen

        # On mainnet no channel opens with fewer than t+f backends.
        charter = self._charter
        oracles_suffice = charter.network != "mainnet" or charter.n > charter.t + self._hostile
        if not self._given.chain and (config.chain or (needs.has_oracles and oracles_suffice)):
            self._output.talk(f"This member keeps its {'chain backend' if config.chain else 'oracles'}.")
            return config
        return self._choose(self._given.chain, _BACKEND, usual or None, tested) or config

    def _with_listener(self, config: Config, needs: MemberNeeds) -> Config:
        if not self._given.listen and (config.member_listen or not config.chain):
            return config
        # Behind a proxy, the machine's own address may be meant to stay unknown.
        own = own_address() if self._asks and not config.socks else ""
        usual = f"{own}:{DEFAULT_PORT}" if own else "none"
        if needs.local_place is not None:
            usual = f"127.0.0.1:{DEFAULT_PORT + needs.local_place}"
        question = (
            f"{self._hostile + 1} members must listen for the others, so that channels are safe without the host.\n"
            "Address at which they reach this machine, or none"
        )

        def checked(address: str) -> Config:
            is_off = address.lower() in {"none", "no", "n"}
            chosen = with_listener(self._node.datadir, config, "" if is_off else address)
            check_port(bind_of(chosen), bind_of(config))
            return chosen

        return self._choose(self._given.listen, question, usual, checked) or config

    def _terms(self, needs: MemberNeeds) -> tuple[str, str, str]:
        cap, dealer, peers = self._given.cap, self._given.dealer, self._given.peers
        if needs.terms_fault and (cap or dealer or peers):
            raise Refused(needs.terms_fault, code="command-not-applicable")
        if self._charter.network == "mainnet" and needs.terms_fault:
            self._output.talk(f"note: {needs.terms_fault}", Level.WARNING)
        elif self._charter.network == "mainnet" and self._asks:
            self._output.talk("The next answers go into the policy above, and replace its dealer and peers.")
            cap = cap or f"{self._ask(self._cap_question(), None, cap_of)}sat"
            dealer, peers = dealer or self._dealer(needs), peers or self._peers()
        if cap:
            checked_terms(cap, dealer, peers, needs.dealers)
        elif dealer or peers:
            raise UsageError("--dealer and --peers need --cap", code="conflicting-options")
        return cap, dealer, peers

    def _cap_question(self) -> str:
        part, whole = channel_quorum(self._charter) - self._hostile, self._charter.n - self._hostile
        usable = f" This wallet can use {part}/{whole} of it." if part < whole else ""
        return f"Every owner should set the same cap.{usable}\nThe most for all channels together, such as 0.015btc"

    def _dealer(self, needs: MemberNeeds) -> str:
        if not needs.dealers:
            self._output.talk(
                "warning: no device but the host's can deal books, so no channel will open; press Ctrl-C and first add "
                "a client with `assent member add`, or name one later with `assent policy set`",
                Level.WARNING,
            )
            return ""
        question = f"The device that you trust to deal books ({', '.join(needs.dealers)})"
        return self._ask(question, needs.dealers[0], partial(dealer_of, dealers=needs.dealers))

    def _peers(self) -> str:
        peers = self._ask("Node ids of the peers that may open channels to you, or anyone", "none", peers_of)
        return "anyone" if peers is None else ",".join(peer.hex() for peer in peers)

    def _backup(self) -> Path | None:
        question, own = "File or folder for the backup, best on another disk", self._node.datadir.backup_dir
        return self._choose(self._given.backup, question, str(own), partial(backup_path, self._charter))

    def _choose[T](
        self, given: str, question: str, default: str | None, check: Callable[[str], T]
    ) -> T | None:
        if given:
            return check(given)
        return self._ask(question, default, check) if self._asks else None

    def _ask[T](self, question: str, default: str | None, check: Callable[[str], T]) -> T:
        while True:
            try:
                return check(click.prompt(question, default=default, err=True).strip() or default or "")
            except ClusterError as error:
                self._output.talk(one_line(str(error)), Level.WARNING)
                question = question.rpartition("\n")[2]
