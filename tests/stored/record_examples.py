"""Encodes examples of every kind of record, also of those that no stored cluster has."""

from contextlib import suppress

from msgspec import inspect

from cluster.protocol.records.table import all_kinds, note, read

VARIANTS = 6


def record_examples():
    """Return lines with a kind and a body in hex. Variants differ in the members of their unions and enums."""
    lines = {}
    for kind, body in all_kinds().items():
        for variant in range(VARIANTS):
            with suppress(ValueError):  # the type has a check that these values fail
                record = note(example(inspect.type_info(body), variant))
                read(record)
                lines[f"{kind} {record.content.hex()}"] = None
    return list(lines)


def example(kind, variant):
    """Return a small value of a type. Variant 0 leaves out all optional fields."""
    match kind:
        case inspect.Metadata():
            return example(kind.type, variant)
        case inspect.StructType():
            fields = (field for field in kind.fields if field.required or variant)
            return kind.cls(**{field.name: example(field.type, variant) for field in fields})
        case inspect.UnionType():
            return example(kind.types[variant % len(kind.types)], variant)
        case inspect.EnumType():
            return list(kind.cls)[variant % len(kind.cls)]
        case inspect.LiteralType():
            return kind.values[variant % len(kind.values)]
        case inspect.TupleType():
            return tuple(example(item, variant) for item in kind.item_types)
        case inspect.VarTupleType():
            return (example(kind.item_type, variant),) * (kind.min_length or 1)
        case inspect.BytesType():
            return b"\2" * (kind.min_length or 1)
        case inspect.StrType():
            return "a" * (kind.min_length or 1)
        case inspect.IntType():
            return max(kind.ge or 0, 1 + (kind.gt or 0))
    return {inspect.BoolType: True, inspect.NoneType: None}[type(kind)]
