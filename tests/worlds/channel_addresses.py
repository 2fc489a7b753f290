"""A cluster in memory whose members reach each other only at the addresses that they have learned."""

from __future__ import annotations

from functools import partial

from worlds.channels import Cluster

from cluster.features.channels.signer.addresses import LinkState, Listening
from cluster.features.channels.signer.part import channels_of


class Addressed(Cluster):
    """It does what each node's process does with its sockets, from the first call of `configure` on."""

    def __init__(self, *args, **options):
        self.settings, self._told = {}, {}
        super().__init__(*args, **options)

    def configure(self, *listeners, **settings):
        """Have `listeners` listen, and give others the `Listening` in `settings`. The rest only connect."""
        self.settings = {
            name: Listening(f"tcp://{name}.example:7715" if name in listeners else "", True)
            for name in self.node_names
        } | settings
        return self

    def addresses(self, name):
        return channels_of(self.node(name)).addresses

    def standing(self, name):
        return self.addresses(name).standing(self.wallet.wallet_id)

    def key(self, name):
        return self.seats[name].identity.public

    def reaches(self, name, other):
        """Return True if `name` has a connection to the port of `other`."""
        if not {name, other} <= set(self._running_nodes()) - self.cut_off or not self.settings:
            return False
        own = self.settings[other]
        return (
            own.endpoint
            and not own.trouble
            and self.addresses(name).endpoints().get(self.key(other)) == own.endpoint
        )

    def _is_carried(self, envelope):
        ends = envelope.sender, envelope.addressee
        if set(ends) <= set(self.node_names):
            return self.reaches(*ends) or self.reaches(*reversed(ends))
        return super()._is_carried(envelope)

    def step(self):
        for name in self._running_nodes() if self.settings else ():
            addresses, others = self.addresses(name), [other for other in self.node_names if other != name]
            if addresses.own != self.settings[name]:
                self._visit(name, partial(addresses.listen, self.settings[name]))
            reached = {self.key(o): self.settings[o].endpoint for o in others if self.reaches(name, o)}
            linked = [*reached, *(self.key(other) for other in others if self.reaches(other, name))]
            if self._told.get(name) != (addresses, reached, linked):
                self._told[name] = addresses, reached, linked
                addresses.see_links(dict.fromkeys(linked, LinkState.CONNECTED), reached, reached)
                self._visit(name, lambda turn: None)
        super().step()

    def _visit(self, name, act):
        self.perform(name, self.node(name).visited(act, self.now, self.entropy()))
