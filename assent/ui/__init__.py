"""The front end behind `assent ui`: the phone's page in a desktop layout, served on loopback.

Start with `server`, and then `dashboard`, which answers the page's acts. The page's JavaScript is in phone/page/,
and the logic shared with phones is in `cluster.features.phone.device.wallet`.
"""
