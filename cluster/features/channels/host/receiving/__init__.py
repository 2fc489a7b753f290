"""The host's part in being paid: invoices, route hints, and what becomes of an incoming HTLC.

Start with `invoices`, and then `receiving`. The hint for a payee behind us is in
`cluster.features.channels.host.route_hints`.
"""
