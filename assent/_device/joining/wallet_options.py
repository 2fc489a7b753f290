"""Checks the options of `assent start`, and takes the missing ones from an interrupted run or from the owner."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass

from assent._device.directory.setup_progress import Invited
from assent._device.joining.owner import Count, Owner
from assent._device.joining.tiers import TiersChosen, choose_tiers
from assent._device.policies.rescue_address import load_rescue, parse_rescue
from assent._device.policies.tiers import check_signer, parse_larger, parse_small
from cluster.errors import UsageError
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.features.pairing.protocol.messages import MAX_DEVICES
from cluster.features.pairing.protocol.pairing import MAX_NAME, check_network
from cluster.features.pairing.protocol.plan import CHANNEL_WALLET, LEAST_THRESHOLD, ONE_OWNER, SELLER_DEVICES
from cluster.features.pairing.protocol.planning import COMPANY, LEAST_TREASURERS
from cluster.features.pairing.protocol.set_ups import SELLER
from cluster.features.pairing.protocol.tiers import DEVICES, THRESHOLD, TIERS, Tiers
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import check_endpoint
from cluster.protocol.roster.roster import NAME

__all__ = [
    "WalletOptions",
    "choose_counts",
    "choose_rescue_address",
    "for_seller",
    "not_for_seller",
    "offer_tiers",
    "tiers_of",
]

DEFAULT_TREASURERS = 3
DEFAULT_SELLER_DEVICES = 4
_NAME_RULE = f"use up to {MAX_NAME} characters of a-z, 0-9 and -, not starting with -"


@dataclass(frozen=True, slots=True)
class WalletOptions:
    """The options of `assent start` that describe the new wallet.

    An empty or zero field was not given. Its value then comes from an interrupted run, a default, or a prompt.
    """

    set_up: str = ""
    wallet: str = ""
    devices: int = 0
    threshold: int = 0
    treasurers: int = 0
    listen: str = ""
    bind: str = ""
    offline: tuple[str, ...] = ()
    rescue_to: str = ""
    small_up_to: str = ""
    offline_above: str = ""

    def check(self, network: str) -> None:
        """Raise UsageError or ConfigError if the network or an option is invalid."""
        check_network(network)
        if self.wallet and not NAME.fullmatch(self.wallet):
            raise UsageError(f"invalid --wallet name; {_NAME_RULE}", code="invalid-name")
        if not all(map(NAME.fullmatch, self.offline)):
            raise UsageError(f"invalid --offline name; {_NAME_RULE}", code="invalid-name")
        if self.rescue_to:
            parse_rescue(self.rescue_to, network)
        if self.listen:
            check_endpoint(f"tcp://{self.listen}")
        if self.bind:
            check_endpoint(self.bind, listen=True)
        if self.treasurers and self.set_up != COMPANY:
            raise UsageError(f"--treasurers requires --set-up {COMPANY}")
        if self.set_up == SELLER:
            self.check_seller()
        if self.set_up == TIERS:
            self.check_tiers()
        elif self.small_up_to or self.offline_above:
            raise UsageError(f"--small-up-to and --offline-above require --set-up {TIERS}")

    def check_seller(self) -> None:
        """Raise UsageError unless all devices can be members of a channel wallet."""
        if self.offline or (self.devices and self.devices not in SELLER_DEVICES):
            raise not_for_seller()
        if self.wallet == CHANNEL_WALLET:
            raise UsageError(
                f"{CHANNEL_WALLET} is the channel wallet's name; choose another --wallet", code="invalid-name"
            )

    def check_tiers(self) -> None:
        """Raise UsageError unless the options suit the three tiers."""
        if self.devices not in {0, DEVICES} or self.threshold not in {0, THRESHOLD} or len(self.offline) > 1:
            raise UsageError(
                f"the three tiers are a 2-of-3 with one air-gapped signer; for other numbers, use --set-up {ONE_OWNER}",
                code="conflicting-options",
            )
        for name in self.offline:
            check_signer(name)
        if self.offline_above:
            larger_sats = parse_larger(self.offline_above)
            if self.small_up_to:
                parse_small(self.small_up_to, larger_sats=larger_sats)
        elif self.small_up_to:
            parse_small(self.small_up_to)


def not_for_seller() -> UsageError:
    """Return the error for devices that cannot all be members of a channel wallet."""
    return UsageError(
        f"--set-up {SELLER} takes 3 to 7 computers that stay on, and no phone or air-gapped signer; for other devices, "
        "choose another set-up, and then run `assent channel setup`",
        code="conflicting-options",
    )


def choose_rescue_address(
    options: WalletOptions, coordinator: DataDir, owner: Owner, *, is_resumed: bool
) -> str:
    """Return the rescue address from the options, an interrupted run or a prompt. It is "" if there is none."""
    network = coordinator.network
    if options.rescue_to:
        return parse_rescue(options.rescue_to, network)
    if is_resumed:
        return load_rescue(coordinator)
    # A script that gives both numbers expects no question about the wallet. The plan's summary still warns.
    if options.devices and options.threshold and network != MAINNET:
        return ""
    return owner.rescue_address(lambda typed: parse_rescue(typed, network))


def tiers_of(
    options: WalletOptions, invited: Invited, me: str, earlier: Tiers | None, owner: Owner
) -> Tiers | None:
    """Return the tiers of a set-up that has them. Raise UsageError if the options contradict an approved plan."""
    tiers = None
    if invited.set_up == TIERS:
        if me in invited.offline:
            raise UsageError(
                f"this device and the air-gapped signer are both called {me}; name the signer with --offline",
                code="invalid-name",
            )
        tiers = choose_tiers(options.small_up_to, options.offline_above, invited.offline[0], earlier, owner)
    is_changed = (options.set_up == TIERS) if tiers is None else earlier not in {None, tiers}
    if invited.kept is not None and is_changed:
        raise UsageError(
            "this wallet is already approved with other tiers or none; finish it without --set-up and the amounts, "
            "or start again in a new --datadir",
            code="conflicting-options",
        )
    return tiers


def for_seller(options: WalletOptions, earlier: Invited | None, owner: Owner) -> WalletOptions:
    """Return the options with the number of a seller's devices. Raise UsageError if they do not suit a seller."""
    devices = options.devices or (earlier.nodes if earlier else 0)
    devices = devices or owner.count(
        Count.DEVICES, DEFAULT_SELLER_DEVICES, SELLER_DEVICES[0], SELLER_DEVICES[-1]
    )
    wallet = options.wallet or (earlier.wallet if earlier else "")
    options = dataclasses.replace(options, devices=devices, wallet=wallet)
    options.check_seller()
    return options


def offer_tiers(options: WalletOptions, name: str, owner: Owner) -> WalletOptions:
    """Offer the tiers as an answer to the question about the threshold, so that scripts meet no new question."""
    options = dataclasses.replace(
        options, devices=options.devices or owner.count(Count.DEVICES, 3, 2, MAX_DEVICES)
    )
    if options.threshold or options.devices != DEVICES or len(options.offline) > 1:
        return options
    threshold = owner.threshold_or_tiers()
    if threshold is None:
        raise TiersChosen(name)
    return dataclasses.replace(options, threshold=threshold)


def choose_counts(
    options: WalletOptions, earlier: Invited | None, owner: Owner, *, is_company: bool
) -> tuple[int, int, int]:
    """Return the number of nodes, the threshold and the number of treasurers."""
    nodes = options.devices or (earlier.nodes if earlier else 0)
    if not nodes and is_company:
        nodes = owner.count(Count.SIGNING_DEVICES, 5, 2, MAX_DEVICES - LEAST_TREASURERS)
    elif not nodes:
        nodes = owner.count(Count.DEVICES, 3, 2, MAX_DEVICES)
    threshold = options.threshold or (
        owner.count(Count.THRESHOLD, nodes // 2 + 1, LEAST_THRESHOLD, nodes)
        if earlier is None or earlier.threshold > nodes
        else earlier.threshold
    )
    treasurers, room = 0, MAX_DEVICES - nodes
    if is_company:
        treasurers = (
            options.treasurers
            or (earlier.people if earlier else 0)
            or owner.count(Count.TREASURERS, min(DEFAULT_TREASURERS, room), LEAST_TREASURERS, room)
        )
    if threshold > nodes:
        raise UsageError(f"--threshold {threshold} is more than the {nodes} signing devices")
    if nodes + treasurers > MAX_DEVICES:
        raise UsageError(
            f"{nodes} signing devices and {treasurers} treasurers exceed the limit of {MAX_DEVICES}"
        )
    return nodes, threshold, treasurers
