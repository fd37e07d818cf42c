// Decides which operations of one message are taken: those that there is room
// for and that their caller may do. Used by gRPC's streams and by connections
// of lib739kv.
#ifndef KV739_SERVER_RPC_OPERATION_INTAKE_H_
#define KV739_SERVER_RPC_OPERATION_INTAKE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/auth/access.h"
#include "server/base/operation.h"
#include "server/request/result_queue.h"

namespace kv739::server {

class OperationIntake {
 public:
  // `room`: what ResultQueue::Admit() has said. The others outlive it.
  OperationIntake(const Access* access, const Asker* sender,
                  const StreamLimits* limits, uint32_t room);

  // One of these two for each operation.
  // False: it is refused. `asker`: for whom it is forwarded, or "". Sets its
  // `session_caller`: the asker with `askers_session`, otherwise the sender.
  bool Takes(Operation& operation, absl::string_view asker = "",
             bool askers_session = false);
  void Refuse(const Operation& operation, ReplyCode code, std::string why);

  const absl::Status& sender_known() const { return sender_known_; }
  bool has_refused() const { return !admitted_.empty() || !beyond_.empty(); }
  void AnswerRefused(ResultQueue* results);

 private:
  absl::Status Check(Operation& operation, absl::string_view asker,
                     bool askers_session) const;

  const Access* const access_;
  const Asker* const sender_;
  const StreamLimits* const limits_;
  const absl::Status sender_known_;  // asked once for all of them
  const kv::SessionCaller sender_in_sessions_;
  uint32_t room_;
  // Refusals of operations within the room, and beyond it.
  std::vector<Reply> admitted_;
  std::vector<Reply> beyond_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_OPERATION_INTAKE_H_
