// A command that runs below a guard process (guard.h), as kv739 sees it.
#ifndef KV739_CLIENT_COMMAND_GUARDED_COMMAND_H_
#define KV739_CLIENT_COMMAND_GUARDED_COMMAND_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/command/guard.h"
#include "kv/base/descriptor.h"

namespace kv739::command {

class GuardedCommand {
 public:
  struct Launch {
    std::vector<std::string> words;      // not empty
    std::vector<std::string> variables;  // "NAME=value", beside ours
    absl::Duration max_silence;          // as in GuardPlan
    absl::Duration grace;
  };

  absl::Status Start(Launch launch);
  // Never blocks.
  void Send(const GuardOrder& order) const;
  // Readable once Wait() would not block.
  int descriptor() const { return socket_->get(); }
  // Call it once after a successful Start().
  GuardReport Wait();

 private:
  std::optional<kv::Descriptor> socket_;
  pid_t guard_ = -1;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_GUARDED_COMMAND_H_
