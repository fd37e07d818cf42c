#!/usr/bin/python3
"""Sends the same random subscriptions and messages to redis-server and to a cluster."""

import random
import unittest

import fixture
import resp
import servers
from fixture import OPTIONS

CHANNELS = ["a", "ab", "b", "a*", "", b"\0\xff\r\n"]
PATTERNS = ["a*", "?", "[ab]", "a\\*", "*b"]


def play(subscriber_port, publisher_port, seed):
    """Yields each command with all that it causes."""
    source = random.Random(seed)

    def some(words):
        return source.choices(words, k=source.randint(1, 3))

    with (resp.Connection(subscriber_port) as subscriber,
          resp.Connection(publisher_port) as publisher):
        subscriber.call("HELLO", 2 + seed % 2)
        yield "start", subscriber.call("SUBSCRIBE", "end-of-step")
        for step in range(40):
            own = source.choice([
                ["SUBSCRIBE", *some(CHANNELS)], ["UNSUBSCRIBE", *some(CHANNELS)],
                ["PSUBSCRIBE", *some(PATTERNS)], ["PUNSUBSCRIBE", *some(PATTERNS)],
                ["SSUBSCRIBE", *some(CHANNELS)], ["SUNSUBSCRIBE", *some(CHANNELS)],
                ["PING", "text"], ["GET", "k"]])
            subscriber.send(resp.encode(*own))
            yield own, [subscriber.read() for _ in own[1:]]
            publish = [source.choice(["PUBLISH", "SPUBLISH"]), source.choice(CHANNELS), step]
            script = ["EVAL", "redis.call(unpack(ARGV))", 0]
            other = source.choice([
                [publish], [script + publish], [["PUBSUB", "NUMSUB", *some(CHANNELS)]],
                [["MULTI"], ["RPUSH", f"list{seed}", step], publish, ["EXEC"]],
                [["PUBSUB", "SHARDNUMSUB", *some(CHANNELS)]], [["PUBSUB", "SHARDCHANNELS", "ab"]],
                [["PUBSUB", "NUMPAT"]], [["PUBSUB", "CHANNELS", "ab"]]])
            yield other, publisher.pipeline(*other)
            publisher.call("PUBLISH", "end-of-step", "")
            received = []
            while "end-of-step" not in (message := repr(subscriber.read())):
                received.append(message)
            yield other, sorted(received)
    fixture.wait_for("the subscriber to be gone", lambda: is_idle(publisher_port))


def is_idle(port):
    with resp.Connection(port) as connection:
        return connection.call("PUBSUB", "CHANNELS") == []


class Messages(unittest.TestCase):
    def test_replies_and_messages_are_equal(self):
        with servers.redis() as redis, servers.kv739(OPTIONS.build, groups=3) as cluster:
            for seed, port in enumerate(cluster.redis_ports * OPTIONS.rounds):
                for expected, actual in zip(list(play(redis, redis, seed)),
                                            list(play(port, port, seed)), strict=True):
                    self.assertEqual(actual, expected, f"seed {seed}")
            with resp.Connection(port) as publisher, resp.Connection(port) as subscriber:
                subscriber.call("SUBSCRIBE", "other")
                for channel in range(60):
                    publisher.call("PUBLISH", channel, "before")
                    self.assertEqual(subscriber.call("SUBSCRIBE", channel)[0], b"subscribe")
                    publisher.call("PUBLISH", channel, "after")
                    self.assertEqual(subscriber.read()[2], b"after")


if __name__ == "__main__":
    fixture.run_tests(rounds=1)
