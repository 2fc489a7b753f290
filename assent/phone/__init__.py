"""The front end that answers the wallet requests of phones, of other computers and of the dashboard.

It runs on the client's computer; start with `wallet_service`. The code that runs on a phone is in
`cluster.features.phone.device`, and the page is in phone/page/.
"""
