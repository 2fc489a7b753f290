"""Parses the subset of YAML on which libyaml and PyYAML agree, into a tree with line numbers.

The subset has mappings, lists and single-line scalars: `true`, `false`, decimal integers, `null` and strings.
It rejects anchors, aliases, tags, merges, directives, floats, octals, `yes`, `on`, duplicate keys, tabs and
invisible characters. Size, depth and the number of values are checked before they use resources. The tree is
built from parser events, so there is no recursion and no object construction. The parser is libyaml, and input
that PyYAML's pure-Python parser would read differently is rejected, so that a policy has one meaning.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Protocol

import yaml
from yaml.events import (
    AliasEvent,
    DocumentEndEvent,
    DocumentStartEvent,
    Event,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
    SequenceStartEvent,
    StreamEndEvent,
    StreamStartEvent,
)

from cluster.errors import ConfigError
from policy.profile.payee_lists import USE_PAYEE_FILE
from policy.profile.tree import Entry, Mapping, Node, Scalar, Sequence
from policy.profile.wording import shown

MAX_FILE_BYTES = 256 * 1024
"""The maximum size of a settings file."""

POLICY_TOO_LARGE = (
    f"is larger than {MAX_FILE_BYTES // 1024} KiB, which holds about 3,000 named payees; {USE_PAYEE_FILE}"
)

MAX_DEPTH = 16
"""The maximum nesting depth of mappings and lists."""

MAX_NODES = 20_000
"""The maximum total number of values, lists, mappings and keys in a file."""

MAX_TEXT = 2_000
"""The maximum length of one value, in characters."""

MAX_KEY = 200
"""The maximum length of a key. Both parsers limit keys to 1024, but they count differently."""

_INTEGER = re.compile(r"-?(?:0|[1-9][0-9]{0,17}|[1-9][0-9]{0,2}(?:_[0-9]{3}){1,5})")
_NUMBER_LIKE = re.compile(
    r"[-+]?(?:[0-9][0-9_]*|0[xob][0-9a-fA-F_]+|[0-9_]*\.[0-9_]+(?:[eE][-+]?[0-9]+)?|[0-9][0-9_]*\.|"
    r"[0-9][0-9_]*[eE][-+]?[0-9]+|\.(?:inf|Inf|INF|nan|NaN|NAN))"
)
_HEX_KEY = re.compile(r"[0-9a-fA-F]{64}")  # one key in 256 starts with `0b`, like a binary number
_HEX_ID = re.compile(r"[0-9a-fA-F]{12,}")  # as a key, an id is text even if it looks like a number
_BOOLEAN_LIKE = frozenset({"yes", "no", "on", "off", "y", "n"})
_RESERVED_WORDS = _BOOLEAN_LIKE | {"true", "false", "null"}
# Characters that can make a person read the file differently from the program: control characters, unusual
# spaces, zero-width and bidirectional characters, and noncharacters. A lone carriage return ends a line (and a
# comment) for YAML, but an editor shows one line and a terminal overwrites the first with the second. A tab's
# width depends on the editor, and the two parsers allow tabs in different positions.
_DECEIVING = re.compile(
    "\r(?!\n)|[\u0000-\u0009\u000b\u000c\u000e-\u001f\u007f-\u00a0\u00ad\u034f\u061c\u115f\u1160\u1680\u17b4\u17b5"
    "\u180b-\u180f\u2000-\u200f\u2028-\u202f\u205f-\u206f\u2800\u3000\u3164\ud800-\udfff\ufe00-\ufe0f\ufeff\uffa0"
    "\ufff0-\ufffb\ufffe\uffff\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff]"
)
_DECEIVING_ASCII = re.compile("\r(?!\n)|[\x00-\x09\x0b\x0c\x0e-\x1f\x7f]")
# Allow only the escapes for backslash and double quote, so that an escape cannot produce a character banned
# above.
_ESCAPE = re.compile(r"\\(?![\\\"])|(?:\\[\\\"])+", re.ASCII)
_HINTS = (
    (
        "mapping values are not allowed",
        "indent the line like its neighbours, or quote a value that contains a colon",
    ),
    ("cannot start any token", "quote a value that starts with a character such as @, % or `"),
    ("end of stream", "close the quote or bracket"),
    ("expected ','", "close the bracket, and write a comma between two items"),
    ("expected key", "indent the line like its neighbours, and end each key with a colon"),
    ("expected '-'", "indent the line like its neighbours, and begin each item with `- `"),
    ("could not find expected ':'", "write `KEY: VALUE`, with a colon and a space"),
    ("node content", "remove the extra bracket or comma"),
    ("block sequence entries", "begin a list on a line of its own, or write it in brackets"),
    ("document start", "indent the line like its neighbours"),
)


class SettingsError(ConfigError, ValueError):
    """A settings file is invalid. The message has the form `FILE:LINE: key path: problem; advice`.

    `quoted` is the part of `text` that repeats a value or key of the file, if the YAML reader has put one there.
    """

    def __init__(self, file: str, line: int, path: str, text: str, quoted: str = "") -> None:
        location = f"{shown(file, 500)}:{line}" if line else shown(file, 500)
        super().__init__(f"{location}: {path}: {text}" if path else f"{location}: {text}")
        self.file = file
        self.line = line
        self.path = path
        self.text = text
        self.quoted = quoted


class Parser(Protocol):
    """A YAML event source: a PyYAML loader, with or without libyaml."""

    def get_event(self) -> Event | None:
        """Return the next event, or None at the end."""

    def dispose(self) -> None:
        """Release the parser's resources."""


def parse_settings(text: str, file: str) -> Node:
    """Parse strict YAML into a tree. Raise SettingsError on anything else. `file` is used only in error messages."""
    if not yaml.__with_libyaml__:
        raise SettingsError(
            file, 0, "", "cannot be read: this PyYAML has no libyaml; install it from a wheel (`make env`)"
        )
    return tree_of(text, file, yaml.CSafeLoader)


def tree_of(text: str, file: str, parser_of: Callable[[str], Parser]) -> Node:
    """Parse YAML `text` into a tree, using `parser_of`. Raise SettingsError on any unsupported YAML feature."""
    _check_characters(text, file)
    try:
        parser = parser_of(text)
        try:
            return _Builder(file, text).build(parser.get_event)
        finally:
            parser.dispose()
    except yaml.MarkedYAMLError as fault:
        raise _not_yaml(file, fault) from None
    except (yaml.YAMLError, ValueError, OverflowError, RecursionError) as fault:
        if isinstance(fault, SettingsError):
            raise
        raise SettingsError(file, 0, "", "is not YAML; write keys, lists and values as in configs/") from None


def _check_characters(text: str, file: str) -> None:
    if len(text) > MAX_FILE_BYTES:
        raise SettingsError(file, 0, "", f"is larger than {MAX_FILE_BYTES // 1024} KiB; split or shorten it")
    deceiving = (_DECEIVING_ASCII if text.isascii() else _DECEIVING).search(text)
    if deceiving is None:
        return
    line = text.count("\n", 0, deceiving.start()) + 1
    if deceiving[0] == "\t":
        raise SettingsError(file, line, "", "contains a tab; use spaces instead")
    name = ascii(deceiving[0])[1:-1]
    raise SettingsError(
        file, line, "", f"contains an invisible or direction-changing character ({name}); remove it"
    )


def _not_yaml(file: str, fault: yaml.MarkedYAMLError) -> SettingsError:
    mark = fault.problem_mark or fault.context_mark
    problem = shown((fault.problem or "not YAML").replace("\n", " "), 120)
    if "nesting depth" in problem:  # the parser may hit its own depth limit before ours
        return SettingsError(
            file, mark.line + 1 if mark else 0, "", f"is nested deeper than {MAX_DEPTH} levels; flatten it"
        )
    hint = next((hint for part, hint in _HINTS if part in problem), "check indentation, quotes and colons")
    if mark is not None and fault.context_mark is not None and fault.context_mark.line != mark.line:
        problem += f" in the element that starts on line {fault.context_mark.line + 1}"
    return SettingsError(
        file, mark.line + 1 if mark is not None else 0, "", f"is not YAML here: {problem}; {hint}"
    )


class _OpenCollection:
    """A mapping or list whose end has not been parsed yet."""

    __slots__ = (
        "children",
        "child_path",
        "entries",
        "is_mapping",
        "key",
        "key_line",
        "keys",
        "line",
        "path",
        "prefix",
    )

    def __init__(self, line: int, path: str, is_mapping: bool) -> None:
        self.line = line
        self.path = path
        self.prefix = f"{path}." if path else ""
        self.is_mapping = is_mapping
        self.children: list[Node] = []
        self.entries: list[Entry] = []
        self.keys: dict[str, int] = {}
        self.key: str | None = None  # the key whose value comes next
        self.key_line = 0
        self.child_path = path

    def close(self) -> Node:
        """Return the finished node."""
        if self.is_mapping:
            return Mapping(self.line, self.path, tuple(self.entries))
        return Sequence(self.line, self.path, tuple(self.children))

    def add(self, node: Node) -> None:
        """Add a parsed value to this list, or to this mapping under the key that was read last."""
        if self.key is None:
            self.children.append(node)
        else:
            self.entries.append(Entry(self.key, self.key_line, node))
            self.key = None


class _Builder:
    """Builds a tree from parser events, checking every limit as the events arrive."""

    def __init__(self, file: str, text: str) -> None:
        self._file = file
        self._text = text
        self._open: list[_OpenCollection] = []
        self._root: Node | None = None
        self._nodes = 0
        # Cache the checks of unquoted keys and values, which repeat in every rule.
        self._shown: dict[str, str] = {}
        self._values: dict[str, str | int | bool | None] = {}

    def build(self, get_event: Callable[[], Event | None]) -> Node:
        """Consume all events and return the tree of the single document."""
        while (event := get_event()) is not None:
            # Most events are scalars, and an exact type check is the fastest test.
            if type(event) is ScalarEvent:
                self._scalar(event)
            else:
                self._handle_event(event)
        if self._root is None:
            raise SettingsError(self._file, 1, "", "is empty; start from the examples in configs/")
        return self._root

    def _fail(self, event: Event, path: str, text: str, quoted: str = "") -> SettingsError:
        line = event.start_mark.line + 1 if event.start_mark is not None else 0
        return SettingsError(self._file, line, path, text, quoted)

    def _next_path(self) -> str:
        """Return the location of the next value to be parsed, such as `tiers[0].when`, for error messages."""
        if not self._open:
            return ""
        top = self._open[-1]
        if not top.is_mapping:
            return f"{top.path}[{len(top.children)}]"
        return top.path if top.key is None else top.child_path

    def _handle_event(self, event: Event) -> None:
        match event:
            case MappingStartEvent() | SequenceStartEvent():
                self._begin(event)
            case MappingEndEvent() | SequenceEndEvent():
                self._put(self._open.pop().close())
            case AliasEvent():
                raise self._fail(event, self._next_path(), "is an alias (`*`); write the value out")
            case DocumentStartEvent():
                if self._root is not None:
                    raise self._fail(event, "", "begins a second document; keep one per file")
                if event.version is not None or event.tags:
                    raise self._fail(event, "", "has a % directive; remove it")
            case StreamStartEvent() | StreamEndEvent() | DocumentEndEvent():
                return
            case _:
                raise self._fail(
                    event, self._next_path(), "is unsupported YAML; use only keys, lists and values"
                )

    def _put(self, node: Node) -> None:
        if self._open:
            self._open[-1].add(node)
        else:
            self._root = node

    def _node_error(self, event: ScalarEvent | MappingStartEvent | SequenceStartEvent) -> SettingsError:
        if self._nodes > MAX_NODES:
            return self._fail(event, "", f"has more than {MAX_NODES:_} values; split or shorten the file")
        if event.anchor is not None:
            return self._fail(
                event, self._next_path(), "has an anchor (`&`); write the value out where it is needed"
            )
        return self._fail(event, self._next_path(), "has a tag (`!`); write a plain value")

    def _begin(self, event: MappingStartEvent | SequenceStartEvent) -> None:
        self._nodes += 1
        if self._nodes > MAX_NODES or event.anchor is not None or event.tag is not None:
            raise self._node_error(event)
        if self._open and self._open[-1].is_mapping and self._open[-1].key is None:
            raise self._fail(event, self._next_path(), "has a mapping or list as a key; use a single word")
        if len(self._open) >= MAX_DEPTH:
            raise self._fail(
                event, self._next_path(), f"is nested deeper than {MAX_DEPTH} levels; flatten it"
            )
        assert event.start_mark is not None
        line = event.start_mark.line + 1
        self._open.append(_OpenCollection(line, self._next_path(), isinstance(event, MappingStartEvent)))

    def _scalar(self, event: ScalarEvent) -> None:
        self._nodes += 1
        if self._nodes > MAX_NODES or event.anchor is not None or event.tag is not None:
            raise self._node_error(event)
        start, end, style = event.start_mark, event.end_mark, event.style
        assert start is not None
        assert end is not None
        line = start.line + 1
        if end.line >= line or style == "|" or style == ">":  # noqa: PLR1714 -- asked for every value
            raise self._fail(
                event,
                self._next_path(),
                "spans several lines; write it on one, close the bracket or quote, or put a space after the colon",
            )
        if len(event.value) > MAX_TEXT:
            raise self._fail(event, self._next_path(), f"is longer than {MAX_TEXT:_} characters; shorten it")
        if style == '"':
            self._check_escapes(event, self._text[start.index : end.index])
        top = self._open[-1] if self._open else None
        if top is not None and top.is_mapping and top.key is None:
            self._key(event, line, top)
        else:
            # The style of an unquoted value is None in PyYAML and "" in libyaml.
            self._put(Scalar(line, self._next_path(), event.value if style else self._plain(event)))

    def _check_escapes(self, event: ScalarEvent, source: str) -> None:
        if any(len(match[0]) == 1 for match in _ESCAPE.finditer(source)):
            raise self._fail(
                event,
                self._next_path(),
                'has an escape other than `\\\\` and `\\"`; write the character itself',
            )

    def _key(self, event: ScalarEvent, line: int, group: _OpenCollection) -> None:
        key: str = event.value
        name = self._shown.get(key)
        if name is None:
            self._check_key(event, group.path)
            name = shown(key, 40)
            # do not cache quoted keys: a quoted `on` is valid, but a later unquoted `on` is not
            if not event.style:
                self._shown[key] = name
        if key in group.keys:
            raise self._fail(
                event,
                group.prefix + name,
                f"duplicate key (first on line {group.keys[key]}); remove one of them",
            )
        group.keys[key] = group.key_line = line
        group.key = key
        group.child_path = group.prefix + name

    def _plain(self, event: ScalarEvent) -> str | int | bool | None:
        """Return the parsed value of an unquoted scalar, with caching."""
        text: str = event.value
        if text not in self._values:
            self._values[text] = self._value(event)
        return self._values[text]

    def _check_key(self, event: ScalarEvent, path: str) -> None:
        key: str = event.value
        if key == "<<":
            raise self._fail(event, path, "merges another mapping (`<<`); write its keys out")
        if not key:
            raise self._fail(event, path, "has an empty key; give it a name")
        if len(key) > MAX_KEY:
            raise self._fail(event, path, f"has a key longer than {MAX_KEY} characters; shorten it")
        if _HEX_ID.fullmatch(key):
            return
        if not event.style and not isinstance(self._plain(event), str):
            quoted = shown(key, 40)
            raise self._fail(event, path, f"has the invalid key {quoted}; a key must be a word", quoted)

    def _empty_hint(self, event: ScalarEvent) -> str:
        """Return advice on the likely reason why a key has no value, or else ""."""
        if event.value or not (key := self._open and self._open[-1].key):
            return ""
        if ":" in key:
            return "put a space after the colon; else "
        assert event.start_mark is not None
        if self._text[: event.start_mark.index].rstrip().endswith(":"):
            return "indent any lines that belong under it; else "
        fix = "write `500_000sat` or `0.5btc`" if key[0].isdigit() else "quote a text that has one"
        return f"a comma in braces ends a value, so {fix}; else "

    def _value(self, event: ScalarEvent) -> str | int | bool | None:
        """Parse an unquoted scalar by the strict rules: a string, decimal integer, boolean or null."""
        text: str = event.value
        if "?" in text:
            # Inside brackets, PyYAML ends a scalar at `?` and libyaml does not.
            raise self._fail(event, self._next_path(), "contains a `?` outside quotes; quote the value")
        if text[:1].isalpha() and text.lower() not in _RESERVED_WORDS:
            return text
        if text.lower() in {"true", "false"}:
            return text.lower() == "true"
        if text == "null":
            return None
        if text in {"", "~"} or text.lower() == "null":
            raise self._fail(
                event, self._next_path(), f"has no value; {self._empty_hint(event)}write one (or `null`)"
            )
        if text.lower() in _BOOLEAN_LIKE:
            raise self._fail(
                event, self._next_path(), f"`{text}` is ambiguous; write true or false (or quote it)"
            )
        if _INTEGER.fullmatch(text):
            return int(text.replace("_", ""))
        if _NUMBER_LIKE.fullmatch(text) and not _HEX_KEY.fullmatch(text):
            quoted = f"`{shown(text, 40)}`"
            problem = (
                f"{quoted} is not a decimal whole number; write a number such as `200_000`, or add a unit"
            )
            raise self._fail(event, self._next_path(), problem, quoted)
        return text
