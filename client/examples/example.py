"""A tour of the Python module.

    python3 example.py localhost:50051
"""

import asyncio
import sys

import kv739


def count(client: kv739.Client, key: str) -> int:
    """Increments a counter that other clients may increment concurrently."""
    seen = client.read(key)
    while True:
        number = int(seen.value or 0) + 1
        seen = client.compare_and_swap(key, seen.version, str(number))
        if seen:
            return number


async def many(config: str) -> None:
    """Keeps a thousand operations in flight from one thread."""
    async with kv739.connect_async(config) as client:
        keys = [f"page/{i}" for i in range(1000)]
        await asyncio.gather(*(client.put(key, "x" * 100) for key in keys))
        sizes = [len(value) async for _, value in client.items("page/")]
        print(len(sizes), "pages of", sum(sizes), "bytes")


def main() -> None:
    config = sys.argv[1] if len(sys.argv) > 1 else "localhost:50051"
    with kv739.connect(config, timeout=10) as client:
        print("visitor", count(client, "visitors"))
    asyncio.run(many(config))


if __name__ == "__main__":
    try:
        main()
    except kv739.Error as error:
        sys.exit(f"{error}{' (it may have taken effect)' if error.maybe_applied else ''}")
