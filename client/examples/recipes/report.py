"""Adds up the accounts of transfer.py in a view, while they change."""

import kv739

with kv739.connect() as client, client.view() as view:
    client.transaction(then=[kv739.Operation.incr("account/ada", -5),
                             kv739.Operation.incr("account/bob", 5)])
    print(sum(int(value) for _, value in view.items("account/")), view.get("account/ada"))
