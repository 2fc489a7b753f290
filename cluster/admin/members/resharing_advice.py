"""What to do next, for each way in which the dealing of a key can wait or be stuck."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from cluster.protocol.members.key_holders import KeyHolders
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.targets import Target

NO_CHOICE = "a coordinator must choose among the dealers; start one, with this release of Assent"

_REACH = "start a computer, open and unlock a phone, or take a bundle to an air-gapped signer"

_HOLDS = {
    "unapproved": "{node} deals only after its owner's `assent member approve` (on a phone, under Members), "
    "and its own delay",
    "unseen": (
        "changes add up to holders that the owner of {node} has not approved; check them, and approve a change again "
        "there with `assent member approve ID` (on a phone, under Members), "
        "or run `assent wallet refresh --wallet {wallet}`"
    ),
    "outnumbered": "{node} took part in a rival change; start anew: `assent wallet refresh --wallet {wallet}`",
    "frozen": "{node} does not deal while wallet {wallet} is frozen; end the freeze there with `assent thaw` "
    "(on a phone, under Freeze and recover)",
    "unconfirmed": "{node} waits for its peers to confirm that it lost no records; start them, and see `assent doctor`",
    "forgot": (
        "{node} was recovered or rolled back, so it can receive a share only with a new seed phrase; run "
        "`assent member replace {node} --new-words` there, or replace a phone with `--lost --phone`"
    ),
    "conflict": (
        "{node} has another wallet with the name or index of {wallet}; run `assent member remove {node}`, or "
        "`assent wallet move --wallet {wallet}`"
    ),
    "no-wallet": "{node} does not have wallet {wallet} yet; keep it and a dealer connected to a coordinator",
    "channels": (
        "{node} does not deal wallet {wallet}, because its channels could not pass safely to these nodes; close "
        "them first (`assent channel close`), empty the wallet, and make another with `assent channel setup`"
    ),
    "unfit": (
        "{node} can join channel wallet {wallet} only as a computer that stays on, with a guard file and a chain "
        "backend; "
        "there, run `assent chain use URL --node` with --now if it has none, and otherwise see `assent doctor`"
    ),
    "locked": "unlock {node}, so that it can do its part",
}
"""The advice for a `Hold`, and for the reason in a `Declined`. The other holds are about other nodes."""


def for_hold(hold: str, wallet: str, node: str) -> Iterator[str]:
    """Yield what lets a node do its part, if that is up to its owner."""
    if hold in _HOLDS:
        yield _HOLDS[hold].format(wallet=wallet, node=node)


def for_restored(node: str) -> str:
    """Return what to do before a change that deals to a node which may have lost records."""
    return (
        f"{node} was recovered, or went on from an old copy. If it lost records, it can receive no share, and "
        f"this change CANNOT FINISH. First run `assent member replace {node} --new-words` there, naming any lost node "
        "too, with --lost; replace a phone with `--lost --phone`"
    )


def for_dead_end(wallet: str, why: str) -> str:
    """Return the way out of a channel wallet's change that no new proposal can finish."""
    return (
        f"{why}; keep the old members running, close the channels (`assent channel close ID`), empty wallet {wallet}, "
        "and make another with `assent channel setup`"
    )


def too_few_dealers(wallet: str, count: int, t: int) -> str:
    """Return the way out of a change that calls too many holders lost or stolen."""
    return (
        f"only {count} of the {t} nodes that must deal wallet {wallet} may still do so; recover a lost one from its "
        f"seed phrase (`assent recover`), and then run `assent wallet move --wallet {wallet}`"
    )


def for_liar(node: str, what: str) -> str:
    """Return what to do about a node that cheated."""
    name = node.removesuffix(" (old)")
    return (
        f"{node} {what}, as its own signature proves (`assent evidence`); treat it as stolen: "
        f"`assent member {'replace' if name == node else 'remove'} {name} --stolen`"
    )


def for_other_release(names: Iterable[str]) -> Iterator[str]:
    """Yield the advice about these peers of another release, if there are any."""
    if listed := ", ".join(sorted(names)):
        yield f"another release runs on {listed}; `assent status` says which machine to upgrade"


def for_distrusted(node: str) -> str:
    """Return what to do about a new holder to which this node will not deal."""
    return (
        f"{node} is suspended here or removed, and is dealt no share; run `assent member resume {node}`, or "
        f"`assent member replace {node}` with --lost or --stolen"
    )


def for_dealers(names: Sequence[str], wallet: str) -> str:
    """Return how to get these nodes to deal."""
    return (
        f"on {' or '.join(names)}: approve the change (`assent member approve`, or Members on a phone), "
        "wait for the delay, and keep wallet "
        f"{wallet} unfrozen; {_REACH}. If too few are left, recover one from its seed phrase (`assent recover`)"
    )


def for_receivers(names: Sequence[str], wallet: str) -> str:
    """Return how to get these new holders to certify."""
    return (
        f"every new holder must receive its share, so reach {', '.join(names)}: {_REACH}. If that does not help, see "
        f"`assent member list` there (on a phone, Members), "
        f"or start again with `assent wallet refresh --wallet {wallet}`"
    )


def for_absent(newcomers: Sequence[str], holders: KeyHolders) -> Iterator[str]:
    """Yield how to go on without newcomers that never come, unless too few nodes would be left for a wallet."""
    left = len(holders.after) - len(newcomers)
    if not newcomers or left < 2:
        return
    lower = f" --threshold {min(holders.t_before, left)}" if holders.t_after >= left else ""
    names = " ".join(newcomers)
    yield (
        f"only if {' and '.join(newcomers)} will never come, run `assent member remove {names} --lost{lower}`, which "
        f"leaves {left} nodes"
    )


def for_acknowledgements(names: Sequence[str], channel_wallet: str = "") -> Iterator[str]:
    """Yield what makes an epoch final. A channel wallet takes no other change until then."""
    yield "destroy no old seed phrase or backup yet"
    if channel_wallet:
        yield f"reach {', '.join(names)}: {_REACH}"
        yield for_dead_end(
            channel_wallet, "if one is gone for good or was restored, the change cannot finish"
        )
        return
    yield (
        f"reach {', '.join(names)}: {_REACH}. One that is gone for good needs `assent member remove NAME --lost`, "
        "and one that was recovered `assent member replace NAME --new-words`"
    )


def when_done(wallet: str, target: Target) -> Iterator[str]:
    """Yield what the owners do once an epoch is final."""
    yield for_new_backup(wallet)
    if target.gone(Exit.STOLEN):
        yield for_stolen_share(wallet)


def for_handover(wallet: str) -> str:
    """Return what a channel wallet needs after its new shares are final."""
    return (
        f"keep the host and all old and new members of wallet {wallet} running until `assent channel list` shows the "
        "new members and no trouble"
    )


def for_new_backup(wallet: str) -> str:
    """Return the request to replace the copies of a wallet's backup."""
    return (
        f"copy the new backup (`assent backup show --wallet {wallet} --sheet {wallet}.html`) and keep it with each new "
        "seed phrase, or with all if the threshold is lower, BEFORE you destroy any old seed phrase"
    )


def for_stolen_share(wallet: str) -> str:
    """Return the request to move the coins. A node cannot tell whether that has been done."""
    return (
        f"a stolen share stays valid; unless that has been done, move the coins with `assent wallet move --wallet "
        f"{wallet}`, which also says whether any are left"
    )
