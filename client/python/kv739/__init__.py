"""Client of kv739, a replicated key-value store.

    import kv739

    with kv739.connect("localhost:50051") as client:
        client.put("greeting", "hello")
        print(client.get("greeting"))

Keys and values are bytes. A bytearray or memoryview is accepted too, and a str as
its UTF-8; results are always bytes. Timeouts are in seconds; without one a call has
the client's, which is 5 s if connect() was given none. math.inf means the longest
timeout, 24 hours.

A call that fails raises an Error. After a write it says in maybe_applied
whether the write may have taken effect all the same.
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
from ._values import Answer, Operation, Outcomes, Stats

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
