#!/usr/bin/python3
"""Decrypts a data directory without kv739, following docs/internals/encryption_format.md.

    tests/integration/security/decrypt.py DATA_DIRECTORY OUTPUT_DIRECTORY KEY_FILE...

Each encrypted file is written under its own name. A WAL segment becomes the concatenation of its
payloads. It needs python3-cryptography and libxxhash.
"""

import ctypes
import hmac
import struct
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

BLOCK = 4096
_XXH3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
_XXH3.restype = ctypes.c_uint64
_XXH3.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]


def xxh3(data: bytes, seed: int = 0) -> bytes:
    return struct.pack("<Q", _XXH3(data, len(data), seed))


def key_id(key: bytes) -> bytes:
    return hmac.digest(key, b"kv739 storage key id", "sha256")[:8]


def file_cipher(keys: Sequence[bytes], file: bytes, id_at: int) -> AESGCM:
    """In both kinds of header, the salt and a checksum follow the key ID."""
    end = id_at + 8 + 32
    if file[end:end + 8] != xxh3(file[:end]):
        raise ValueError("the header is corrupt")
    for key in keys:
        if key_id(key) == file[id_at:id_at + 8]:
            return AESGCM(hmac.digest(key, file[:end], "sha256"))
    raise ValueError(f"key {file[id_at:id_at + 8].hex()} is missing")


def nonce(offset: int) -> bytes:
    return struct.pack("<QI", offset, 0)


def frames(keys: Sequence[bytes], file: bytes) -> Iterator[bytes]:
    cipher, at, used = file_cipher(keys, file, 12), BLOCK, len(file.rstrip(b"\0"))
    while at + 4 <= used:
        length, complement = struct.unpack_from("<HH", file, at)
        if length ^ complement != 0xffff:
            raise ValueError(f"the length at offset {at} is corrupt")
        end = at + 4 + length + 16
        if end > len(file):
            return
        yield cipher.decrypt(nonce(at), file[at + 4:end], file[at:at + 4])
        at = end


def record_checksum(segment: bytes, at: int, size: int) -> bytes:
    seed = int.from_bytes(xxh3(segment[16:32]), "little") ^ at * 0x9e3779b97f4a7c15 % 2**64
    return xxh3(segment[at + 8:at + size], seed)


def records(segment: bytes) -> Iterator[tuple[int, int, int]]:
    """The offset, payload length and padded size of each record with a valid checksum."""
    at = BLOCK
    while at + 48 <= len(segment):
        length = int.from_bytes(segment[at + 8:at + 12], "little")
        size = (48 + length + 7) // 8 * 8
        if segment[at:at + 8] != record_checksum(segment, at, size):
            return
        yield at, length, size
        at += size


def payloads(keys: Sequence[bytes], segment: bytes) -> Iterator[bytes]:
    cipher = file_cipher(keys, segment, 56)
    for at, length, _ in records(segment):
        yield cipher.decrypt(nonce(at), segment[at + 48:at + 48 + length], segment[at + 8:at + 48])


def decrypt(keys: Sequence[bytes], file: bytes) -> bytes | None:
    """None for a file that is not encrypted."""
    if file.startswith(b"kv739enc\1\0\0\0"):
        return b"".join(frames(keys, file))
    if file.startswith(b"kv739wal\3\0\0\0"):
        return b"".join(payloads(keys, file))
    return None


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    data, output, *key_files = map(Path, sys.argv[1:])
    keys = [bytes.fromhex(path.read_text()) for path in key_files]
    for path in filter(Path.is_file, data.rglob("*")):
        if (content := decrypt(keys, path.read_bytes())) is not None:
            target = output / path.relative_to(data)
            target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            target.write_bytes(content)


if __name__ == "__main__":
    main()
