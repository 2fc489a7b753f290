"""Parser from a settings tree to a typed profile. Anything unknown or ambiguous is an error that says how to fix it."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from itertools import count
from typing import TYPE_CHECKING

from policy.judging.registry import TAGS
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import SCHEMA, IntentRule, Profile, Written
from policy.profile.read_values import (
    FROZEN,
    MAX_DESCRIPTORS,
    NAME,
    RESERVED,
    Context,
    Readers,
    ScriptsOf,
    read_coins,
    read_destination,
    read_leaves,
    read_name,
    read_people,
    read_whos,
    union,
)
from policy.profile.tree import (
    Fields,
    Mapping,
    Node,
    ProfileError,
    Scalar,
    Sequence,
    check_unquoted,
    kind_of,
    need_flag,
    need_items,
    need_text,
)
from policy.profile.units import DURATION, NODES
from policy.profile.values import NOBODY, CoinSet, Destinations
from policy.profile.windows import Velocity, Zone, read_velocity
from policy.profile.wording import shown
from policy.reading.alarms import read_drills, read_freeze, read_rescue
from policy.reading.cases import read_cases
from policy.reading.growing_list import check_growing_list
from policy.reading.limits import UNLIMITED, read_settings
from policy.reading.rules import MAX_RULES, read_ask, read_denies, read_tiers
from policy.reading.swaps import read_swap_limits
from taproot import Network

if TYPE_CHECKING:
    from policy.profile.channels import ChannelRule
    from policy.profile.oracles import OracleRule

_CASE_TAGS = frozenset(
    {*(tag.name for tag in TAGS), "policy-channel", "policy-payment-fee", "policy-payment-expiry"}
)
"""The tags that a test case can expect. Those of payments through channels are not in the registry."""

_TOP = (
    "schema", "name", "network", "extends", "zone", "evil_nodes", "receive_only", "leaves", "lists", "coins",
    "baseline", "limits", "intents", "deny", "tiers", "rescue", "freeze", "drills", "change", "chain", "channels",
    "proofs", "tests",
)  # fmt: skip


def read_profile(tree: Node, readers: Readers, base: Profile | None = None) -> Profile:
    """Parse a profile, raising ProfileError at the first invalid entry.

    `base` is the profile named by `extends:`. An extending file may omit anything that its base sets.
    """
    top = Fields(tree, _TOP)
    # Decode an address only once, even if many rules use it.
    readers = replace(
        readers, address=cache(readers.address), descriptor=_limit_descriptors(readers.descriptor)
    )
    _schema(top)
    name = read_name(top.need("name", "name the profile, such as `name: home`"))
    network_node = top.need("network", "write mainnet, testnet4, signet or regtest")
    network = _network(network_node)
    _base(top, network, base)
    change = _change(top.get("change"))
    context = _context(top, network, readers, base, change.payees)
    evil, receive_only, tiers = top.get("evil_nodes"), top.get("receive_only"), top.get("tiers")
    leaves, proofs = top.get("leaves"), top.get("proofs")
    limits = _limits(top, base)
    written_lists, written_coins = _keys(top.get("lists")), _keys(top.get("coins"))
    profile = Profile(
        name=name,
        network=network,
        evil_nodes=_evil_nodes(evil, base),
        written=read_settings(top, limits, required=base is None),
        velocity=_velocity(limits, context, required=base is None),
        deny=read_denies(top.get("deny"), context),
        tiers=read_tiers(tiers, context),
        network_line=network_node.line,
        tiers_line=top.node.line if tiers is None else tiers.line,
        zone=context.zone,
        receive_only=Written(False)
        if receive_only is None
        else Written(need_flag(receive_only), receive_only.line),
        leaves=Written(None) if leaves is None else Written(read_leaves(leaves).words, leaves.line),
        coins={name: coins for name, coins in context.coins.items() if name in written_coins},
        intents=_intents(top.get("intents")),
        change=change,
        rescue=read_rescue(top.get("rescue"), context, base),
        freeze_ms=read_freeze(top.get("freeze")),
        drills=read_drills(top.get("drills")),
        lists={name: places for name, places in context.lists.items() if name in written_lists},
        base=base,
        swaps=read_swap_limits(limits.get("swaps")),
        chain=_oracles(top.get("chain"), base),
        channels=_channels(top.get("channels"), base),
        proofs=Written(None) if proofs is None else Written(read_ask(proofs), proofs.line),
        tests=read_cases(top.get("tests"), context, _CASE_TAGS),
    )
    check_growing_list(profile)
    return profile


# The file's header.


def _schema(top: Fields) -> None:
    node = top.need("schema", f"begin the file with `schema: {SCHEMA}`")
    if not isinstance(node, Scalar) or isinstance(node.value, bool) or node.value != SCHEMA:
        check_unquoted(node)
        actual = shown(str(node.value), 20) if isinstance(node, Scalar) else kind_of(node)
        raise ProfileError(node.line, node.path, f"is {actual}; this program reads schema {SCHEMA}")


def _network(node: Node) -> Network:
    names = [network.value for network in Network]
    name = need_text(node, f"write one of {', '.join(names)}").lower()
    if name not in names:
        raise ProfileError(
            node.line, node.path, f"`{shown(name, 40)}` is not a network; write one of {', '.join(names)}"
        )
    return Network(name)


def _base(top: Fields, network: Network, base: Profile | None) -> None:
    node = top.get("extends")
    if node is None:
        if base is not None:
            raise ProfileError(top.node.line, "extends", f"is missing; this file must extend {base.name}")
        return
    name = read_name(node)
    if base is None:
        raise ProfileError(node.line, node.path, f"extends `{name}`, but that profile was not supplied")
    if name != base.name:
        raise ProfileError(
            node.line, node.path, f"is `{name}`, but the supplied base profile is `{base.name}`"
        )
    if network is not base.network:
        raise ProfileError(
            node.line,
            node.path,
            f"`{name}` is for {base.network.value}; both profiles must use the same network",
        )


def extends(tree: Node) -> str | None:
    """Return the name of the profile that a file extends, or None if it extends none."""
    if not isinstance(tree, Mapping):
        return None
    node = next((entry.node for entry in tree.entries if entry.key == "extends"), None)
    return None if node is None else read_name(node)


def _evil_nodes(node: Node | None, base: Profile | None) -> int | None:
    if node is None:
        return None if base is None else base.evil_nodes
    return NODES.read(node)


def _limit_descriptors(read: ScriptsOf) -> ScriptsOf:
    """Wrap a descriptor reader so that it raises ValueError after MAX_DESCRIPTORS calls."""
    numbers = count(1)

    def few(text: str, first: int, last: int, network: Network) -> tuple[bytes, ...]:
        if next(numbers) > MAX_DESCRIPTORS:
            raise ValueError(f"a profile may contain at most {MAX_DESCRIPTORS} descriptors")
        return read(text, first, last, network)

    return few


def _context(top: Fields, network: Network, readers: Readers, base: Profile | None, growing: str) -> Context:
    """Collect what a policy's rules can refer to: the time zone, payee lists and coin lists, inherited ones too."""
    zone, lists, coins = _zone(top.get("zone"), readers, base), *_inherited(base)
    lists = _lists(top.get("lists"), Context(network, readers, lists, zone=zone), growing)
    return Context(
        network, readers, lists, _coins(top.get("coins"), Context(network, readers, coins=coins)), zone
    )


def _inherited(base: Profile | None) -> tuple[dict[str, Destinations], dict[str, CoinSet]]:
    if base is None:
        return {}, {}
    lists, coins = _inherited(base.base)
    # `frozen` is not inherited: in each file the name refers to that file's own list.
    named = {name: some for name, some in base.coins.items() if name != FROZEN}
    return {**lists, **base.lists}, {**coins, **named}


def _keys(node: Node | None) -> frozenset[str]:
    return frozenset(entry.key for entry in node.entries) if isinstance(node, Mapping) else frozenset()


def _zone(node: Node | None, readers: Readers, base: Profile | None) -> Zone | None:
    if node is None:
        return None if base is None else base.zone
    name = need_text(node, "write a time zone such as Europe/Berlin or UTC")
    try:
        return readers.zone(name)
    except ValueError as error:
        raise ProfileError(node.line, node.path, shown(str(error), 200)) from None


def _oracles(node: Node | None, base: Profile | None) -> OracleRule | None:
    if node is None:
        return None
    from policy.reading.oracles import read_oracles  # imported late: most profiles name no oracles

    return read_oracles(node, base)


def _channels(node: Node | None, base: Profile | None) -> ChannelRule | None:
    if node is None:
        return None
    from policy.reading.channels import read_channels  # imported late: most profiles allow no channels

    return read_channels(node, base)


# Lists.


def _lists(node: Node | None, context: Context, growing: str) -> dict[str, Destinations]:
    lists = dict(context.lists)
    for name, listed in _named(node, "`NAME: [ADDRESS, ...]`", frozenset(lists)):
        # A list is empty once its last payee is removed.
        items = (
            listed.items if isinstance(listed, Sequence) else need_items(listed, "write a list of addresses")
        )
        so_far = Context(context.network, context.readers, lists)
        destinations = union(read_destination(item, so_far) for item in items)
        lists[name] = replace(destinations, words=(name,), grows=destinations.grows or name == growing)
    return lists


def _coins(node: Node | None, context: Context) -> dict[str, CoinSet]:
    coins, known = dict(context.coins), frozenset(context.coins)
    for name, listed in _named(node, "`NAME: [TXID:INDEX, ...]`", known, reserved=False):
        items = need_items(listed, "write at least one coin")
        so_far = Context(context.network, context.readers, coins=coins)
        coin_sets = [read_coins(item, so_far) for item in items]
        coins[name] = CoinSet(
            frozenset().union(*(coin_set.outpoints for coin_set in coin_sets)),
            frozenset().union(*(coin_set.paths for coin_set in coin_sets)),
            (name,),
        )
    return coins


def _named(
    node: Node | None, form: str, inherited: frozenset[str], *, reserved: bool = True
) -> list[tuple[str, Node]]:
    """Parse the `lists:` or `coins:` section into (name, items) pairs. Reject invalid or already inherited names."""
    if node is None:
        return []
    if not isinstance(node, Mapping):
        raise ProfileError(node.line, node.path, f"is {kind_of(node)}; write {form} lines")
    for entry in node.entries:
        if not NAME.fullmatch(entry.key) or (reserved and entry.key in RESERVED):
            raise ProfileError(
                entry.line,
                f"{node.path}.{shown(entry.key, 40)}",
                "is not a valid list name; use lower-case letters, digits, - and _ "
                f"(not {', '.join(sorted(RESERVED))})",
            )
        if entry.key in inherited:
            raise ProfileError(
                entry.line,
                f"{node.path}.{entry.key}",
                "is already a list in the base profile; choose another name",
            )
    return [(entry.key, entry.node) for entry in node.entries]


# Limits.


def _limits(top: Fields, base: Profile | None) -> Fields:
    hint = "write limits for `amount` and `velocity`, or `unlimited` for each"
    node = top.get("limits") if base is not None else top.need("limits", hint)
    known = ("amount", "fee", "velocity", "pace", "swaps")
    return Fields(Mapping(top.node.line, "limits", ()) if node is None else node, known)


def _velocity(limits: Fields, context: Context, *, required: bool) -> tuple[Velocity, ...] | None:
    hint = f"write a list of windows such as `- {{window: 24h, sum: 0.1btc}}`, or `{UNLIMITED}`"
    node = limits.need("velocity", hint) if required else limits.get("velocity")
    if node is None or (isinstance(node, Scalar) and node.value == UNLIMITED):
        return None
    items = need_items(node, hint)
    if len(items) > MAX_RULES:
        raise ProfileError(node.line, node.path, f"{len(items)} windows; the maximum is {MAX_RULES}")
    return tuple(read_velocity(item, context.readers.zone, context.zone) for item in items)


# Intents and policy changes.


def _intents(node: Node | None) -> IntentRule | None:
    """Parse `intents: {from: [phone-app]}` or `intents: required`."""
    if node is None:
        return None
    if isinstance(node, Scalar) and node.value == "required":
        return IntentRule(frozenset(), node.line)
    fields = Fields(node, ("from",))
    return IntentRule(
        read_whos(fields.need("from", "name the devices, or write `intents: required`")).words, node.line
    )


def _change(node: Node | None) -> ChangeRule:
    if node is None:
        return ChangeRule()
    fields = Fields(node, ("nodes", "people", "cooldown", "cancel", "or_after", "payees", "amounts"))
    payees = fields.get("payees")
    amounts = fields.get("amounts")
    nodes, people, cancel = fields.get("nodes"), fields.get("people"), fields.get("cancel")
    cooldown = fields.need(
        "cooldown", "write the delay before a looser policy applies, such as `cooldown: 48h`"
    )
    return ChangeRule(
        () if nodes is None else tuple(sorted(read_whos(nodes).words)),
        NOBODY if people is None else read_people(people),
        DURATION.read(cooldown),
        () if cancel is None else tuple(sorted(read_whos(cancel).words)),
        node.line,
        _or_after(fields.get("or_after"), DURATION.read(cooldown)),
        ""
        if payees is None
        else need_text(payees, "write the name of one list, such as `payees: suppliers`"),
        amounts is not None and need_flag(amounts),
    )


def _or_after(node: Node | None, cooldown_ms: int) -> int | None:
    if node is None:
        return None
    delay_ms = DURATION.read(node)
    if delay_ms < cooldown_ms:
        raise ProfileError(
            node.line, node.path, f"is shorter than the cooldown; write at least {DURATION.show(cooldown_ms)}"
        )
    return delay_ms
