"""Runs a protocol machine as a process: data directory, event loop, connections, control socket and hardening."""
