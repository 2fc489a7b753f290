"""Says who an output pays, from what one device knows itself (docs/internals/signing.md). Start with `recognising`."""
