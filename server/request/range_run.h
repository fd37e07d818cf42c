// Counts or deletes a range for one request of HTTP or gRPC. A run always
// makes progress, stops after a bounded time, and says where to continue.
//
// Threads: any. The caller is asked and answered on other threads, or at once
// if the run is rejected.
#ifndef KV739_SERVER_REQUEST_RANGE_RUN_H_
#define KV739_SERVER_REQUEST_RANGE_RUN_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "kv/request/key_walk.h"
#include "server/request/dispatcher.h"

namespace kv739::server {

struct RangeTask {
  kv::KeyWalk::Kind kind = kv::KeyWalk::Kind::kCount;
  kv::ScanRequest range;  // only its bounds count
  bool stale = false;
  absl::Duration time_left = absl::InfiniteDuration();  // of the caller
  kv::Options options = {};                             // of each read
};

struct RangeProgress {
  uint64_t keys = 0;  // counted or deleted
  bool more = false;
  std::string next_key;  // with `more`: the next run's `from`
  kv::RangeMethod method = kv::RangeMethod::kTag;
};

class RangeCaller {
 public:
  enum class State : uint8_t {
    kWaiting,
    kLeaving,  // may be gone: the run ends with the current page
    kGone,
  };

  virtual ~RangeCaller() = default;
  virtual State state() const = 0;
  // Exactly one of these is called. After a failure other than kUnknown,
  // nothing was deleted.
  virtual void OnProgress(const RangeProgress& progress) = 0;
  virtual void OnFailure(const kv::Result& failure) = 0;
};

// A deletion needs the role writer for the common prefix of the whole range.
void RunRange(const Dispatcher* dispatcher, const Sender& sender,
              const RangeTask& task, std::shared_ptr<RangeCaller> caller);

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_RANGE_RUN_H_
