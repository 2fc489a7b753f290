"""Default values shown in command-line help. They live here so that help need not import the features' code."""

__all__ = ["APP_PORT", "DEFAULT_GATEWAY"]

APP_PORT = 7716
"""The port of the gateway's listener for the Android app, unless its address names another."""

DEFAULT_GATEWAY = "127.0.0.1:7712"
"""The address at which the phone gateway listens, unless the config key `door` or the option `--door` sets another."""
