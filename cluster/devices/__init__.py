"""The machines of clients and people. They believe only what they can check."""
