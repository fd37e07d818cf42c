// What the frames kOperations and kResults carry
// (docs/internals/client_protocol.md): how many there are, as a varint, and
// then each.
//
// All strings here are views: of what is to be written, or into the payload.
#ifndef KV739_KV_NET_OPERATION_FRAMES_H_
#define KV739_KV_NET_OPERATION_FRAMES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/coding.h"

namespace kv739 {

struct FramedOperation {
  enum class Kind : uint8_t {  // the numbers are on the wire
    kGet = 1,
    kPut = 2,
    kDelete = 3,
    kAppend = 4,
    kCompareAndSwap = 5,
    kCompareAndDelete = 6,
    kOpenSession = 7,
    kScan = 8,
  };

  Kind kind = Kind::kGet;
  bool stale = false;
  bool without_values = false;  // a put without the old one, a scan of keys
  // The session is that of `asker`, not of the server that forwards the write.
  // Only for servers that know feature level 2.
  bool askers_session = false;
  uint64_t tag = 0;
  uint32_t timeout_ms = 0;  // that the caller still waits; 0: for ever
  absl::string_view asker;  // for whom a server forwards it; "": for nobody
  absl::string_view key;    // of a scan: where it begins
  // Writes.
  absl::string_view value;
  uint64_t session = 0;
  uint64_t sequence = 0;
  uint64_t floor = 0;
  uint64_t expected = 0;
  // kOpenSession.
  uint64_t group = 0;
  // kScan.
  absl::string_view prefix;
  uint32_t slot = 0;
  uint32_t max_keys = 0;
  uint32_t max_bytes = 0;

  bool operator==(const FramedOperation&) const = default;
};

struct FramedPage {
  struct Entry {
    absl::string_view key;
    absl::string_view value;
    uint64_t version = 0;
    bool operator==(const Entry&) const = default;
  };
  std::vector<Entry> entries;
  bool more = false;
  uint32_t next_slot = 0;
  absl::string_view next_from;

  bool operator==(const FramedPage&) const = default;
};

struct FramedResult {
  uint64_t tag = 0;
  uint8_t code = 0;  // kv739.v1.ErrorCode
  // When that is 0.
  bool found = false;
  bool swapped = false;
  uint64_t version = 0;
  uint64_t session = 0;
  absl::string_view value;
  std::optional<FramedPage> page;
  // Otherwise, as in kv739.v1.Error.
  bool settled = false;
  absl::string_view message;
  absl::string_view leader;
  uint64_t map_epoch = 0;

  bool operator==(const FramedResult&) const = default;
};

void AppendFramed(const FramedOperation& operation, std::string* out);
void AppendFramed(const FramedResult& result, std::string* out);
// Into one that is new. False: the next bytes are none.
bool ReadFramed(kv::Reader* in, FramedOperation* out);
bool ReadFramed(kv::Reader* in, FramedResult* out);

}  // namespace kv739

#endif  // KV739_KV_NET_OPERATION_FRAMES_H_
