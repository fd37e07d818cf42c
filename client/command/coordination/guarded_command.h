// A command that runs below a guard process (guard.h), as kv739 sees it.
#ifndef KV739_CLIENT_COMMAND_COORDINATION_GUARDED_COMMAND_H_
#define KV739_CLIENT_COMMAND_COORDINATION_GUARDED_COMMAND_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/command/coordination/guard.h"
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
  // Sends a signal that kv739 has received to the command, unless it has it.
  void Forward(int signal) const;
  // Readable once Receive() would not block.
  int descriptor() const { return guard_.socket(); }
  GuardReport Receive() const;

 private:
  // A child process, which ends with this object, and a socket to it.
  class Child {
   public:
    ~Child();
    // `run` gets the child's end of the socket, and does not return. Sets errno
    // if it fails.
    bool Start(absl::FunctionRef<void(int)> run);
    int socket() const { return socket_ ? socket_->get() : -1; }

   private:
    std::optional<kv::Descriptor> socket_;
    pid_t pid_ = -1;
  };

  Child guard_;
  Child witness_;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_COORDINATION_GUARDED_COMMAND_H_
