"""The errors that workflows raise. Each has a stable `code` and the `exit_code` of the command line."""

from cluster.errors import *  # noqa: F403 - `errors.pyi` gives their attributes types
