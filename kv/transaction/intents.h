// The keys that prepared transactions hold. Not thread-safe.
#ifndef KV739_KV_TRANSACTION_INTENTS_H_
#define KV739_KV_TRANSACTION_INTENTS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/format/control.h"

namespace kv739::kv {

struct KeyUse {
  absl::string_view key;
  bool exclusive = false;  // either branch writes it
};
// Each key once, in key order. The views point into the transaction.
std::vector<KeyUse> KeysOf(const Transaction& transaction);

// A group's part of a transaction, between its Prepare and its Finish.
struct Prepared : Prepare {
  explicit Prepared(Prepare prepare)
      : Prepare(std::move(prepare)), keys(KeysOf(part)) {}
  Prepared(const Prepared&) = delete;
  Prepared& operator=(const Prepared&) = delete;

  const std::vector<KeyUse> keys;
  raft::Index index;          // of its entry
  Version first_version = 0;  // of the writes of either branch
  uint64_t bytes = 0;         // of its record
  uint64_t finish_bytes = 0;  // the most disk space that its Finish takes
};
std::string EncodePrepared(const Prepared& prepared);
// Null if the record is malformed.
std::shared_ptr<Prepared> DecodePrepared(raft::Index index,
                                         absl::string_view record);

class Intents {
 public:
  struct Holder {
    const Prepared* prepared = nullptr;
    bool exclusive = false;
  };

  bool empty() const { return by_key_.empty(); }
  // `prepared` must live until it is removed.
  void Add(const Prepared* prepared);
  void Remove(const Prepared* prepared);

  absl::Span<const Holder> HoldersOf(absl::string_view key) const;
  bool Blocks(const KeyUse& use) const;

 private:
  absl::flat_hash_map<std::string, absl::InlinedVector<Holder, 1>> by_key_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_TRANSACTION_INTENTS_H_
