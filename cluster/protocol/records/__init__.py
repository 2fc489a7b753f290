"""The persistent state of a machine: a hash-chained log of records, with a struct for each kind."""
