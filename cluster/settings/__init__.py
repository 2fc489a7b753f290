"""The files that a person writes: strict YAML, typed settings, time zones."""
