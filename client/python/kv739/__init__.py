"""Client for kv739, a replicated key-value store.

    import kv739

    with kv739.connect("localhost:50051") as client:
        client.put("greeting", "hello")
        print(client.get("greeting"))

Keys and values are bytes. Arguments may also be bytearray, memoryview or str (encoded
as UTF-8); results are always bytes.

Timeouts are in seconds. The default is the timeout passed to connect(), or 5 s.
math.inf means the maximum, 24 hours. A time to live (`ttl`) is in seconds or a timedelta.

A failed call raises Error. Its maybe_applied attribute tells whether a write may still
have taken effect.
"""

from pkgutil import extend_path as _extend_path

from ._async_lease import AsyncLease, AsyncLock
from ._asynchronous import AsyncClient, connect_async
from ._client import Client, connect, ping
from ._errors import (
    BatchError,
    Closed,
    ConfigError,
    Denied,
    Error,
    Forked,
    GoneError,
    InternalError,
    InvalidArgument,
    NamespaceFull,
    OutcomeUnknown,
    Overloaded,
    Refused,
    Timeout,
    Unavailable,
)
from ._lease import Lease, Lock
from ._library import quick as _quick
from ._ranges import RangePage
from ._requests import Operation
from ._transaction import Compare, TransactionResult
from ._values import Answer, Collection, Event, EventType, Outcomes, Stats
from ._watch import AsyncWatch, Watch

# protoc generates the gRPC code as kv739.v1, in another directory of sys.path.
__path__ = _extend_path(__path__, __name__)

# The module is released together with the C library.
__version__: str = _quick.kv739_version().decode().split()[0]

__all__ = [
    "Answer",
    "AsyncClient",
    "AsyncLease",
    "AsyncLock",
    "AsyncWatch",
    "BatchError",
    "Client",
    "Closed",
    "Collection",
    "Compare",
    "ConfigError",
    "Denied",
    "Error",
    "Event",
    "EventType",
    "Forked",
    "GoneError",
    "InternalError",
    "InvalidArgument",
    "Lease",
    "Lock",
    "NamespaceFull",
    "Operation",
    "OutcomeUnknown",
    "Outcomes",
    "Overloaded",
    "RangePage",
    "Refused",
    "Stats",
    "Timeout",
    "TransactionResult",
    "Unavailable",
    "Watch",
    "connect",
    "connect_async",
    "ping",
]
