"""What every machine is made of: one event in, one `Step` out."""
