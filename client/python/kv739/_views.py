"""The handles of views, for the blocking client and the asyncio client."""

from ctypes import byref, c_int, c_int64, c_uint64, c_void_p
from typing import Optional

from . import _library as lib
from ._arguments import ttl_ms, unsigned
from ._errors import Closed
from ._library import declare, milliseconds, quick, waiting
from ._values import Duration

declare(waiting, "client_view_open", c_int, c_void_p, c_int64, c_int, c_void_p)
declare(waiting, "client_view_attach", c_int, c_void_p, c_uint64, c_void_p)
declare(quick, "client_view_token", c_uint64, c_void_p)


def open_view(
    client: Optional[lib.Handle], ttl: Duration, token: Optional[int], timeout: Optional[float]
) -> lib.Handle:
    if client is None:
        raise Closed("the client is closed")
    view = lib.Handle()
    view.timeout_ms = client.timeout_ms
    lib.check(
        waiting.kv739_client_view_open(client, ttl_ms(ttl), milliseconds(timeout), byref(view))
        if token is None
        else waiting.kv739_client_view_attach(client, unsigned("token", token), byref(view))
    )
    return view


class Views(lib.BaseClient):
    @property
    def view_token(self) -> Optional[int]:
        """Of a client that view() has returned: the `token` for view() in any process."""
        return int(quick.kv739_client_view_token(self._current_handle())) or None
