"""Benchmarks: `python -m bench [PART ...]` prints tables and writes bench/results.json.

`__main__` names the parts. Most are in the subpackages; the loose modules are the tools that they share, such as
`measure` and `living`, and the parts for the phone, the wallet service and the comparison with another commit.

Each time is compared with a baseline measured alternately in the same run. The ratio is what matters, because a
slow or busy machine slows both. No test depends on timing.
"""
