"""A node's own checks of a proposed channel wallet, and the policy with which it starts one."""

from __future__ import annotations

from cluster.errors import Refused
from cluster.features.channels.protocol.savings import savings_among
from cluster.features.channels.signer.setup.policy import channel_policy_lines, first_channel_policy
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, stored_message
from cluster.protocol.oracles.independence import blinding_fault
from cluster.protocol.payees.known_wallets import KnownWallets
from cluster.protocol.payees.our_wallets import our_wallets
from cluster.protocol.records.journal import ChannelTerms
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_shape import AIR_GAPPED_ROLE, check_acknowledged, check_channel_shape
from cluster.protocol.wallets.channel_wallet import ChannelSpec, Fitness, channel_quorum, channel_spec
from cluster.protocol.wallets.charter import Charter
from cluster.signer.judge.profiles import Profiles
from cluster.signer.node.wallets.wallet_proposals import WalletProposal
from policy.profile.named_wallets import NamedWallet
from policy.profile.oracles import OracleRule


def check_proposal(charter: Charter, spec: ChannelSpec, roster: Roster, fitness: Fitness) -> None:
    """Raise BadMessage unless the wallet's shape is allowed, and this node can do a member's work."""
    try:
        check_channel_shape(charter, spec, roster)
    except ValueError as error:
        raise BadMessage("channel-shape", str(error)) from None
    if not fitness.stays_on:
        raise BadMessage(
            "channel-device", "a phone or an air-gapped signer cannot be a member of a channel wallet"
        )
    if not fitness.has_anchor:
        raise BadMessage(
            "channel-no-anchor", "a member of a channel wallet needs an anchor; see `assent doctor`"
        )


def check_policy(
    charter: Charter, roster: Roster, me: bytes, profiles: Profiles, terms: ChannelTerms | None
) -> None:
    """Raise BadMessage unless this node can make the wallet's policy, and nobody could deceive it by its oracles."""
    dealers, savings = (roster.name_of(me),), NamedWallet(bytes(32), "savings")
    try:
        first_channel_policy(profiles, charter.network, dealers, charter.wallet_id, 0, terms, savings)
    except ValueError:  # with the copied rules, it can exceed the size of a policy file
        raise BadMessage(
            "channel-shape", "this node's rules cannot be copied; give its own policy a `channels` section"
        ) from None
    rule = _oracles(profiles)
    if rule is not None and (fault := blinding_fault(rule, roster, charter, me, {})):
        raise BadMessage("channel-oracles", str(fault))


def check_approval(charter: Charter, fitness: Fitness, profiles: Profiles, *, is_accepted: bool) -> None:
    """Raise Refused unless the owner has acknowledged any risk, and this node can watch channels by now."""
    check_acknowledged(charter, is_accepted=is_accepted)
    spec = channel_spec(charter)
    assert spec is not None  # the caller has checked
    if fitness.has_backend:
        return
    if _oracles(profiles) is None:
        raise Refused(
            "a member of a channel wallet needs a chain backend, or oracles with `use: filters` in its policy; "
            "approve it with `assent approve ID --chain URL`",
            code="channel-no-backend",
        )
    if (count := sum(member.identity in fitness.others_with_backend for member in charter.members)) <= spec.f:
        raise Refused(
            f"{spec.f + 1} members need a chain backend to broadcast for this one, and {count} show one; approve on "
            "those first and here a minute later, or give this node one with --chain URL",
            code="channel-few-backends",
        )


def _oracles(profiles: Profiles) -> OracleRule | None:
    own = profiles.profile_for(NO_WALLET)
    return own.oracles if own is not None and own.oracles and own.oracles.by_filters else None


def policy_lines(plan: WalletProposal, roster: Roster, profiles: Profiles) -> tuple[str, ...]:
    """Tell the owner which policy this node will apply to a proposed channel wallet."""
    charter, dealers = plan.charter, _dealers(plan, roster)
    savings, w = _savings(plan, roster, profiles.wallets), channel_quorum(charter)
    return channel_policy_lines(profiles, charter.network, dealers, w=w, n=charter.n, savings=savings)


def store_first_policy(plan: WalletProposal, roster: Roster, profiles: Profiles, turn: Turn) -> None:
    """Store the policy of a channel wallet whose key has just been made."""
    charter = plan.charter
    dealers, savings = _dealers(plan, roster), _savings(plan, roster, profiles.wallets)
    record = first_channel_policy(
        profiles, charter.network, dealers, charter.wallet_id, turn.now.wall_ms, plan.terms, savings
    )
    if record is not None:
        turn.store(record, charter.wallet_id)


def _savings(plan: WalletProposal, roster: Roster, known: KnownWallets) -> NamedWallet | None:
    """Return the wallet that may be paid unasked. Its id is written into the policy, so a later namesake gains nothing.

    A set-up makes the savings just before, so they may still lack their backups. They are not paid until then.
    """
    in_use = [wallet for wallet in plan.earlier if not known.is_moved(known.wallets[wallet.wallet_id])]
    finished = [wallet for wallet in in_use if wallet.may_receive] or in_use
    current = (known.wallets[wallet.wallet_id].with_acks() for wallet in finished)
    savings = savings_among(our_wallets(current, roster, known.suspended))
    # One stolen device must not be able to move the earnings to a wallet that it can spend alone.
    if savings is None or savings.charter.t < 2:
        return None
    return NamedWallet(savings.wallet_id, savings.charter.name)


def _dealers(plan: WalletProposal, roster: Roster) -> tuple[str, ...]:
    proposers = (stored_message(request).header.sender for request in plan.request)
    # From the first roster, so that no later change adds a dealer whom the owner's prompt did not name.
    signers = (node.identity for node in roster.first.nodes if node.role == AIR_GAPPED_ROLE)
    outside = (key for key in roster.acting(signers) if plan.charter.participant(key) is None)
    return tuple(map(roster.name_of, (*proposers, *outside)))
