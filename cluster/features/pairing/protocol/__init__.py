"""The pairing protocol, without I/O: devices agree on a roster, charter and policies (the plan), and their
owners compare confirmation codes to verify that all devices received the same plan.
"""
