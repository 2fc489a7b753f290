"""Describes the program's wire and storage formats as lines of text.

The lines name no module and no class, so moving or renaming code changes none.
"""

import ast
import re
from functools import partial
from importlib import import_module
from pathlib import Path

from msgspec import Struct, inspect

from assent._client.signing.verdicts import NodeVerdict
from cluster.protocol.messages import kinds, tails
from cluster.protocol.records import table

PACKAGES = ("assent", "chain", "cluster", "lightning", "policy", "taproot")
SCHEMA = re.compile(
    r"\b(?:CREATE (?:UNIQUE )?(?:TABLE|INDEX|TRIGGER|VIEW)|ALTER TABLE) [^;]*\([^;]*|ALTER TABLE [^;]*"
    r"|\bCREATE TABLE [^;(]* AS SELECT [^;]*"
)


def formats():
    """List the fields of every message, record, tail and strictly decoded struct, and every SQLite schema."""
    bodies = {f"letter {int(kind)} {kind.name}": rule.body for kind, rule in kinds.KINDS.items()}
    bodies |= {f"record {kind}": body for kind, body in table.all_kinds().items()}
    bodies["column payment_attempt.verdicts"] = NodeVerdict
    lines = [f"{name}: {shape_of(body)}" for name, body in bodies.items()]
    sources = {module: file.read_text(encoding="utf-8") for module, file in _modules().items()}
    structs = {shape_of(struct) for struct in _strict_structs(sources)}
    everything = [*lines, *structs]
    outermost = [shape for shape in structs if not any(shape in other != shape for other in everything)]
    schemas = {statement for source in sources.values() for statement in schemas_in(source)}
    return [
        f"protocol: {kinds.PROTOCOL_VERSION}",
        *lines,
        *field_lines(tails.FIELDS, set(_strict_structs(sources))),
        *(f"struct: {shape}" for shape in sorted(outermost)),
        *(f"sqlite: {statement}" for statement in sorted(schemas)),
    ]


def field_lines(table, structs):
    """Describe each field of a tail. Its number must be new, and its struct must be exactly one of `structs`."""
    numbers = [field.number for field in table]
    assert numbers == sorted(set(numbers)), "the numbers of fields must ascend"
    for field in table:
        named = [s for s in structs if s.__name__ == field.struct and issubclass(s, tails.Extensible)]
        assert len(named) == 1, f"{len(named)} extensible structs are named {field.struct}"
        yield f"field {field.number} {field.name} {shape_of(field.type)} in {shape_of(named[0])}"


def lost_lines(earlier, today):
    """Return the messages, records and fields of tails that an earlier release had, and that have changed."""
    return [
        line for line in earlier if line.startswith(("letter ", "record ", "field ")) and line not in today
    ]


def schemas_in(source):
    """Yield each statement that defines a table or an index in the string literals of Python source."""
    todo = [ast.parse(source)] if "TABLE" in source or "INDEX" in source else []
    while todo:
        match todo.pop():
            case ast.JoinedStr(values=parts):
                text = "".join(part.value if isinstance(part, ast.Constant) else "?" for part in parts)
            case ast.Constant(value=str(text)):
                pass
            case node:
                todo += ast.iter_child_nodes(node)
                continue
        yield from (" ".join(statement.split()) for statement in SCHEMA.findall(text))


def shape_of(struct):
    """Describe the fields of a struct in their order: most are encoded by position."""
    return _shape(inspect.type_info(struct))


def _modules():
    root = Path(import_module("cluster").__file__).parents[1]
    files = (file for package in PACKAGES for file in (root / package).rglob("*.py"))
    return {".".join(file.relative_to(root).with_suffix("").parts): file for file in files}


def _strict_structs(sources):
    """Structs that are positional or refuse unknown fields: an older program cannot read a changed one."""
    for module, source in sources.items():
        if re.search(r"^class \w+\(", source, re.MULTILINE):
            for value in vars(import_module(module.removesuffix(".__init__"))).values():
                if isinstance(value, type) and issubclass(value, Struct):
                    config = value.__struct_config__
                    if config.array_like or config.forbid_unknown_fields:
                        yield value


def _shape(kind, within=()):
    """A struct that contains itself is described by how many structs further out it began."""
    shape = partial(_shape, within=(*within, kind.cls) if isinstance(kind, inspect.StructType) else within)
    match kind:
        case inspect.StructType() if kind.cls in within:
            return f"recursive {len(within) - within.index(kind.cls)}"
        case inspect.StructType():
            tag = [] if kind.tag is None else [f"tag {kind.tag}"]
            fixed = kind.fields[:-1] if issubclass(kind.cls, tails.Extensible) else kind.fields
            fields = (f"{f.encode_name}{'' if f.required else '?'} {shape(f.type)}" for f in fixed)
            return ("[{}]" if kind.array_like else "{{{}}}").format(", ".join([*tag, *fields]))
        case inspect.VarTupleType() | inspect.ListType():
            return f"({shape(kind.item_type)}, ...)"
        case inspect.TupleType():
            return f"({', '.join(map(shape, kind.item_types))})"
        case inspect.DictType():
            return f"{{{shape(kind.key_type)}: {shape(kind.value_type)}}}"
        case inspect.UnionType():
            return " | ".join(map(shape, kind.types))
        case inspect.Metadata():
            return shape(kind.type)
        case inspect.EnumType():
            return "/".join(str(member.value) for member in kind.cls)
        case _:
            return type(kind).__name__.removesuffix("Type").lower()
