// What the Redis front end, backups and the command add to a request. An
// extended request may name long keys and pages, store the root of a
// collection, and be a larger transaction. No public call makes one.
#ifndef KV739_KV_REQUEST_EXTENSION_H_
#define KV739_KV_REQUEST_EXTENSION_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>

#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "kv/base/types.h"

namespace kv739::kv {

struct Extension {
  // What a transaction does to a reservation (docs/internals/redis.md). One
  // that is not granted makes its comparisons fail.
  enum class Reserve : uint8_t {
    kNo,
    kWait,   // a read reserves its keys, in order of arrival
    kTry,    // the same for a holder that may have others
    kEnd,    // the reservation ends with this transaction
    kRenew,  // these two do not run the transaction
    kRelease,
    // A large transaction is prepared in pieces, which must all succeed. The
    // request's key chooses their home (docs/internals/data_model.md).
    kPiece,
    kCommitPieces,  // of its own transaction, only the receipts count
    kLast = kCommitPieces,
  };

  KeyKinds kinds = KeyKinds::kLong;  // of a scan, a range or a watch
  // Only servers may set the rest.
  bool only_removes = false;  // so full disks and quotas accept it
  Reserve reserve = Reserve::kNo;
  uint64_t holder = 0;
  uint64_t since_unix_ms = 0;  // the holder's first attempt
  uint64_t pieces = 0;  // before this request; frames add it only to those

  bool IsOfPieces() const { return reserve >= Reserve::kPiece; }
  static auto Fields(auto& self) {
    return std::tie(self.kinds, self.only_removes, self.reserve, self.holder,
                    self.since_unix_ms);
  }
};

inline std::shared_ptr<const Extension> Extend(const Extension& fields = {}) {
  return std::make_shared<const Extension>(fields);
}

// The body of Action::kAwait. The leader answers with the key's version, and
// its value if that is a root: when the key is a collection of another version,
// or after Request::wait_ms. It may answer sooner, and the answer may be stale.
struct AwaitedVersion {
  Version version = 0;
  static auto Fields(auto& self) { return std::tie(self.version); }
};
inline std::string EncodeBody(const AwaitedVersion& body) {
  return EncodeFields(body);
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_EXTENSION_H_
