"""Stands in for an approver's `PersonConnection` in a simulated world."""


class Connection:
    def __init__(self, world, who):
        self.world, self.who, self.person = world, who, world.person(who)

    def send(self, step):
        self.world.perform(self.who, step)

    def wait(self, until, timeout_s):
        return self.world.run(until, ms=int(timeout_s * 1000))

    def rounds(self, until):
        yield
        for name in self.world.coordinator_names[1:]:
            self.send(self.person.use_coordinator(self.world.key(name), self.world.now, self.world.entropy()))
            yield
