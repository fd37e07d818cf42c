// The clock, the randomness and the cluster, as a backup or a restore sees
// them. The program and the simulator each implement it. One thread calls it.
#ifndef KV739_CLIENT_BACKUP_ENVIRONMENT_H_
#define KV739_CLIENT_BACKUP_ENVIRONMENT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "kv/request/request.h"

namespace kv739::backup {

struct Progress {
  enum class Phase : uint8_t {
    kCopying,    // a base; in slots
    kVerifying,  // reading the files; in slots
    kWriting,    // a restore; in slots
    kDeleting,   // what a restore replaces; in slots
    kCounting,   // the replicas count their keys; no total
    kFollowing,  // no total
  };
  Phase phase = Phase::kCopying;
  uint64_t done = 0;
  uint64_t total = 0;
  uint64_t keys = 0;   // in this phase so far
  uint64_t bytes = 0;  // of keys and values
};

// A restore point that was written.
struct PointInfo {
  uint64_t number = 0;
  uint64_t unix_ms = 0;
  std::string manifest;   // the file's name
  bool verified = false;  // the files were compared with the replicas' counts
};

inline constexpr uint64_t kMaxClockSkewMs = 5000;  // without a warning

// What the servers report through their admin API; empty if none responds.
struct ServerSurvey {
  std::vector<uint64_t> earlier_generations;  // from before recoveries
  uint64_t clock_skew_ms = 0;  // between this host and the closest server
};

class Environment {
 public:
  struct Completion {
    uint64_t id = 0;
    kv::Result result;
  };

  virtual ~Environment() = default;

  virtual uint64_t NowMicros() = 0;  // monotonic
  virtual uint64_t WallMillis() = 0;
  virtual uint64_t Random() = 0;

  // Does what client::Client does: routes, adds a session to a write, and
  // retries until the timeout. Each request completes exactly once.
  virtual void Send(uint64_t id, kv::Request request, uint32_t timeout_ms) = 0;
  // Returns as soon as any request has completed, at `until_micros`, or once
  // when stop_requested() becomes true.
  virtual std::vector<Completion> Wait(uint64_t until_micros) = 0;
  // By a signal. The work then ends within a few seconds.
  virtual bool stop_requested() = 0;
  // May block for a few seconds.
  virtual ServerSurvey SurveyServers() { return {}; }

  // For the operator. OnProgress() is called often.
  virtual void OnProgress(const Progress& /*progress*/) {}
  virtual void OnPoint(const PointInfo& /*point*/) {}
  virtual void OnNote(const std::string& /*line*/) {}
  virtual void OnWarning(const std::string& /*line*/) {}
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_ENVIRONMENT_H_
