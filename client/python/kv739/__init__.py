"""Client for kv739, a replicated key-value store.

    import kv739

    with kv739.connect("localhost:50051") as client:
        client.put("greeting", "hello")
        print(client.get("greeting"))

Keys and values are bytes. Arguments may also be bytearray, memoryview or str (encoded
as UTF-8); results are always bytes.

Timeouts are in seconds. The default is the timeout passed to connect(), or 5 s.
math.inf means the maximum, 24 hours.

A failed call raises Error. Its maybe_applied attribute tells whether a write may still
have taken effect.
"""

from ._asynchronous import AsyncClient, connect_async
from ._client import Client, connect, ping
from ._errors import (
    BatchError,
    Closed,
    ConfigError,
    Denied,
    Error,
    Forked,
    InternalError,
    InvalidArgument,
    OutcomeUnknown,
    Overloaded,
    Refused,
    Timeout,
    Unavailable,
)
from ._requests import Operation
from ._values import Answer, Outcomes, Stats

__all__ = [
    "Answer",
    "AsyncClient",
    "BatchError",
    "Client",
    "Closed",
    "ConfigError",
    "Denied",
    "Error",
    "Forked",
    "InternalError",
    "InvalidArgument",
    "Operation",
    "OutcomeUnknown",
    "Outcomes",
    "Overloaded",
    "Refused",
    "Stats",
    "Timeout",
    "Unavailable",
    "connect",
    "connect_async",
    "ping",
]
