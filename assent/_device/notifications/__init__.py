"""The notifier: a process without any key that tells a device's owner what its node and wallet service know.

`announcer` and `conditions` find the messages, `state` stores them, and `outbox` sends them. `notifier` is the loop.
"""
