"""What other devices ask of the wallet service, its typed answers, and the checks that a device makes on them.

Start with `phone_requests` for the signed request, and with `wallet_payloads` for what it can ask. The service
answers in `assent.phone`.
"""
