"""Runs newcomers until they are members, and relays their invitations."""
