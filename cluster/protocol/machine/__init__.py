"""Building blocks of the state machines, each of which takes one event and returns one `Step`. Start with `step`."""
