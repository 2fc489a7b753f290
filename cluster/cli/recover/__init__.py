"""The commands that bring a node or a coordinator back from words, copies and stores."""
