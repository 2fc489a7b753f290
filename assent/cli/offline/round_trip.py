"""The online steps of a round trip in one command: approve, export, wait for the answer, and import it."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import click
from msgspec.structs import replace

from assent._client.airgap.answers import ImportedAnswer, SignedByOffline, answered_request, import_answer
from assent._client.airgap.bundles import ExportedBundle, SignerStep
from assent._client.airgap.relay import Relay
from assent._client.members.news import members_if_known
from assent._device.airgap.trip_checks import export_request, obstacle, own_request
from assent._device.approving.approvals import approve_matter
from assent._device.inbox.lock_times import with_lock_distance
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.drive.folder import POLL_S, Folder
from assent.cli.offline.exporting import describe_bundle
from assent.cli.request_rows import carry_rows, people_in, request_rows
from assent.events import Level, ignore
from assent.node import Node, Signer
from cluster.admin.control.pending import RequestShown
from cluster.errors import ClusterError, NonceError, Refused, StateError, UsageError, Waiting, one_line
from cluster.features.airgap.device.envelope import AnswerEnvelope, Content
from cluster.io.presence import paths_in
from cluster.process.lending import stored_token
from cluster.protocol.messages.codec import header_of, open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.spending.offline import BundleAnswer
from cluster.protocol.requests.subject import request_number

__all__ = ["RequestOver", "RoundTrip"]

_LOOK_EVERY_S = 1.0
_EXPORT_EVERY_S = 2.0
_VOTES_S = 2.0


class RequestOver(Exception):
    """The request was signed or has ended without this round trip. The argument says how, as far as is known."""


@dataclass(slots=True)
class RoundTrip:
    """One request's round trip through a folder. It stores nothing of its own, so it can be repeated at any point.

    Attributes:
        signers: the air-gapped signers' names, led by the next to visit, or nothing if there is only one.
        resume: the command that resumes it.
        is_requester: the payment was entered on this device, so the owner need not copy its number from this screen.
        is_signed: says whether the requester has the signature, and raises if it no longer wants one.
    """

    call: OnePassphrase
    relay: Relay
    path: Path
    request_id: bytes
    signers: tuple[str, ...]
    resume: str
    is_requester: bool = False
    is_signed: Callable[[], bool] = lambda: False
    _said: set[str] = field(default_factory=set)
    _looked_at: float = 0.0
    _was_approved: bool = False
    _refusing: set[str] | None = None
    _coordinator: bytes | None = None
    _answers: dict[bytes, SignedMessage] = field(default_factory=dict)

    def run(self) -> SignedByOffline:
        """Return the signed transaction. Raise RequestOver if the request ends in another way."""
        folder, pattern = Folder(self.path, self.call.output.talk), "from-*.bundle"
        self._await_votes()
        self._check()
        Folder(self.path, lambda *_: None).poll(pattern, self._import_refusal)
        self._step(1, f"approve the {self._what} on this device")
        self._approve()
        result = folder.poll(pattern, self._import)
        while not isinstance(result, SignedByOffline):
            if later := folder.poll(pattern, self._import):  # each air-gapped signer has its own file
                result = later
                continue
            bundle = self._export()
            self._step(2, f"write the bundle for {bundle.signer}")
            describe_bundle(self.call, bundle)
            file = folder.put(f"to-{bundle.signer}{self._suffix}", bundle.content)
            self.call.output.talk(f"Wrote the bundle to {one_line(str(file))}.")
            action = "run `assent offline sign FOLDER`"
            if bundle.step is SignerStep.FINISH:
                action = "press Enter in its waiting window"
            self._step(3, f"take the drive to {bundle.signer}, {action}, and bring it back")
            self.call.output.talk(f"Waiting for the answer. After Ctrl-C, `{self.resume}` goes on from here.")
            result = folder.wait(pattern, self._import, self._check_if_due)
        return result

    def remove_files(self) -> None:
        """Delete this request's bundle and answer, so that the signer is not asked about it again."""
        with suppress(OSError):
            for start in ("to", "from"):
                for file in paths_in(self.path, f"{start}-*{self._suffix}"):
                    file.unlink()

    @property
    def _suffix(self) -> str:
        return f"-{self.request_id.hex()[:8]}.bundle"

    @property
    def _what(self) -> str:
        request = self._own()
        return "proof" if request is not None and request.proof is not None else "payment"

    @property
    def _how_to_stop(self) -> str:
        short_id = self.request_id.hex()[:16]
        return f"`assent {'refuse' if self._what == 'proof' else 'cancel'} {short_id}` stops"

    def _step(self, number: int, text: str) -> None:
        self.call.output.talk(f"\nStep {number} of 4: {text}")

    def _say_once(self, text: str) -> None:
        if text not in self._said:
            self._said.add(text)
            self.call.output.talk(one_line(text), Level.WARNING)

    def _own(self) -> RequestShown | None:
        try:
            return own_request(self.relay.datadir, self.request_id.hex())
        except ClusterError:
            if Node(self.relay.datadir).is_running():
                raise
        raise StateError(
            "this device's node has stopped, so it cannot use the answer to an earlier bundle; before you go to "
            f"the signer, start it with `assent run`, and run `{self.resume}`",
            code="not-running",
        )

    def _check_if_due(self) -> None:
        if time.monotonic() >= self._looked_at + _LOOK_EVERY_S:
            self._check()

    def _check(self) -> None:
        self._looked_at = time.monotonic()
        self._check_payment()
        try:
            self._check_request()
        except Refused:
            self._check_payment()  # the node also refuses a payment that was withdrawn since the first look
            raise

    def _check_payment(self) -> None:
        if self.is_signed():
            raise RequestOver("this request is already signed")

    def _check_request(self) -> None:
        if (request := self._own()) is None:
            return
        if request.state in ("final", "closed"):
            raise RequestOver(obstacle(self.relay.datadir, request))
        if self._was_approved and (cause := obstacle(self.relay.datadir, request)):
            raise Refused(f"the round trip has ended: {cause}", code="refused-by-nodes")
        self._check_refusals(request.approvals.refused if request.approvals else [])

    def _check_refusals(self, refusing: list[str]) -> None:
        """Stop at a refusal that is newer than this command, so that nothing is sent before the owner knows of it."""
        cancel = f"{self._how_to_stop} the {self._what}" if refusing else ""
        if self._refusing is not None and (new := sorted(set(refusing) - self._refusing)):
            raise Refused(
                f"{' and '.join(new)} refused meanwhile; {cancel}, and `{self.resume}` goes on all the same",
                code="refused-by-nodes",
            )
        if self._refusing is None and refusing:
            self._say_once(f"refused by {' and '.join(refusing)}; {cancel}")
        self._refusing = set(refusing)

    def _await_votes(self) -> None:
        """Give the other nodes' verdicts a moment to reach this one, since the owner must see a refusal."""
        deadline = time.monotonic() + _VOTES_S
        while (
            time.monotonic() < deadline and (own := self._own()) and own.approvals and own.approvals.unknown
        ):
            time.sleep(POLL_S)

    def _approve(self) -> None:
        """Ask for the owner's approval if the node waits for it. A script gives it with `assent approve`."""
        request, node = self._own(), Node(self.relay.datadir)
        if request is not None and not obstacle(node.datadir, request):
            if sys.stdin.isatty() and any(matter.id == request.id for matter in node.pending()):
                self._ask_owner(node, request)
                request = self._own() or request
            if request.decision == "approve" and not self._was_approved:
                self.call.output.talk("This device approves.", Level.APPROVAL)
                self._was_approved = True
        self.call.forget()

    def _ask_owner(self, node: Node, request: RequestShown) -> None:
        advice = carry_rows(request, request.approvals)[:1]
        shown = with_lock_distance(
            node.datadir, replace(request, number=None) if self.is_requester else request
        )
        self.call.output.talk(f"request {request.id}")
        people = people_in(members_if_known(node.datadir))
        for text, level in request_rows(shown, people, lists_all=self.call.output.verbose):
            if text not in advice:
                self.call.output.talk(text, level)
        if not confirmed_by_user("Approve? Type yes"):
            raise Refused(
                f"not approved, and the {self._what} still waits; {self._how_to_stop} it",
                code="not-confirmed",
            )
        number = request_number(self.request_id) if self.is_requester else ""
        if request.number and not number:
            number = click.prompt("Number shown on the requesting device", err=True).strip()
        approve_matter(
            node, request, number, get_token=lambda: stored_token(node.datadir), get_signer=self._owner_signer
        )

    def _owner_signer(self) -> Signer:
        seed = self.call.unlock(self.relay.datadir)
        identity = seed.keys(self.relay.datadir.network).identity()
        seed.wipe()
        return identity.sign

    def _export(self) -> ExportedBundle:
        """Export the bundle as soon as enough online nodes approve."""
        while True:
            self._approve()
            try:
                return export_request(
                    self.relay, self.signers, self.request_id.hex(), coordinator=self._coordinator
                )
            except Waiting as waiting:
                request = self._own()
                if request is not None and obstacle(self.relay.datadir, request):
                    self._check_payment()
                    raise Refused(str(waiting), code="refused-by-nodes") from None
                self._say_once(str(waiting))
                if self.is_requester:
                    self._say_once(f"  verification number: {request_number(self.request_id)}")
            except UsageError as error:
                if error.code in ("already-signed", "unknown-id"):
                    raise RequestOver(str(error)) from None
                if error.code == "missing-option":
                    error.args = (f"{error}; add that to `{self.resume}`",)
                raise
            time.sleep(_EXPORT_EVERY_S)
            self._check()

    def _import_refusal(self, content: Content) -> None:
        """Import the signer's `no` before the owner is asked, whose approval may complete an online quorum."""
        if isinstance(content, AnswerEnvelope) and answered_request(content.answer) == self.request_id:
            answer = open_inner(content.answer, Kind.BUNDLE_ANSWER).body
            if isinstance(answer, BundleAnswer) and not answer.signed and not answer.held:
                with suppress(NonceError, Waiting):  # `_import` reports these
                    import_answer(self.relay, content.answer, self.call.output.report)

    def _import(self, content: Content) -> SignedByOffline | ImportedAnswer | ClusterError | None:
        """Import this request's answer. Any result but a transaction or None calls for a new bundle."""
        if not isinstance(content, AnswerEnvelope) or (answered := answered_request(content.answer)) is None:
            return None
        if answered != self.request_id:
            raise UsageError(f"it answers another request, {answered.hex()[:16]}", code="wrong-request")
        self._check()  # the payment may have been withdrawn or refused a moment ago
        self._step(4, f"import the answer, and finish the {self._what}")
        self._repeat_other_answers(content.answer)
        self._coordinator = None
        try:
            result = import_answer(self.relay, content.answer, self.call.output.report)
        except (NonceError, Waiting) as error:
            cause = error.facts.get("cause", error)
            self.call.output.talk(f"{cause}; a new bundle follows", Level.WARNING)
            return error
        if not isinstance(result, ImportedAnswer):
            return None
        if (trip := result.next_trip) is not None:
            self.signers, self._coordinator = trip.signers, trip.coordinator
            self.call.output.talk(trip.describe(result.signer))
            return result
        return result.signed

    def _repeat_other_answers(self, answer: SignedMessage) -> None:
        """Import the other signers' last answers again, since a coordinator that has restarted lacks them."""
        signer = header_of(answer.letter).sender
        self._answers[signer] = answer
        for other in (earlier for sender, earlier in self._answers.items() if sender != signer):
            with suppress(ClusterError):
                import_answer(self.relay, other, ignore)
