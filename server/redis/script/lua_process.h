// A child process that runs Lua. It is a new execution of this program's file,
// so it has none of the server's memory, descriptors or environment, and an
// upgrade that replaces the file does not affect it.
#ifndef KV739_SERVER_REDIS_SCRIPT_LUA_PROCESS_H_
#define KV739_SERVER_REDIS_SCRIPT_LUA_PROCESS_H_

#include <sys/types.h>

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "server/redis/script/channel.h"
#include "server/redis/script/script_pool.h"

namespace kv739::redis {

class LuaProcess {
 public:
  // The process is killed when the calling thread ends.
  static absl::StatusOr<std::unique_ptr<LuaProcess>> Start(
      const ScriptLimits& limits);
  LuaProcess(const LuaProcess&) = delete;
  LuaProcess& operator=(const LuaProcess&) = delete;
  ~LuaProcess();

  // Its system calls block for at most 20 ms.
  ScriptChannel& channel() { return channel_; }
  pid_t pid() const { return pid_; }
  absl::Duration CpuTime() const;  // zero if it has ended
  // The resident memory that belongs to no file; zero if it is unknown.
  uint64_t PrivateBytes() const;
  // Kills it unless it has ended. Returns the status of waitpid().
  int Stop();

 private:
  LuaProcess(int input, int output)
      : input_(input), output_(output), channel_(input, output) {}

  const int input_;
  const int output_;
  ScriptChannel channel_;
  pid_t pid_ = 0;
  int statm_ = -1;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_LUA_PROCESS_H_
