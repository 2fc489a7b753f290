"""On the air-gapped signer, verify a bundle of messages from an online device, ask the owner, and answer it."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import dataclass
from typing import Literal

from assent._device.airgap.kept_bundles import keep_bundle
from assent._device.airgap.signer import AirGappedSigner
from assent._device.directory.setup_progress import Progress as PairingProgress
from assent._device.directory.setup_progress import delete_progress, load_progress
from assent._device.joining.approved_plan import accept_approved, forget_approved
from assent._device.joining.openings import delete_openings
from assent._device.policies.profile_files import profile_of
from assent.events import Event, Progress
from cluster.errors import ConfigError, one_line
from cluster.features.airgap.device.attend import RunOptions, process_bundle
from cluster.features.airgap.device.members import follow_links
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import OfflineRun, VerifiedBundle
from cluster.features.pairing.process.pending import enter_roster, load_pending, still_pending
from cluster.features.pairing.protocol.plan import Plan
from cluster.features.pairing.protocol.retries import tries
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.main.offline_node import premises
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.describing import lines
from cluster.protocol.members.history import History
from cluster.protocol.members.thefts import deposit_warning
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet, finished
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import PolicyProposed
from policy.linting.offline import offline
from taproot import RECEIVE, WalletPath

__all__ = ["BundleResult", "NodeNotice", "WalletReady", "answer_bundle", "policy_proposal"]

State = Literal["signed", "waiting", "refused", "answered", "done"]


class NodeNotice(Event, frozen=True):
    """Event: the air-gapped node logged `text` while it was processing the messages from an online device."""

    text: str

    def describe(self) -> str:
        """Return the node's notice as one line, with control characters escaped."""
        return f"notice: {one_line(self.text)}"


class WalletReady(Event, frozen=True):
    """Key generation for a wallet has completed on this device."""

    wallet: str
    first_address: str

    def describe(self) -> str:
        """Return a message that the wallet is ready, with its first address to compare on every device."""
        return (
            f"\nThe wallet {self.wallet} is ready. Send money to this address only if every device shows the same:\n"
            f"\n{self.first_address}\n"
        )


@dataclass(frozen=True, slots=True)
class BundleResult:
    """What an air-gapped signer did with one bundle (file of messages from an online device).

    Attributes:
        state: `signed`, `refused` or `waiting` (for a second bundle) for a payment, `answered` for any
            other reply, or `done` if no reply is needed.
        answer: the reply to carry back to an online device.
        signer: this device's name in the roster.
        request_id: the id of the signing request in the bundle, or `NO_ID`.
        quorums: for how many different sets of co-signing nodes this device made a signature.
        first_addresses: the first address of each wallet whose creation has just finished, by wallet
            name.
    """

    state: State
    answer: SignedMessage | None
    signer: str
    request_id: bytes
    quorums: int
    first_addresses: Mapping[str, str]


def policy_proposal(texts: Texts, file: str) -> PolicyProposed:
    """Turn the profile `texts` into a request to change an air-gapped signer's policy.

    Raise ConfigError, naming `file`, if the profile has a rule that cannot be enforced offline.
    """
    for remark in offline(profile_of(texts, file)):
        raise ConfigError(
            f"{file}:{remark.line}: {remark.path} {remark.text}; {remark.mend}", code="policy-not-offline"
        )
    return PolicyProposed(texts.text, base=texts.base, payees=texts.payees)


def answer_bundle(
    datadir: DataDir,
    unlock: Callable[[DataDir], Seed],
    bundle: SignedMessage,
    wishes: RunOptions,
    owner_for: Callable[[AirGappedSigner, Container[bytes]], Owner],
    progress: Progress,
) -> BundleResult:
    """On an air-gapped signer, process a bundle (file of messages from an online device) and return the
    outcome.

    Its roster links are stored first, and the rest is verified against them before `unlock` decrypts the seed.

    `owner_for(signer, approved)` must return the object that prompts the owner. `approved` holds the hashes of
    the charters that the owner approved during set-up, and need not be asked about again.
    """
    accept_approved(datadir, bundle)
    with opened(datadir, "node") as party:
        _enter_roster(party, bundle, progress)
        _follow_links(party, bundle, progress)
        verified = VerifiedBundle.read(bundle, party.need_roster(), party.part.identity)
        with premises(party, party.keys(unlock(party.datadir)), [verified.header.sender]) as loaded:
            complete = finished(loaded.node.keygen.wallets)
            run, signer = OfflineRun(loaded, verified), AirGappedSigner(party, loaded)
            if not wishes.older:
                run.check_age()  # an outdated bundle must not replace the kept one
            keep_bundle(party.datadir, run, bundle)
            try:
                answer = process_bundle(run, owner_for(signer, _paired_charters(party)), wishes)
            finally:
                _report_notices(run, progress)
            signer.refresh_backups(progress)
            if wishes.is_joining and len(complete) == len(run.node.keygen.wallets):
                complete = _without_newest(complete, run)
            new = (wallet for key, wallet in run.node.keygen.wallets.items() if key not in complete)
            addresses = _finish_pairing(party.datadir, new, run.node.members.roster_store.history, progress)
    return BundleResult(
        _state(run, answer), answer, party.config.name, verified.header.request_id, len(run.signed), addresses
    )


def _state(run: OfflineRun, answer: SignedMessage | None) -> State:
    if run.signed:
        return "signed"
    if run.held:
        return "waiting"
    return "refused" if run.verdict else "answered" if answer else "done"


def _without_newest(complete: Mapping[bytes, Wallet], run: OfflineRun) -> dict[bytes, Wallet]:
    """Leave out the newest wallet if the bundle ends its set-up, so that reading it again shows the address again."""
    kinds = {message.header.kind for message in run.brought.letters}
    has_acks = Kind.KEYGEN_FINAL in kinds or bool(run.brought.bundle.others_acks)
    is_end = has_acks and kinds.isdisjoint({Kind.KEYGEN_PROPOSE, Kind.KEYGEN_START})
    return dict(list(complete.items())[: -1 if is_end else None])


def _enter_roster(party: Party, bundle: SignedMessage, progress: Progress) -> None:
    """Make a newcomer a member by the bundle's links. Raise Waiting if they do not add it."""
    if not exists(party.datadir.pending_file):
        return
    pending = load_pending(party.datadir)
    if pending is not None:
        roster_store = pending.plan.roster_store(party.part.identity)
        follow_links(bundle, roster_store, roster_store.apply)
        if enter_roster(party, pending, roster_store):
            progress(NodeNotice("this device is now a member"))
            return
    raise still_pending(party.datadir)


def _follow_links(party: Party, bundle: SignedMessage, progress: Progress) -> None:
    roster_store = party.need_roster_store()
    before = roster_store.history.current
    for fault in dict.fromkeys(follow_links(bundle, roster_store, party.append_to_roster)):
        progress(NodeNotice(f"a change of members in the bundle was left out: {fault}"))
    party.roster = roster_store.roster
    for epoch in reversed(
        [epoch for epoch in roster_store.history.current.line() if not before.follows(epoch)]
    ):
        progress(
            NodeNotice(
                f"members changed (version {epoch.number}): {'; '.join(lines(epoch.edits, roster_store))}"
            )
        )


def _paired_charters(party: Party) -> frozenset[bytes]:
    """Return the hashes of the charters that the owner already approved while setting up this device.

    A failed key generation is retried with a slightly different charter, so those variants are included.
    """
    pairing = load_progress(party.datadir, "node", PairingProgress)
    if pairing is None or pairing.agreed is None or not pairing.accepted:
        return frozenset()
    return frozenset(tries(decode(decode(pairing.agreed.plan, Plan).charter, Charter), party.need_roster()))


def _report_notices(run: OfflineRun, progress: Progress) -> None:
    for notice in run.notices:
        if not notice.code:  # a notice with a code is an alarm, which the owner has already seen
            progress(NodeNotice(notice.text))


def _finish_pairing(
    datadir: DataDir, wallets: Iterable[Wallet], history: History, progress: Progress
) -> dict[str, str]:
    """Announce the wallets that can now receive funds, and return the first address of each by wallet name.

    If there is such a wallet, this device's set-up is over, so its set-up progress files are deleted.
    """
    complete = [wallet for wallet in wallets if wallet.may_receive]
    addresses = {}
    for wallet in complete:
        if warning := deposit_warning(history, wallet.first_charter):
            progress(NodeNotice(warning))
        else:
            address = addresses[wallet.charter.name] = wallet.public.address(WalletPath(RECEIVE, 0))
            progress(WalletReady(wallet.charter.name, address))
    if complete:
        delete_progress(datadir, "node")
        delete_openings(datadir)
        forget_approved(datadir)
    return addresses
