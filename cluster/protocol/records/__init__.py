"""The persistent state of a machine: a hash-chained log of records, with a struct for each kind.

Start with `log` and `table`. The other loose modules make snapshots, or hold bodies that no subpackage covers. The
database that stores the log is in `cluster.io.storage`.
"""
