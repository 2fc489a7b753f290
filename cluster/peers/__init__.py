"""What nodes vouch for to each other: record chains, lives, clocks."""
