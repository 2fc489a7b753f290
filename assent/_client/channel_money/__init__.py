"""Paying and being paid through Lightning channels. These modules load channel code only when they ask a host."""
