"""Exceptions: one class for each error code of lib739kv.h."""

from typing import Dict, List, Type, Union

from ._values import Answer


class Error(Exception):
    """Base class of all kv739 errors. str() returns the message."""

    # The KV739_E_* code from lib739kv.h.
    code: int = 0
    # True if the write may have taken effect or still may.
    maybe_applied: bool = False
    # True if a retry may succeed.
    retryable: bool = False


class InvalidArgument(Error, ValueError):
    """An argument is invalid or exceeds a limit."""

    code = -2


class Timeout(Error):
    """The deadline was exceeded, and nothing took effect."""

    code = -3
    retryable = True


class OutcomeUnknown(Error):
    """The outcome of a write is unknown.

    It takes effect at most once, possibly later. Read the key to find out, and retry
    only if the write is idempotent.
    """

    code = -4
    maybe_applied = True
    retryable = True


class Unavailable(Error):
    """No server could be reached."""

    code = -5
    retryable = True


class ConfigError(Error):
    """The cluster file is missing or malformed."""

    code = -6


class Closed(Error):
    """The client is closed."""

    code = -8


class Forked(Error):
    """The client was opened before a fork, or the call needs gRPC, which the parent used."""

    code = -9


class Denied(Error):
    """Authentication failed, or the caller lacks permission."""

    code = -10


class NamespaceFull(Denied):
    """The key's namespace is over a quota. Reads and deletes still work."""


class Overloaded(Error):
    """The group is overloaded, or this client has reached max_pending. Nothing took effect."""

    code = -11
    retryable = True


class InternalError(Error):
    """An unexpected error occurred in the library or a server."""

    code = -12


class Refused(Error):
    """The cluster rejected the request, and nothing changed. The message says why.

    For a call on a key, the stored value does not allow it, or some servers are too old.
    """

    code = -13


class GoneError(Error):
    """A view, or the events that a watch needs, are lost. Read the keys again."""

    code = -14


# By code.
CLASSES: Dict[int, Type[Error]] = {kind.code: kind for kind in Error.__subclasses__()}


class BatchError(Error):
    """Some operations of a batch failed. `outcomes` has the outcome of each."""

    # One Answer or Error per operation, in batch order.
    outcomes: "List[Union[Answer, Error]]"
