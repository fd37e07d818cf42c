// Decides when each request of a batch starts, and which are skipped after a
// failure. Requests on different keys do not wait for each other. On one key, a
// write waits until all earlier requests have ended, and a read until all
// earlier writes have. It only computes; not thread-safe.
#ifndef KV739_KV_REQUEST_BATCH_RUN_H_
#define KV739_KV_REQUEST_BATCH_RUN_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "kv/request/request.h"

namespace kv739::kv {

class BatchRun {
 public:
  enum Lane : uint8_t { kReads, kWrites, kBlindWrites };
  struct Options {
    std::array<size_t, 3> in_flight = {};  // the bound of each lane
    // Gets the code of a request. Returns the code with which the later ones on
    // its key are skipped, or kOk if they run. Null: all run.
    Code (*skip_after)(Code) = nullptr;
  };

  explicit BatchRun(const Options& options) : options_(options) {}

  // Returns the request's number. Numbers count from 0, but those of requests
  // that have ended are used again, so a stream needs bounded memory.
  size_t Add(absl::string_view key, Lane lane);
  // A request that is in flight from now on, until End().
  std::optional<size_t> Next();
  // The result of a request from Next() that must not be sent.
  std::optional<Result> Skipped(size_t i) const;
  void End(size_t i, Code code = Code::kOk);

  // The requests that have not ended.
  size_t open() const { return items_.size() - unused_.size(); }
  bool done() const { return open() == 0; }

 private:
  static constexpr size_t kNone = SIZE_MAX;

  struct Item {
    // Saves a copy of the key. After a collision, two keys would count as one.
    size_t key_hash = 0;
    size_t next = kNone;  // on the same key
    Lane lane = kReads;
  };
  struct Key {
    size_t waiting = kNone;  // the first item that is not released
    size_t last = kNone;
    size_t released = 0;  // items that have not ended
    bool writing = false;
  };

  void Release(Key* key);

  Options options_;  // its bounds are lowered by what is in flight
  std::vector<Item> items_;
  std::vector<size_t> unused_;
  absl::flat_hash_map<size_t, Key> keys_;
  absl::flat_hash_map<size_t, Result> skipped_;
  std::array<std::deque<size_t>, 3> ready_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_BATCH_RUN_H_
