"""The page's calls in Chromium, to a real gateway that takes only a few at once."""

from contextlib import closing

import pytest
from handset.standin import PAGE

from cluster.features.phone.gateway.calls import AT_ONCE, CallEndpoint
from cluster.features.phone.gateway.server import Answer, GatewayServer

CALLS = """import("./runtime/line.mjs").then(({ call }) => Promise.all([...Array(%d).keys()].map((number) =>
  call(location.host, "/wallet", Uint8Array.of(number)).then((reply) => reply.at(-1), () => "failed"))))"""

FAULTS = """import("./chores.mjs").then(({ Chores }) => new Promise((done) => {
  const fault = () => chores.every(60_000, "balance", () => new Promise(() => {}));
  const chores = new Chores(() => { const before = fault(); chores.reconnected(); done([before, fault()]); });
  chores.every(60_000, "balance", () => Promise.reject(new Error("unreachable")));
}))"""

# Lists the hosts that were sent a message, with a socket that opens at once and answers everything.
SENT = """import("./runtime/line.mjs").then(async ({ Line, Table }) => {
  const sent = [], settled = () => new Promise((later) => setTimeout(later, 50));
  window.WebSocket = class {
    static OPEN = 1; static CLOSING = 2;
    readyState = 1;
    constructor(url) { this.url = url; setTimeout(() => (this.onopen ?? this.onmessage)({ data: [] })); }
    send(message) {
      if (!message) return;
      sent.push(new URL(this.url).hostname);
      setTimeout(() => this.onmessage({ data: [] }));
    }
    close() { this.readyState = 3; }
  };
  const table = new Table(), line = new Line({ greet: () => "", up() {}, message() {} });
  for (const where of ["first.test:1", "second.test:1"]) { %s; await settled(); }
  return sent;
})"""


def run_beside(browser, endpoint, script):
    """Run a script in an empty page that a gateway serves, together with the app's modules."""

    def get(path, headers):
        if path.endswith(".mjs"):
            return Answer((PAGE / path[1:]).read_bytes(), {"Content-Type": "text/javascript"})
        return Answer(b"<!doctype html>", {"Content-Type": "text/html"})

    with (
        GatewayServer("127.0.0.1", 0, handlers={"/wallet": endpoint}, get=get) as gateway,
        closing(browser.phone(f"http://localhost:{gateway.port}/")) as phone,
    ):
        return phone.run(script)


def test_calls_that_a_busy_gateway_puts_off_are_each_carried_out_once(browser, monkeypatch):
    monkeypatch.setattr("cluster.features.phone.gateway.calls.PAUSE_S", 1.0)
    handled, numbers = [], list(range(3 * AT_ONCE))
    endpoint = CallEndpoint(None, lambda _, request: handled.append(request[0]) or request)
    assert run_beside(browser, endpoint, CALLS % len(numbers)) == numbers
    assert sorted(handled) == numbers


def test_a_call_that_may_have_been_carried_out_is_not_sent_again(browser):
    received = []

    async def loses_the_reply(connection):
        received.append(await connection.receive(None))
        connection.cut()

    assert run_beside(browser, loses_the_reply, CALLS % 1) == ["failed"]
    assert len(received) == 1


@pytest.mark.parametrize(
    "sending", ["await table.ask(where, 'a')", "line.connect(where); line.send('a')"], ids=["table", "line"]
)
def test_a_message_for_a_second_address_does_not_go_to_the_first(browser, sending):
    assert run_beside(browser, None, SENT % sending) == ["first.test", "second.test"]


def test_an_error_from_before_a_reconnection_is_not_shown_after_it(browser):
    assert run_beside(browser, None, FAULTS) == ["unreachable", ""]
