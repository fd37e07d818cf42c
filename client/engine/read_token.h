// What session reads need to know: for each slot, the highest version that this
// client has read or written there. It only computes. Not thread-safe.
#ifndef KV739_CLIENT_ENGINE_READ_TOKEN_H_
#define KV739_CLIENT_ENGINE_READ_TOKEN_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/request/request.h"

namespace kv739::client {

class ReadToken {
 public:
  // Counts the results of a slot that had no usable version.
  using Mark = uint32_t;
  struct Floor {
    kv::Version at_least = 0;  // kv::kLeaderVersion after such a result
    Mark mark = 0;
  };

  Floor FloorOf(kv::SlotFunction function, kv::Slot slot) const;
  // Takes in any finished request. `slot` is that of its key under `function`.
  // `mark` is that of its Floor, if it is a session read.
  void Observe(const kv::Request& request, const kv::Result& result,
               kv::SlotFunction function, kv::Slot slot, Mark mark);

  // URL-safe text with a checksum.
  std::string Export() const;
  // Adds what another client has seen. INVALID_ARGUMENT, with nothing changed,
  // for a text that Export() has not made.
  absl::Status Import(absl::string_view text);

  bool imported() const { return imported_; }

 private:
  struct Entry {
    kv::Version version = 0;
    Mark marked = 0;
    Mark cleared = 0;  // by the leader's answer
  };

  Entry& EntryOf(kv::SlotFunction function, kv::Slot slot);

  kv::SlotFunction function_ = kv::SlotFunction::kHash;
  bool imported_ = false;
  std::vector<Entry> entries_;  // by slot; empty until the first is set
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_READ_TOKEN_H_
