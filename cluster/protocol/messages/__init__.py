"""The wire protocol: a struct for each kind of message, the table of kinds, and the codec.

Start with `kinds` and `codec`. Most other loose modules hold the bodies of subjects that have no subpackage.
"""
