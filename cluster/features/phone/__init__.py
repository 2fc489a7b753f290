"""Phones: the app's logic, and the coordinator's gateway for them.

`device` runs on the phone and `gateway` runs on a coordinator's machine. The page's JavaScript is in phone/page/,
and the wallet service's answers to phones are in `assent.phone`.
"""
