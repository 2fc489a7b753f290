"""Reports and lists payments.

Start with `results` and `listing`. The types that other devices get too are in
`cluster.protocol.requests.service.payment_results`.
"""
