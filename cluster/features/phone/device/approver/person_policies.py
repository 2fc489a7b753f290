"""Lets an approver's phone read the nodes' policies, while its other acts go on."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator

from cluster.admin.policy.node_policies import ANSWER_S, NodePolicy, collect_policies
from cluster.devices.approver.person import Person
from cluster.devices.approver.policy_search import PolicySearch
from cluster.errors import PeerError
from cluster.features.phone.device.host import PhoneHost
from cluster.features.phone.device.policy_facts import Explanation, explain_policy, policy_facts
from cluster.features.phone.device.running import Running
from cluster.io.settings.files import parse_settings
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.tree import Mapping, Node, Scalar, Sequence
from policy.reading.cases import MAX_NODES

__all__ = ["PolicyReader"]

_PAUSE_MS = 100

MAX_TEXT_CHARS = 128 * 1024
MAX_VALUES = 4_000
MAX_DERIVATION_STEPS = 10_000
MAX_LIST_STEPS = 100_000
MAX_TEST_REPLIES = 20_000
MAX_PAYEE_CHARS = 1_000_000

_TOO_LARGE = Explanation(is_too_large=True)


class PolicyReader:
    """Asks the nodes anew at each call, and parses only the texts that differ from those of the last call."""

    def __init__(self, person: Callable[[], Person], running: Running, host: PhoneHost) -> None:
        """Use the approver that `person()` returns, which is a new one after each change of the roster."""
        self._person = person
        self._running = running
        self._host = host
        self._lock = asyncio.Lock()  # a `Person` runs one search at a time
        self._explanations: dict[tuple[str, str | None], Explanation] = {}

    async def read(self, wallet: Wallet) -> dict[str, object]:
        """Return the reply to the act `node-policies`. Raise PeerError if the coordinator reports on no node."""
        async with self._lock:
            shown = collect_policies(wallet, self._person().roster, await self._search(wallet))
            explanations = {}
            for policy, *_ in shown.groups():
                await self._host.pause(_PAUSE_MS)  # an approval or a freeze waits for one policy at most
                texts = (policy.text, policy.base)
                explanations[texts] = self._explanations.get(texts) or explain_within_limits(policy)
            self._explanations = explanations
            return policy_facts(shown, list(explanations.values()))

    async def _search(self, wallet: Wallet) -> PolicySearch:
        search = await self._running.answer(
            lambda now, entropy: self._person().look_at_policies(wallet, now, entropy)
        )
        person = self._person()
        try:
            # Pauses are counted, because no answer arrives during the time that a phone sleeps.
            for _ in range(int(ANSWER_S * 1_000) // _PAUSE_MS):
                if not search.awaited(person.coordinator):
                    break
                await self._host.pause(_PAUSE_MS)
        finally:
            person.policy_search = None
        if len(search.awaited(person.coordinator)) == len(search.nodes):
            raise PeerError(
                "no answer came through the first device; check that it is on, and that this phone is online",
                code="first-device-unreachable",
            )
        return search


# Limits the work that a node's policy can cause on a phone, whose only thread must also approve and freeze.
#
# A limit on the length is not enough: a short text can derive thousands of keys, or use a long list in many rules.


def explain_within_limits(policy: NodePolicy) -> Explanation:
    """Explain a policy, unless it exceeds a limit together with its base. Never raise."""
    try:
        if _is_costly(policy):
            return _TOO_LARGE
        explanation = explain_policy(policy)
    except Exception:  # any unexpected error would end the worker, and so lock the phone
        return Explanation()
    # The reply repeats a rule's description beside each of its payees.
    payee_chars = sum(len(text) for payee in explanation.payees for text in (payee.to, *payee.now_in))
    return _TOO_LARGE if payee_chars > MAX_PAYEE_CHARS else explanation


def _is_costly(policy: NodePolicy) -> bool:
    if len(policy.whole_text) > MAX_TEXT_CHARS:
        return True
    trees = [parse_settings(text, "policy") for text in (policy.text, policy.base) if text]
    values = [value for tree in trees for value in _walk(tree)]
    if len(values) > MAX_VALUES or _test_replies(trees) > MAX_TEST_REPLIES:
        return True
    ranges = list(_descriptor_ranges(values))
    if sum(count * _steps_per_address(descriptor) for descriptor, count in ranges) > MAX_DERIVATION_STEPS:
        return True
    longest_list = len(values) + sum(count for _, count in ranges)
    return longest_list * _list_uses(trees, values) > MAX_LIST_STEPS


def _walk(node: Node) -> Iterator[Node]:
    yield node
    for child in node.items if isinstance(node, Sequence) else _fields(node).values():
        yield from _walk(child)


def _fields(node: Node | None) -> dict[str, Node]:
    return {entry.key: entry.node for entry in node.entries} if isinstance(node, Mapping) else {}


def _descriptor_ranges(values: list[Node]) -> Iterator[tuple[str, int]]:
    """Yield each descriptor with the number of its addresses."""
    for fields in map(_fields, values):
        match fields.get("descriptor"), fields.get("first"), fields.get("last"):
            case Scalar(value=str(descriptor)), Scalar(value=int(first)), Scalar(value=int(last)):
                yield descriptor, max(0, last - first + 1)


def _steps_per_address(descriptor: str) -> int:
    chars_per_step = (
        4 if ":" in descriptor else 32
    )  # in Miniscript, one letter before a colon is an operation
    return descriptor.count("/") + len(descriptor) // chars_per_step


def _test_replies(trees: list[Node]) -> int:
    """Return an upper bound on the replies that the parser builds from counts in the policy's own tests."""
    sections = (fields["tests"] for fields in map(_fields, trees) if "tests" in fields)
    scalars = (node.value for section in sections for node in _walk(section) if isinstance(node, Scalar))
    return sum(min(abs(count), MAX_NODES) for count in scalars if isinstance(count, int))


def _list_uses(trees: list[Node], values: list[Node]) -> int:
    """Count the references to lists and payee files. Each can cost one step for every entry of a list."""
    names = {name for tree in trees for key in ("lists", "coins") for name in _fields(_fields(tree).get(key))}
    words = [str(value.value) for value in values if isinstance(value, Scalar)]
    words += [key for value in values for key in _fields(value)]  # a policy's tests name lists as keys
    return sum(word in names or word.startswith("file:") for word in words)
