"""A worker for the page that runs the phone's real Python in a simulated world."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from queue import SimpleQueue

from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer

CLOCK = "((now, shift) => { Date.now = () => now() + shift; })(Date.now, %d - Date.now())"


class RealWorker:
    """Passes the page's acts to a `PhoneApp`. One thread does all its work, since it holds databases."""

    def __init__(self, stack, make):
        self.events, self.passkey = SimpleQueue(), []
        self._thread = stack.enter_context(ThreadPoolExecutor(1))
        self.app, inside = self.does(make), ExitStack()
        stack.callback(self.does, inside.close)
        self.does(lambda: inside.enter_context(self.app.pocket.serving()))

    def does(self, work):
        result = self._thread.submit(work).result()
        self.events.put({"event": "step"})
        return result

    def answer(self, said):
        act, proven = said.pop("act"), bool(said.pop("secret", 0))
        if act == "subscribe":
            return {"reply": {}}
        reply = self._thread.submit(self.app.act, act, proven=proven, **said).result()
        if act == "state":
            reply |= {"passkey": self.passkey, "release": "0" * 64}
        return reply if "error" in reply else {"reply": reply}

    def others_approve(self, *names, with_number=False):
        """Let time pass, in which the owners of these nodes approve every request."""

        def approve():
            self.app.serve(7)
            for name in names:
                for ticket in self.app.world.node(name).signing.tickets.live():
                    number = request_number(ticket.request_id) if with_number else ""
                    self.app.world.answer(name, Answer(ticket.request_id, True, number))
            self.app.serve(20)

        self.does(approve)
