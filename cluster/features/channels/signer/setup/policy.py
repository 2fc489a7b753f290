"""The policy with which a node starts a new channel wallet. Its owner agrees to it by approving that wallet.

It applies at once, since the wallet has no address yet. Every later change takes the usual approvals and delay.
"""

from __future__ import annotations

from cluster.features.channels.signer.setup.carried_rules import with_own_rules
from cluster.protocol.records.journal import ChannelTerms, PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.signer.judge.profiles import Profiles, Texts, texts_of
from policy.profile.change_rule import ChangeRule
from policy.profile.channels import COMMITMENT_RATE, MAINNET_COMMITMENT_RATE
from policy.profile.named_wallets import NamedWallet
from policy.profile.oracles import MAX_AGE_MS, OracleRule
from policy.profile.wording import duration, rate, sats

_BUILT_IN = """\
schema: 1
name: channels
network: {network}
receive_only: {receive_only}

channels:
  dealers: {{{dealers}}}
  max: 0.16btc
  funding: {{window: 7d, sum: 0.5btc}}
{terms}  peer_delay: 1008
  our_delay: 2016
  reserve: 200_000sat
  commitment_rate: {commitment_rate}
  exit_rate: 25sat/vB
  close_fee: 20_000sat

limits:
  amount: {{sent: unlimited}}
  fee: {{max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}}
  velocity: unlimited

tiers:
  - name: channel
    when:
      funds_channel: true
      sent_up_to: 0.02btc
      velocity: {{window: 7d, sum: 0.2btc, fees: 400_000sat}}
      fee_up_to: 50_000sat
    then: approve
  - name: small-invoice
    when:
      by_channel: true
      pays_only: anyone
      sent_up_to: 50_000sat
      velocity: {{window: 24h, sum: 200_000sat, per: kind}}
    then: approve
{savings}  - name: everything
    when: {{pays_only: anyone}}
    then: ask

change:
{change}
"""
"""The rules of `configs/channels.yaml`. A node reads no file, so a test keeps the two equal on test networks."""

_SAVINGS = """\
  - name: savings
    when:
      pays_only: {wallet}
      by_channel: false
      outputs_up_to: 2
      fee_share_up_to: 2%
      velocity: {{window: 7d, fees: 40_000sat, count: 40, per: kind}}
    then: approve
"""

_DEALER_CAP = '"{}": 0.5btc'

_NEEDS_CAP = (
    "on mainnet this node approves no channel until you have set a cap, `channels.total` in that policy"
)

_ORACLES = (
    "without a chain backend this node watches channels by the oracles of its policy; it cannot check who holds their "
    "keys, so make sure that the host's device and the members that may be hostile together hold fewer than `need`"
)


def first_channel_texts(
    profiles: Profiles,
    network: str,
    dealers: tuple[str, ...],
    terms: ChannelTerms | None = None,
    savings: NamedWallet | None = None,
) -> Texts | None:
    """Return the built-in policy with these dealers, or None if the node's own policy already has `channels:`.

    It is as hard to change as the node's own policy, and stays receive-only if that is. It keeps that policy's rescue,
    deny rules and approvers, and its oracles if they attest blocks.
    """
    own = profiles.profile_for(NO_WALLET)
    if own is not None and own.channel_rules:
        return None
    is_receive_only, layer = False, own
    while layer is not None:
        is_receive_only, layer = is_receive_only or layer.receive_only.value, layer.base
    cap_sats, dealer, peers = terms or (0, "", None)
    text = _BUILT_IN.format(
        terms=_terms_text(cap_sats, peers),
        savings=_SAVINGS.format(wallet=savings) if savings else "",
        network=network,
        commitment_rate=rate(MAINNET_COMMITMENT_RATE if network == "mainnet" else COMMITMENT_RATE),
        receive_only=str(is_receive_only).lower(),
        dealers=", ".join(map(_DEALER_CAP.format, [dealer] if dealer else dict.fromkeys(dealers))),
        change=_change_text(ChangeRule() if own is None else rule_of(own)),
    )
    if own is None:
        return Texts(text)
    return with_own_rules(text + _chain_text(own.oracles), own, texts_of(profiles.kept[NO_WALLET]))


def first_channel_policy(
    profiles: Profiles,
    network: str,
    dealers: tuple[str, ...],
    wallet_id: bytes,
    wall_ms: int,
    terms: ChannelTerms | None = None,
    savings: NamedWallet | None = None,
) -> PolicyRecord | None:
    """Return the record to store together with a new channel wallet, or None if the node's own policy applies."""
    texts = first_channel_texts(profiles, network, dealers, terms, savings)
    if texts is None or wallet_id in profiles.kept:
        return None
    return profiles.entry_of(texts, wallet_id, at_ms=wall_ms, policy_ms=wall_ms)


def channel_policy_lines(
    profiles: Profiles,
    network: str,
    dealers: tuple[str, ...],
    *,
    w: int,
    n: int,
    savings: NamedWallet | None = None,
) -> tuple[str, ...]:
    """Tell an owner who is asked to approve a channel wallet which policy this node will apply to it."""
    own = profiles.profile_for(NO_WALLET)
    oracles = (_ORACLES,) if own is not None and own.oracles and own.oracles.by_filters else ()
    cap = (_NEEDS_CAP,) if network == "mainnet" else ()
    if first_channel_texts(profiles, network, dealers) is None:
        return ("this node's own policy applies to it, with its `channels` section", *cap, *oracles)
    return (*built_in_lines(dealers, savings, w=w, n=n), *cap, *oracles)


def built_in_lines(
    dealers: tuple[str, ...], savings: NamedWallet | None, *, w: int, n: int
) -> tuple[str, ...]:
    """Describe the built-in policy of a channel wallet."""
    f = min(1, n - 1)
    daily_sats = 200_000 * (w - f) // (n - f)  # `payments_part` of the built-in budget
    return (
        "this node applies the built-in policy `channels` to it, instead of its own: it funds channels of up to "
        "0.02btc without asking you, accepts channels from any peer, pays invoices of up to 50_000sat through them "
        f"until {sats(daily_sats)} in 24 hours, counting fees and invoices that you approved, and asks you about "
        "every other payment, or the approvers of your own policy; your rescue address and deny rules are copied",
        *(_savings_lines(savings)),
        f"it trusts {' and '.join(dict.fromkeys(dealers))} to deal the secrets of channels that hold up to 0.5btc; "
        "a dealer that is hostile while it deals can take them",
    )


def _savings_lines(savings: NamedWallet | None) -> tuple[str, ...]:
    if savings is None:
        return ()
    return (
        f"it also moves any amount to your wallet {savings.name} without asking, for fees of up to 2% and 40_000sat "
        "in 7 days",
    )


def _terms_text(cap_sats: int, peers: tuple[bytes, ...] | None) -> str:
    who = "anyone" if peers is None else _quoted(tuple(f"node:{peer.hex()}" for peer in peers))
    accept = "" if peers == () else f"  accept: {{from: {who}, min: 100_000sat, count: 9, window: 7d}}\n"
    return accept + (f"  total: {cap_sats:_}sat\n" if cap_sats else "")


def _change_text(rule: ChangeRule) -> str:
    values = {
        "cooldown": duration(rule.cooldown_ms),
        "nodes": rule.nodes and _quoted(rule.nodes),
        "people": rule.people.groups
        and "{" + ", ".join(f'"{role}": {count}' for role, count in rule.people.groups) + "}",
        "cancel": rule.cancel and _quoted(rule.cancel),
        "or_after": rule.or_after_ms and duration(rule.contested_delay_ms),
    }
    return "\n".join(f"  {key}: {value}" for key, value in values.items() if value)


def _chain_text(rule: OracleRule | None) -> str:
    if rule is None or not rule.by_filters:
        return ""
    is_named = any(oracle.name != oracle.key.hex()[:8] for oracle in rule.oracles)
    lines = ["", "chain:", "  use: filters", f"  need: {rule.need}", "  oracles:"]
    for oracle in rule.oracles:
        signs = "" if oracle.max_age_ms == MAX_AGE_MS else ", signs: each-block"
        name = f'"{oracle.name}":' if is_named else "-"
        lines.append(f'    {name} {{key: "{oracle.key.hex()}"{signs}}}')
    return "\n".join(lines) + "\n"


def _quoted(names: tuple[str, ...]) -> str:
    return "[" + ", ".join(f'"{name}"' for name in names) + "]"
