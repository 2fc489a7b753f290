"""The protobuf messages of the Versioned Storage Service (`vss.proto`, package `vss`, proto3).

The classes are built from `_SCHEMA` at import time, so no generated file is needed. Replies are untrusted, and
a malformed one raises `BadReply`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError, EncodeError

from cluster.io.state_store.protocol import MAX_KEY_CHARS, MAX_PAGE, MAX_VERSION, KeyValue, KeyVersion, Page

__all__ = [
    "BadReply",
    "delete_request",
    "get_request",
    "list_request",
    "put_request",
    "read_error",
    "read_object",
    "read_page",
]

CONFLICT = 1
INVALID_REQUEST = 2
INTERNAL_SERVER = 3
NO_SUCH_KEY = 4
AUTH = 5
"""The VSS error codes."""

_Field = descriptor_pb2.FieldDescriptorProto
_KEY_VALUE = ".vss.KeyValue"

# Each field has a number, a type, and a label: "optional", "repeated" or "".
_SCHEMA: dict[str, dict[str, tuple[int, Any, str]]] = {
    "KeyValue": {
        "key": (1, _Field.TYPE_STRING, ""),
        "version": (2, _Field.TYPE_INT64, ""),
        "value": (3, _Field.TYPE_BYTES, ""),
    },
    "GetObjectRequest": {"store_id": (1, _Field.TYPE_STRING, ""), "key": (2, _Field.TYPE_STRING, "")},
    "GetObjectResponse": {"value": (2, _KEY_VALUE, "")},
    "PutObjectRequest": {
        "store_id": (1, _Field.TYPE_STRING, ""),
        "global_version": (2, _Field.TYPE_INT64, "optional"),
        "transaction_items": (3, _KEY_VALUE, "repeated"),
        "delete_items": (4, _KEY_VALUE, "repeated"),
    },
    "DeleteObjectRequest": {"store_id": (1, _Field.TYPE_STRING, ""), "key_value": (2, _KEY_VALUE, "")},
    "ListKeyVersionsRequest": {
        "store_id": (1, _Field.TYPE_STRING, ""),
        "key_prefix": (2, _Field.TYPE_STRING, "optional"),
        "page_size": (3, _Field.TYPE_INT32, "optional"),
        "page_token": (4, _Field.TYPE_STRING, "optional"),
    },
    "ListKeyVersionsResponse": {
        "key_versions": (1, _KEY_VALUE, "repeated"),
        "next_page_token": (2, _Field.TYPE_STRING, "optional"),
        "global_version": (3, _Field.TYPE_INT64, "optional"),
    },
    # An enum has the wire format of an int32. Declaring it as int32 lets unknown codes parse.
    "ErrorResponse": {"error_code": (1, _Field.TYPE_INT32, ""), "message": (2, _Field.TYPE_STRING, "")},
}


class BadReply(ValueError):
    """A reply is not a valid VSS message."""


def _file_descriptor() -> Any:
    file = descriptor_pb2.FileDescriptorProto(name="vss.proto", package="vss", syntax="proto3")
    for name, fields in _SCHEMA.items():
        message = file.message_type.add(name=name)
        for field_name, (number, kind, presence) in fields.items():
            field = message.field.add(name=field_name, number=number)
            field.label = _Field.LABEL_REPEATED if presence == "repeated" else _Field.LABEL_OPTIONAL
            if isinstance(kind, str):
                field.type, field.type_name = _Field.TYPE_MESSAGE, kind
            else:
                field.type = kind
            if presence == "optional":
                field.proto3_optional = True
                field.oneof_index = len(message.oneof_decl)
                message.oneof_decl.add(name=f"_{field_name}")
    return file


def _classes() -> dict[str, Any]:
    # Use a private pool, so that another library's messages of the same name cannot conflict.
    pool = descriptor_pool.DescriptorPool()
    pool.Add(_file_descriptor())
    return {
        name: message_factory.GetMessageClass(pool.FindMessageTypeByName(f"vss.{name}")) for name in _SCHEMA
    }


_CLASS = _classes()


def get_request(store_id: str, key: str) -> bytes:
    """Encode a GetObjectRequest."""
    return _encoded("GetObjectRequest", store_id=store_id, key=key)


def put_request(
    store_id: str,
    transaction_items: Sequence[KeyValue],
    delete_items: Sequence[KeyVersion],
    global_version: int | None,
) -> bytes:
    """Encode a PutObjectRequest, which writes and deletes objects atomically."""
    items = [{"key": i.key, "version": i.version, "value": i.value} for i in transaction_items]
    deleted = [{"key": i.key, "version": i.version} for i in delete_items]
    optional = {} if global_version is None else {"global_version": global_version}
    return _encoded(
        "PutObjectRequest", store_id=store_id, transaction_items=items, delete_items=deleted, **optional
    )


def delete_request(store_id: str, item: KeyVersion) -> bytes:
    """Encode a DeleteObjectRequest."""
    return _encoded(
        "DeleteObjectRequest", store_id=store_id, key_value={"key": item.key, "version": item.version}
    )


def list_request(store_id: str, key_prefix: str, page_size: int, page_token: str) -> bytes:
    """Encode a ListKeyVersionsRequest. For the first page the token must be absent rather than empty."""
    optional: dict[str, str] = {"page_token": page_token} if page_token else {}
    optional |= {"key_prefix": key_prefix} if key_prefix else {}
    return _encoded("ListKeyVersionsRequest", store_id=store_id, page_size=page_size, **optional)


def read_object(reply: bytes, key: str) -> KeyValue:
    """Decode a GetObjectResponse. Raise BadReply unless it contains the object under `key`."""
    response = _parsed("GetObjectResponse", reply)
    if not response.HasField("value") or response.value.key != key or not _is_version(response.value.version):
        raise BadReply("not the requested object")
    return KeyValue(key, int(response.value.version), bytes(response.value.value))


def read_page(reply: bytes) -> Page:
    """Decode and validate a ListKeyVersionsResponse. Raise BadReply if it is invalid."""
    response = _parsed("ListKeyVersionsResponse", reply)
    if len(response.key_versions) > MAX_PAGE:
        raise BadReply(f"more than {MAX_PAGE} keys on a page")
    if not all(_is_version(item.version) for item in response.key_versions):
        raise BadReply("invalid version")
    if any(len(item.key) > MAX_KEY_CHARS for item in response.key_versions):
        raise BadReply(f"a key is longer than {MAX_KEY_CHARS} characters")
    keys = tuple(KeyVersion(str(item.key), int(item.version)) for item in response.key_versions)
    global_version = int(response.global_version) if response.HasField("global_version") else None
    return Page(keys, str(response.next_page_token), global_version)


def _is_version(number: int) -> bool:
    return 0 <= number <= MAX_VERSION


def read_error(reply: bytes) -> tuple[int, str]:
    """Decode an ErrorResponse into its error code (0 if absent) and its message."""
    response = _parsed("ErrorResponse", reply)
    return int(response.error_code), str(response.message)


def _encoded(name: str, **fields: object) -> bytes:
    try:
        return bytes(_CLASS[name](**fields).SerializeToString(deterministic=True))
    except (EncodeError, UnicodeError) as error:
        raise ValueError(f"cannot encode a {name} from these values") from error


def _parsed(name: str, data: bytes) -> Any:
    try:
        return _CLASS[name].FromString(data)
    except (DecodeError, UnicodeError, RecursionError) as error:
        raise BadReply(f"not a {name}") from error
