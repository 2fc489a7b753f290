"""What the owner of a new channel member chooses: its backend, listener, terms and backup."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from assent._device.channels.member_backup import backup_path
from assent._device.channels.member_listening import DEFAULT_PORT, with_listener
from assent.cli.common.call import Call
from assent.cli.inbox.member_options import MemberOptions
from assent.events import Level
from cluster.admin.control.channel_requests import MemberNeeds
from cluster.errors import ClusterError, Refused, UsageError, one_line
from cluster.features.channels.protocol.terms import cap_of, checked_terms, dealer_of, peers_of
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.own_address import own_address
from cluster.io.walletdb.backend_config import backend_text
from cluster.process.live_settings import bind_of, check_port
from cluster.process.settings.config import Config, read_config
from cluster.protocol.wallets.channel_wallet import channel_quorum, channel_spec
from cluster.protocol.wallets.charter import Charter
from taproot import Network

__all__ = ["MemberQuestions"]

_BACKEND = (
    "This member must see the chain by itself, best through a server that you run: http://127.0.0.1:8332 for Bitcoin "
    "Core, ssl://HOST:PORT for Electrum, or HOST:PORT for a node with block filters. For a password file, a "
    "pinned certificate or a proxy, press Ctrl-C and first run `assent chain use URL --node`.\nChain backend"
)


class MemberQuestions:
    """Checks the `given` answers, and if it `asks`, prompts for the others. Nothing is stored.

    With `asks_again`, a given answer that fails its check is asked for too.
    """

    def __init__(
        self,
        call: Call,
        datadir: DataDir,
        charter: Charter,
        given: MemberOptions,
        *,
        asks: bool,
        asks_again: bool = False,
    ) -> None:
        spec = channel_spec(charter)
        assert spec is not None  # the caller has checked
        self._call, self._output, self._datadir = call, call.output, datadir
        self._charter, self._hostile = charter, spec.f
        self._given, self._asks, self._asks_again = given, asks, asks_again

    def with_backend(self, config: Config, *, has_oracles: bool) -> Config:
        """Return `config` with a tested chain backend, unless the member keeps what it has."""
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
            report = check_backend(self._output.report, self._datadir, chosen)
            self._output.talk(f"  {report.where} works; newest block: {report.tip.height:,}")
            for warning in report.warnings:
                self._output.talk(f"  warning: {one_line(warning)}", Level.WARNING)
            return chosen

        # On mainnet no channel opens with fewer than t+f backends.
        charter = self._charter
        oracles_suffice = charter.network != "mainnet" or charter.n > charter.t + self._hostile
        if not self._given.chain and (config.chain or (has_oracles and oracles_suffice)):
            self._output.talk(f"This member keeps its {'chain backend' if config.chain else 'oracles'}.")
            return config
        return self._choose(self._given.chain, _BACKEND, usual or None, tested) or config

    def with_listener(self, config: Config, local_place: int | None) -> Config:
        """Return `config` with the address at which the other members reach this one, or with none."""
        if not self._given.listen and (config.member_listen or not config.chain):
            return config
        # Behind a proxy, the machine's own address may be meant to stay unknown.
        own = own_address() if self._asks and not config.socks else ""
        usual = f"{own}:{DEFAULT_PORT}" if own else "none"
        if local_place is not None:
            usual = f"127.0.0.1:{DEFAULT_PORT + local_place}"
        question = (
            f"{self._hostile + 1} members must listen for the others, so that channels are safe without the host.\n"
            "Address at which they reach this machine, or none"
        )

        def checked(address: str) -> Config:
            is_off = address.lower() in {"none", "no", "n"}
            chosen = with_listener(self._datadir, config, "" if is_off else address)
            check_port(bind_of(chosen), bind_of(config))
            return chosen

        return self._choose(self._given.listen, question, usual, checked) or config

    def terms(self, needs: MemberNeeds) -> tuple[str, str, str]:
        """Return the cap, the dealer and the peers. Without a cap, the built-in policy stays as it is."""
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

    def backup(self) -> Path | None:
        """Return the file for the wallet's backup."""
        question, own = "File or folder for the backup, best on another disk", self._datadir.backup_dir
        return self._choose(self._given.backup, question, str(own), partial(backup_path, self._charter))

    def _choose[T](
        self, given: str, question: str, default: str | None, check: Callable[[str], T]
    ) -> T | None:
        if given:
            try:
                return check(given)
            except ClusterError as error:
                if not self._asks_again:
                    raise
                self._output.talk(one_line(str(error)), Level.WARNING)
        return self._ask(question, default, check) if self._asks else None

    def _ask[T](self, question: str, default: str | None, check: Callable[[str], T]) -> T:
        while True:
            try:
                return check(click.prompt(question, default=default, err=True).strip() or default or "")
            except ClusterError as error:
                self._output.talk(one_line(str(error)), Level.WARNING)
                question = question.rpartition("\n")[2]
