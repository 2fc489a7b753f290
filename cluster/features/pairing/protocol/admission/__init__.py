"""Admits newcomers to a running cluster: the inviter's and the newcomer's state machines, and their relay."""
