"""Lets an approver's phone read the nodes' policies, while its other acts go on."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from cluster.admin.node_policies import ANSWER_S, collect_policies
from cluster.devices.person import Person
from cluster.devices.policy_search import PolicySearch
from cluster.errors import PeerError
from cluster.features.phone.device.host import PhoneHost
from cluster.features.phone.device.policy_cost import explain_within_limits
from cluster.features.phone.device.policy_facts import Explanation, policy_facts
from cluster.features.phone.device.running import Running
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["PolicyReader"]

_PAUSE_MS = 100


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
