"""`assent offline sign` and `join`: the device without network reads a bundle, whatever it is about, and answers."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.joining.progress import Progress, forget, kept
from assent._device.profile_files import profile_of, read_profile_files
from assent.cli.call import Call, common, passphrase_options
from assent.cli.offline.participant import participant_file, take_part
from assent.cli.offline.prompts import OwnerPrompts
from assent.cli.offline.transfer import Giving, Taking, give, giving_options, take, taking_options
from cluster.errors import ConfigError, Refused, UsageError, one_line
from cluster.joining.plan import Plan
from cluster.joining.retries import tries
from cluster.messages.codec import decode
from cluster.messages.kinds import NO_ID, SignedMessage
from cluster.messages.offline import MAX_POOL
from cluster.node.owner_commands import PolicyProposed
from cluster.offline.attend import Wishes, attend
from cluster.offline.envelope import Back, ParticipantEnvelope, ServerEnvelope, There, unwrap, wrap
from cluster.offline.round_trip import Brought, OfflineRun
from cluster.process.offline_node import premises
from cluster.process.party import Party, opened
from cluster.wallets.charter import Charter
from policy.linting.offline import offline
from taproot import RECEIVE, WalletPath

_NEXT = "At an online device: assent offline import"


@click.command(short_help="Read a bundle, verify it, and answer (offline).")
@common
@passphrase_options
@taking_options
@giving_options
@click.option("--policy", type=click.Path(path_type=Path), help="Also propose this profile for this device.")
@click.option(
    "--pool",
    type=click.IntRange(1, MAX_POOL),
    help="Also make so many nonces ahead. Read `assent pages two-offline-devices` first.",
)
@click.option("--older", is_flag=True, help="Take the bundle although one with a later date was here.")
def sign(
    call: Call, *, taking: Taking, giving: Giving, policy: Path | None, pool: int | None, older: bool
) -> None:
    """Read a bundle from SOURCE (a file, pictures, or pasted text), verify it alone, ask the owner, and answer.

    After an interruption the same bundle gives the same signatures.
    """
    _answer(
        call, taking, giving, Wishes(None if policy is None else _proposed(call, policy), pool or 0, older)
    )


@click.command(short_help="Join the wallet that `assent start` began (offline).")
@common
@passphrase_options
@taking_options
@giving_options
@click.option(
    "--kdf-memory", type=int, help="MiB for the passphrase's key derivation (default 256, at least 19)."
)
def join(call: Call, *, taking: Taking, giving: Giving, kdf_memory: int | None) -> None:
    """Join by bundles: give each one to this command, and its answer to `assent offline import` at the first device.

    The device may be switched off between any two steps.
    """
    _answer(call, taking, giving, Wishes(), kdf_memory)


def _proposed(call: Call, file: Path) -> PolicyProposed:
    texts = read_profile_files(file, None, call.locate().network)
    for remark in offline(profile_of(texts, str(file))):
        raise ConfigError(f"{file}:{remark.line}: {remark.path} {remark.text}; {remark.mend}")
    return PolicyProposed(texts.text, base=texts.base, payees=texts.payees)


def _answer(
    call: Call, taking: Taking, giving: Giving, wishes: Wishes, kdf_memory: int | None = None
) -> None:
    match unwrap(take(call, taking)):
        case There(bundle=bundle):
            _visit(call, giving, bundle, wishes)
        case ServerEnvelope() as table:
            name, said = take_part(call, table, kdf_memory)
            call.output.talk("At the first device: assent offline import")
            given = give(call, giving, wrap(ParticipantEnvelope(said)), f"from-{name}.bundle")
            call.output.give({"state": "joining", **given}, "")
        case _:
            raise UsageError(
                "this is an offline device's answer: give it to `assent offline import` at an online one"
            )


def _visit(call: Call, giving: Giving, bundle: SignedMessage, wishes: Wishes) -> None:
    with opened(call.locate(), "node") as party:
        brought = Brought.read(bundle, party.need_roster(), party.part.identity)
        with premises(party, party.keys(call.unlock(party.datadir)), [brought.header.sender]) as here:
            visit = OfflineRun(here, brought)
            making = [one.wallet_id for one in here.node.keygen.wallets.values() if not one.may_receive]
            try:
                answer = attend(visit, OwnerPrompts(call, party, here, _agreed(party)), wishes)
            finally:
                _tell_news(call, visit)
            addresses = _finished(call, party, visit, making)
    request_id = brought.header.request_id
    state = "signed" if visit.signed else "refused" if visit.verdict else "answered" if answer else "done"
    facts: dict[str, object] = {"state": state, "quorums": len(visit.signed), "addresses": addresses}
    if answer is None:
        call.output.talk("There is nothing to carry back.")
    else:
        call.output.talk(f"Signed. {_NEXT}" if visit.signed else _NEXT)
        about = "" if request_id == NO_ID else f"-{request_id.hex()[:8]}"
        facts |= give(call, giving, wrap(Back(answer)), f"from-{party.config.name}{about}.bundle")
    call.output.give(facts, "")
    if state == "refused":
        raise Refused("this device did not sign; its answer tells the others so")


def _agreed(party: Party) -> frozenset[bytes]:
    progress = kept(party.datadir, "node", Progress)
    if progress is None or progress.agreed is None or not progress.accepted:
        return frozenset()
    return frozenset(tries(decode(decode(progress.agreed.plan, Plan).charter, Charter), party.need_roster()))


def _tell_news(call: Call, visit: OfflineRun) -> None:
    for notice in visit.notices:
        if not notice.code:  # an alarm has been put to the owner already
            call.output.talk(f"notice: {one_line(notice.text)}")
    for wallet_id, pool in visit.pools.moved.items():
        call.output.talk(
            f"the pool of wallet {visit.node.keygen.wallets[wallet_id].charter.name}: {pool.left}"
        )
        call.output.talk(f"  On your paper, strike out its last pool words and write: {pool.words}")


def _finished(call: Call, party: Party, visit: OfflineRun, making: list[bytes]) -> dict[str, str]:
    """The first address of each wallet that this visit has finished."""
    wallets = [one for one in map(visit.node.keygen.wallets.__getitem__, making) if one.may_receive]
    found = {one.charter.name: one.public.address(WalletPath(RECEIVE, 0)) for one in wallets}
    for name, address in found.items():
        call.output.talk(
            f"\nThe wallet {name} is ready. Send money there once every device shows the same:\n"
        )
        call.output.talk(f"{address}\n")
        forget(party.datadir, "node")
        participant_file(party.datadir).unlink(missing_ok=True)
    return found
