"""The fields of every letter and record, in their order: they are written by position, so the order is the format."""

from msgspec import inspect


def shapes(letters, records):
    """A line for each kind, from a program's two tables; it imports none, so it reads an earlier program too."""
    bodies = {f"letter {int(kind)} {kind.name}": rule.body for kind, rule in letters.items()}
    bodies |= {f"record {kind}": body for kind, body in records.items()}
    return [f"{name}: {_shape(inspect.type_info(body))}" for name, body in bodies.items()]


def _shape(kind):
    match kind:
        case inspect.StructType():
            fields = (f"{one.name}{'' if one.required else '?'} {_shape(one.type)}" for one in kind.fields)
            return ("[{}]" if kind.array_like else "{{{}}}").format(", ".join(fields))
        case inspect.VarTupleType():
            return f"({_shape(kind.item_type)}, ...)"
        case inspect.TupleType():
            return f"({', '.join(map(_shape, kind.item_types))})"
        case inspect.UnionType():
            return " | ".join(map(_shape, kind.types))
        case inspect.EnumType():
            return "/".join(str(one.value) for one in kind.cls)
        case _:
            return type(kind).__name__.removesuffix("Type").lower()
