"""Configuration that reloads.

configurations() yields all settings, and again after each change. It never yields a partial
listing, and once started survives any outage. Keep settings that must change together in one key.
"""

import logging
from collections.abc import Iterator

import kv739


def configurations(client: kv739.Client, prefix: str) -> Iterator[dict[str, str]]:
    settings: dict[str, str] = {}
    complete = False
    with client.watch(prefix=prefix, list=True, relist=True) as watch:
        while True:
            try:
                event = next(watch)
            except kv739.Error as error:
                if not error.retryable:
                    raise
                logging.warning("the settings may be out of date: %s", error)
                continue
            name = event.key.decode()[len(prefix):]
            if event.type == "reset":
                settings, complete = {}, False
            elif event.type == "synced":
                complete = True
            elif event.value is None:  # deleted or expired
                settings.pop(name, None)
            else:
                settings[name] = event.value.decode()
            if complete:
                yield dict(settings)


with kv739.connect() as client:
    client.set("config/color", "blue")
    current = configurations(client, "config/")
    print(next(current))
    client.set("config/banner", "sale", ttl=0.5)
    print(next(current))
    print(next(current))  # waits until the banner expires
