"""Replaces values and deletes list items in the text of a settings file. All other text stays as it is."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from itertools import accumulate

import yaml
from yaml.events import ScalarEvent

from cluster.io.settings.strict_yaml import parse_settings
from policy.profile import tree

__all__ = ["with_values", "without_items"]

Span = tuple[int, int]

_GAP = r"(?:\s|#.*\n)*"
_COMMA = re.compile(r" *,? *")
_BRACE = re.compile(rf"{_GAP}(?:,{_GAP})?\}}")
_BRACKET = re.compile(rf" *:{_GAP}\[")
_COLON = re.compile(" *:")
_LINE_END = re.compile(r" *(?:#.*)?(?:\r?\n|\Z)")


def with_values(text: str, values: Mapping[str, str]) -> str:
    """Return `text` with these values, in YAML syntax, in place of the scalars at their paths."""
    spans = dict(_spans(text))
    return _edited(text, [(spans[path], value) for path, value in values.items()])


def without_items(text: str, listed: tree.Sequence, items: Collection[tree.Node]) -> str:
    """Return `text` without these items of a list that stands under a key. Raise ValueError if its layout prevents it.

    An item that has its lines to itself takes their comments with it.
    """
    if not items:
        return text
    spans = dict(_spans(text))
    key_end = spans[_key_of(listed.path)][1]
    is_flow = _BRACKET.match(text, key_end) is not None
    edits = [(_item_span(text, item, spans, is_flow=is_flow), "") for item in items]
    if not is_flow and len(items) == len(listed.items) and (colon := _COLON.match(text, key_end)):
        edits.append((colon.span(), ": []"))
    edited = _edited(text, edits)
    removed = {item.path for item in items}
    try:
        is_exact = _plain(parse_settings(edited, "policy")) == _plain(parse_settings(text, "policy"), removed)
    except ValueError:
        is_exact = False
    if not is_exact:
        raise ValueError(f"cannot edit `{listed.path}` because of its layout; edit the file by hand")
    return edited


def _item_span(text: str, item: tree.Node, spans: Mapping[str, Span], *, is_flow: bool) -> Span:
    paths = list(_scalar_paths(item))
    start, end = spans[paths[0]][0], spans[paths[-1]][1]
    if isinstance(item, tree.Mapping) and (brace := _BRACE.match(text, end)):
        start, end = text.rfind("{", 0, start), brace.end()
    if not is_flow:
        start = text.rfind("-", 0, start)
    elif comma := _COMMA.match(text, end):
        end = comma.end()
    line_start = text.rfind("\n", 0, start) + 1
    line_end = _LINE_END.match(text, end)
    if line_end is not None and not text[line_start:start].strip():
        return line_start, line_end.end()
    return start, end


def _edited(text: str, edits: Collection[tuple[Span, str]]) -> str:
    for (start, end), value in sorted(edits, reverse=True):
        text = text[:start] + value + text[end:]
    return text


def _plain(node: tree.Node, without: Collection[str] = ()) -> object:
    if isinstance(node, tree.Mapping):
        return {entry.key: _plain(entry.node, without) for entry in node.entries}
    if isinstance(node, tree.Sequence):
        return [_plain(item, without) for item in node.items if item.path not in without]
    return node.value


def _key_of(path: str) -> str:
    return f"{path}:"


def _spans(text: str) -> Iterator[tuple[str, Span]]:
    return zip(_scalar_paths(parse_settings(text, "policy")), _scalar_spans(text), strict=True)


def _scalar_paths(node: tree.Node) -> Iterator[str]:
    """Yield the path of each scalar and key, in the order of the text."""
    if isinstance(node, tree.Mapping):
        for entry in node.entries:
            yield _key_of(entry.node.path)
            yield from _scalar_paths(entry.node)
    elif isinstance(node, tree.Sequence):
        for item in node.items:
            yield from _scalar_paths(item)
    else:
        yield node.path


def _scalar_spans(text: str) -> Iterator[Span]:
    """Yield each scalar's offsets. This uses only parser events, because a phone has no more of PyYAML."""
    line_starts = [0, *accumulate(len(line) + 1 for line in text.split("\n"))]
    parser = yaml.CSafeLoader(text)
    try:
        while (event := parser.get_event()) is not None:
            if isinstance(event, ScalarEvent) and event.start_mark and event.end_mark:
                line_start = line_starts[event.start_mark.line]
                yield line_start + event.start_mark.column, line_start + event.end_mark.column
    finally:
        parser.dispose()
