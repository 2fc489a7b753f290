"""`assent approve` for a channel wallet: the owner chooses this member's backend, listener, terms and backup."""

from __future__ import annotations

import sys
import time
from pathlib import Path

from assent._client.parsing.values import duration_s
from assent._device.approving.approvals import find_matter
from assent._device.channels.member_backup import GIVEN_UP, back_up_when_made
from assent._device.inbox.found import Found
from assent._device.settings.node_settings import use_settings
from assent.cli.common.call import Call
from assent.cli.common.output import words_table
from assent.cli.common.owner import owner_signer
from assent.cli.common.unreviewed import acknowledge_channels
from assent.cli.inbox.member_questions import MemberQuestions
from assent.cli.inbox.reply import Reply
from assent.cli.inbox.rows import matter_rows
from assent.events import Level
from assent.node import Node
from cluster.admin.control.pending import CopyAwaited, WalletProposed
from cluster.errors import StateError, UsageError, one_line
from cluster.process.settings.config import read_config
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.charter import Charter

__all__ = ["approve_as_member"]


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
    if channel_spec(charter) is None:
        return False
    if not reply.member.given and matter.state == Stage.PROPOSED and _sees_chain(node, matter.id):
        cap = ", cap" if charter.network == "mainnet" else ""
        call.output.talk(
            f"note: to choose this member's address{cap} and backup in the same step, press Ctrl-C and add --setup",
            Level.WARNING,
        )
        return False  # scripts answer the prompts of a plain approval, so those stay the same
    _Approval(call, node, charter, reply, asks=asks).run(matter)
    return True


def _sees_chain(node: Node, subject: str) -> bool:
    needs = node.member_needs(subject)
    return needs.has_backend or needs.has_oracles


class _Approval:
    """Checks every answer before the passphrase, so that an interrupted or failed prompt changes nothing."""

    def __init__(self, call: Call, node: Node, charter: Charter, reply: Reply, *, asks: bool) -> None:
        self._call, self._node, self._charter = call, node, charter
        self._reply, self._given, self._output = reply, reply.member, call.output
        self._questions = MemberQuestions(call, node.datadir, charter, reply.member, asks=asks)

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
        config = self._questions.with_backend(read_config(node.datadir), has_oracles=needs.has_oracles)
        config = self._questions.with_listener(config, needs.local_place)
        cap, dealer, peers = self._questions.terms(needs)
        path = self._questions.backup()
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
        return self._questions.backup()
