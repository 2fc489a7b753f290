"""Benchmarks: `python -m bench [PART ...]` prints tables and writes bench/results.json.

Each time is compared with a baseline measured alternately in the same run. The ratio is what matters, because a
slow or busy machine slows both. No test depends on timing.
"""
