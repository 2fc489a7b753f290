# An example service.yaml: the settings of the wallet service. The file is optional, belongs beside the client's
# config.yaml, and must have mode 600. `assent service configure` checks it and prints its path.
# The service reads it at start.

# The HTTP API. It is off without this section. `http: true` or `http: 8733` is enough for loopback.
http:
  listen: 127.0.0.1:8733        # any address other than loopback needs `certificate` and `key`
  requests_per_second: 500
  # certificate: /etc/assent/api.pem
  # key: /etc/assent/api.key

# A paywall, Lightning addresses and apps, behind a reverse proxy (docs/guides/sell-a-page.md).
# public:
#   url: https://news.example
#   paywall: [{path: /paid, price: 500sat, pass: 24h}]
#   addresses: [{name: tips}]

# Loop out of full channels (docs/guides/get-inbound-liquidity.md). With `provider` alone, only tokens start that.
# loop_out: {provider: "https://swaps.example", when_below: 200_000sat, amount: 500_000sat, max_cost: 5_000sat}

# Payments with `batch: true` share a transaction.
batch_every: 60s                # how long they are collected, from 1s to 12h
batch_size: 100                 # the most outputs in one, up to 2000; keep it below `max_outputs` of the policies

# Endpoints that receive signed events (docs/guides/pay-from-a-script.md).
# Each needs a secret of its own: `assent service configure --webhook URL` adds an entry with a new one.
# To change a secret, let the receiver accept both until the service has restarted.
# A standby that takes over uses these entries too, and a loopback URL then means the standby itself.
webhooks:
  - url: https://shop.example/hooks
    secret: whsec_REPLACE_ME
  - url: http://books.example:8080/deposits
    secret: whsec_REPLACE_ME
    allow_plain_http: true      # http:// needs this, except to loopback or an onion service
    events: [deposit.*]         # default: every type
    wallets: [main]             # default: every wallet

# Who is told when a payment needs a person's reply.
notify:
  - ntfy: https://ntfy.example/our-approvals
    token: tk_example           # for a protected topic
  - command: [/usr/local/bin/page, treasury]    # runs without a shell, and gets the event as JSON on stdin
    events: [payment.failed]    # further event types to tell of
    wallets: [main]
