// What the handler of a command on keys works with. A handler has no other
// effects, and its writes must not depend on what it only peeks at.
#ifndef KV739_SERVER_REDIS_WORKSPACE_KEY_CONTEXT_H_
#define KV739_SERVER_REDIS_WORKSPACE_KEY_CONTEXT_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/redis/workspace/job.h"
#include "server/redis/workspace/workspace.h"

namespace kv739::redis {

// What the commands of one pass over a batch share.
struct Pass {
  // As the function in backend.h.
  std::string CheckPermission(const Identity& identity, absl::string_view key,
                              bool writes) const;

  Backend* backend = nullptr;  // in the server
  const EngineOptions* options = nullptr;
  absl::Time now;
  Workspace* keys = nullptr;
  ScriptPass* scripts = nullptr;  // in the Lua process

  size_t max_reply_bytes = 0;  // of one job, unless the pass is a replay
  bool adds = false;           // see Call
  bool needs_runner = false;   // a script was skipped, so the pass is void
  // If set, the current job must have no effect: its error.
  std::string abort;
  std::string unknown_command;  // the last that a script has called
  Lookups lookups;
  std::vector<std::string> limit_errors;  // that have not ended their job
  bool cuts = false;                      // see Batch
};

// SplitMix64.
inline uint64_t NextRandom(uint64_t* state) {
  uint64_t bits = *state += 0x9e3779b97f4a7c15;
  bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
  bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
  return bits ^ bits >> 31;
}

// The longest name of a key.
uint32_t MaxKeyBytes(const EngineOptions& options, Database database);
// Empty for a key that cannot exist.
std::string StoredKeyIfValid(const EngineOptions& options, Database database,
                             absl::string_view key);

class KeyContext {
 public:
  KeyContext(Pass* pass, const Identity* identity, const Call* call,
             Reply* reply)
      : pass_(*pass),
        identity_(*identity),
        call_(*call),
        reply_(*reply),
        random_(call->seed) {}

  // Calls the handler.
  void Run();

  Pass& pass() const { return pass_; }
  const Identity& identity() const { return identity_; }
  const Call& call() const { return call_; }
  Workspace& keys() const { return *pass_.keys; }
  Reply& reply() const { return reply_; }
  int64_t now_ms() const { return absl::ToUnixMillis(pass_.now); }

  size_t size() const { return call_.arguments.size(); }
  const std::string& operator[](size_t n) const { return call_.arguments[n]; }
  // Whether argument `n` is this word, ignoring case.
  bool Is(size_t n, absl::string_view word) const;
  std::string name() const;  // in lower case
  // The stored key of argument `n`, as the workspace takes it.
  std::string Key(size_t n) const {
    return StoredKeyIfValid(*pass_.options, call_.database, (*this)[n]);
  }
  uint64_t Random() { return NextRandom(&random_); }

  // As Workspace::Open(), for argument `n`. Null after replying with an error.
  kv::Collection* Open(size_t n, kv::ValueType type);
  kv::Collection* OpenToAdd(size_t n, kv::ValueType type) {
    return CheckNewKey(n) ? Open(n, type) : nullptr;
  }

  // Whether a resumable command may add one more element, after `reply_bytes`
  // that are not in reply() yet. If the pass cuts, that is sure to fit into the
  // limits. Otherwise only a lone command that is sure to fail stops.
  bool HasRoom(size_t reply_bytes) const;

  // These reply with the error if they return false.
  bool CheckNewKey(size_t n) const;
  bool CheckValueSize(size_t bytes) const;
  bool CheckString(const Value* value) const;  // null passes
  bool ReadInteger(size_t n, int64_t* number) const;
  bool ReadAtLeast(size_t n, int64_t least, absl::string_view error,
                   int64_t* number) const;
  bool Fail(absl::string_view error) const {
    reply_.Error(error);
    return false;
  }

 private:
  Pass& pass_;
  const Identity& identity_;
  const Call& call_;
  Reply& reply_;
  uint64_t random_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_KEY_CONTEXT_H_
