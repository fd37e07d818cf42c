"""Moves money between two accounts: both balances change, or neither does.

The receipt makes it safe to repeat a transfer after kv739.OutcomeUnknown or a crash, until the
receipt expires after 30 days.
"""

from datetime import timedelta

import kv739
from kv739 import Operation


def transfer(client: kv739.Client, receipt: str, source: str, target: str, amount: int) -> str:
    if source == target or amount <= 0:
        raise ValueError("invalid transfer")

    def move(values: dict[str, bytes | None]) -> list[Operation] | None:
        if values[receipt] is not None:
            return None  # already done
        left = int(values[source] or 0) - amount
        if left < 0:
            raise ValueError("insufficient funds")
        return [
            Operation.set(source, str(left)),
            Operation.set(target, str(int(values[target] or 0) + amount)),
            Operation.set(receipt, "done", ttl=timedelta(days=30)),
        ]

    return "moved" if client.update([source, target, receipt], move) else "already done"


with kv739.connect() as client:
    client.set("account/ada", "100")
    for receipt in ("receipt/a", "receipt/a", "receipt/b"):
        try:
            print(transfer(client, receipt, "account/ada", "account/bob", 70))
        except ValueError as error:
            print(error)
    assert client.get("account/ada") == b"30" and client.get("account/bob") == b"70"
