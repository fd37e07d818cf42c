// The headers and frames of encrypted files, and the header of an encrypted WAL
// segment. Promises: no input ends the process, and a changed file gives an
// error or a part of its own content, never other bytes.
#include <cstring>
#include <string>

#include "absl/strings/match.h"
#include "kv/base/checksum.h"
#include "kv/store/encryption.h"
#include "server/wal/segment.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/security/test_keys.h"

namespace kv739::fuzz {
namespace {

void RepairHeaderChecksum(size_t at, std::string* bytes) {
  if (bytes->size() < at + sizeof(uint64_t)) return;
  const uint64_t checksum = kv::ChecksumOf({bytes->data(), at});
  std::memcpy(bytes->data() + at, &checksum, sizeof checksum);
}

// Most changes are aimed at the first bytes, where the fields are.
void DamageStart(Input* in, std::string* bytes) {
  std::string start = bytes->substr(0, 112);
  Damage(in, &start);
  bytes->replace(0, 112, start);
}

void FramedFile(Input* in) {
  const kv::Keyring keys = test::Converting('a', 'b');
  // The salt is fixed, so that an input always does the same.
  std::string file = std::string("kv739enc\1\0\0\0", 12) + keys.current_id();
  file.resize(52, 's');
  const kv::FileCipher cipher(keys.current.value(), file);
  file.resize(kv::kFrameBytes);
  RepairHeaderChecksum(52, &file);
  std::string content;
  for (uint64_t appends = in->Below(4); appends > 0; --appends) {
    const std::string part(in->Below(40) * 150 + in->Byte(),
                           static_cast<char>(in->Byte()));
    kv::AppendFrames(cipher, file.size(), part, &file);
    content += part;
  }
  const std::string whole = file;
  const bool grows = in->Bool();
  if (in->Bool()) {
    DamageStart(in, &file);
    if (in->Bool()) RepairHeaderChecksum(52, &file);
  } else {
    std::string frames = file.substr(kv::kFrameBytes);
    Damage(in, &frames);
    frames.append(in->Below(4) * 512, '\0');
    file.replace(kv::kFrameBytes, std::string::npos, frames);
  }
  const auto read = kv::DecryptFile(keys, "file", file, grows);
  KV739_FUZZ_CHECK(file != whole || (read.ok() && *read == content),
                   "an intact file is not read");
  KV739_FUZZ_CHECK(read.ok() ? absl::StartsWith(content, *read)
                             : absl::IsDataLoss(read.status()) ||
                                   absl::IsFailedPrecondition(read.status()),
                   "other content, or an unexpected error");
}

void EncryptedSegmentHeader(Input* in) {
  std::string block(wal::kBlockBytes, '\0');
  wal::EncodeSegmentHeader(
      {in->Number(), in->Number(), in->Number(), wal::kEncryptedFormat,
       in->Number(), std::string(kv::kKeyIdBytes, 'k'),
       std::string(kv::kSaltBytes, 's')},
      block.data());
  DamageStart(in, &block);
  if (in->Bool()) block.resize(in->Byte());
  if (in->Bool()) RepairHeaderChecksum(48, &block);
  if (in->Bool()) RepairHeaderChecksum(wal::kKeyedBytes, &block);
  const auto header = wal::DecodeSegmentHeader(block);
  if (!header.ok() || header->version != wal::kEncryptedFormat) return;
  std::string again(wal::kBlockBytes, '\0');
  wal::EncodeSegmentHeader(*header, again.data());
  KV739_FUZZ_CHECK(
      absl::StartsWith(block, again.substr(0, wal::kKeyedBytes + 8)),
      "a header has two encodings");
}

}  // namespace

KV739_FUZZ_TARGET(encrypted_files, 5000) {
  Input in(bytes);
  if (in.Bool()) return EncryptedSegmentHeader(&in);
  FramedFile(&in);
}

}  // namespace kv739::fuzz
