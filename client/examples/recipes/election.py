"""Two candidates compete for a job, and either may win first.

The winner guards each write with its fencing token, and competes again if it loses the lock.
A plain lock, client.lock, is used in the same way as client.elect.
"""

import asyncio
import logging

import kv739
from kv739 import Operation


async def lead(client: kv739.AsyncClient, name: str) -> bool:
    """Returns False if the lock is lost before the work is done."""
    async with client.elect("leader/mailer", name, ttl=10) as term:
        print("the leader is", (await client.get("leader/mailer") or b"").decode())
        for _ in range(3):
            work = Operation.append("mailer/log", name + " ")
            if not await client.transaction(if_=[term.guard], then=[work]):
                return False
            if await term.wait_lost(timeout=0.1):  # pauses, but not beyond a loss
                return False
    return True


async def candidate(client: kv739.AsyncClient, name: str) -> None:
    while True:
        try:
            if await lead(client, name):
                return
        except kv739.Error as error:
            if not error.retryable:
                raise
            logging.warning("%s is not the leader: %s", name, error)
            await asyncio.sleep(1)


async def main() -> None:
    async with kv739.connect_async() as client:
        await asyncio.gather(candidate(client, "node-1"), candidate(client, "node-2"))
        print((await client.get("mailer/log") or b"").decode())


asyncio.run(main())
