"""The gRPC service KVStore at the servers in SERVERS, beside the module in one process."""

import importlib
import os
import subprocess
import sys
import tempfile
import unittest
from typing import Any

import grpc

GENERATED = tempfile.TemporaryDirectory()
subprocess.run(
    ["protoc", "-I", "proto", f"--python_out={GENERATED.name}"]
    + [f"--grpc_python_out={GENERATED.name}", "kv739/kvstore/kvstore.proto"]
    + ["--plugin=protoc-gen-grpc_python=/usr/bin/grpc_python_plugin"],
    check=True,
)
sys.path.append(GENERATED.name)
kv739 = importlib.import_module("kv739")
pb = importlib.import_module("kv739.kvstore.kvstore_pb2")
services = importlib.import_module("kv739.kvstore.kvstore_pb2_grpc")

STUBS = [services.KVStoreStub(grpc.insecure_channel(a)) for a in os.environ["SERVERS"].split()]
TIMEOUT = 20


class KvStoreTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = kv739.connect(os.environ["CLUSTER"], timeout=TIMEOUT)
        self.addCleanup(self.client.close)

    def assert_rejected(self, method: Any, request: Any, text: str) -> None:
        with self.assertRaises(grpc.RpcError) as raised:
            method(request, timeout=TIMEOUT)
        self.assertEqual(raised.exception.code(), grpc.StatusCode.INVALID_ARGUMENT)
        self.assertIn(text, raised.exception.details())

    def test_any_server_puts_and_gets(self) -> None:
        for stub in STUBS:
            self.client.delete("foo")
            self.assertFalse(stub.Get(pb.GetRequest(key="foo")).exists)
            put = stub.Put(pb.PutRequest(key="foo", value="bar"))
            got = stub.Get(pb.GetRequest(key="foo"))
            self.assertEqual((got.exists, got.value, got.version), (True, "bar", put.version))
            self.assertEqual(self.client.read("foo").version, put.version)

    def test_any_text_is_a_value(self) -> None:
        for value in ("", "grüße\0 \U0001f511", "x" * 1_024_000):
            STUBS[0].Put(pb.PutRequest(key="text", value=value), timeout=TIMEOUT)
            got = STUBS[1].Get(pb.GetRequest(key="text"), timeout=TIMEOUT)
            self.assertTrue(got.exists and got.value == value)

    def test_a_binary_value_is_an_error(self) -> None:
        for value in (b"\xff", b"\xed\xa0\x80"):
            self.client.put("binary", value)
            for stub in STUBS:
                self.assert_rejected(stub.Get, pb.GetRequest(key="binary"), "not UTF-8")

    def test_the_limits_apply(self) -> None:
        for stub in STUBS:
            self.assert_rejected(stub.Get, pb.GetRequest(), "key")
            self.assert_rejected(stub.Put, pb.PutRequest(key="k" * 257), "256")
            self.assert_rejected(stub.Put, pb.PutRequest(key="k", value="x" * 1_024_001), "value")


if __name__ == "__main__":
    unittest.main()
