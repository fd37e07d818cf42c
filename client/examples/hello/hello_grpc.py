"""Puts and gets a key over gRPC. The argument is the address of a server."""

import sys

import grpc
from kv739.v1.kv_pb2 import GetRequest, PutRequest
from kv739.v1.kv_pb2_grpc import KeyValueStub

kv = KeyValueStub(grpc.insecure_channel(sys.argv[1]))
kv.Put(PutRequest(key=b"greeting", value=b"hello from Python", forward=True), timeout=5)
print(kv.Get(GetRequest(key=b"greeting", forward=True), timeout=5).value.decode())
