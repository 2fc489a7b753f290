"""Default values shown in command-line help. They live here so that help need not import the features' code."""

__all__ = ["DEFAULT_GATEWAY"]

DEFAULT_GATEWAY = "127.0.0.1:7712"
"""The address at which the phone gateway listens, unless the config key `door` or the option `--door` sets another."""
