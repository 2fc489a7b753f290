"""Mutual checks between nodes: `heartbeats`, detection of rollbacks (`heads`) and clones (`lives`), and `clocks`."""
