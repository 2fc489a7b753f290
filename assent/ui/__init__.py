"""The front end behind `assent ui`: the phone's page in a desktop layout, served on loopback."""
