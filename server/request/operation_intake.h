// Takes the operations of one message of a gRPC stream or of a lib739kv
// connection, as far as the connection has room for them, and collects the
// rejections.
#ifndef KV739_SERVER_RPC_OPERATION_INTAKE_H_
#define KV739_SERVER_RPC_OPERATION_INTAKE_H_

#include <cstdint>
#include <vector>

#include "server/base/operation.h"
#include "server/request/dispatcher.h"
#include "server/request/result_queue.h"

namespace kv739::server {

class OperationIntake {
 public:
  // A decoded step takes up to 30 times the bytes that it has in a frame.
  static constexpr size_t kMaxTransactionParts = 1 << 18;

  // `room`: what ResultQueue::Admit() has said. The others outlive it.
  OperationIntake(const Dispatcher* dispatcher, Dispatcher::Batch* batch,
                  const StreamLimits* limits, uint32_t room)
      : dispatcher_(dispatcher), batch_(batch), limits_(limits), room_(room) {}

  // One of these two for each operation.
  void Take(const Sender& sender, Operation&& operation);
  void Refuse(kv::Result rejection);

  bool has_refused() const { return !admitted_.empty() || !beyond_.empty(); }
  void AnswerRefused(ResultQueue* results);

 private:
  const Dispatcher* const dispatcher_;
  Dispatcher::Batch* const batch_;
  const StreamLimits* const limits_;
  uint32_t room_;
  size_t transaction_parts_ = 0;
  // Refusals of operations within the room, and beyond it.
  std::vector<kv::Result> admitted_;
  std::vector<kv::Result> beyond_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_OPERATION_INTAKE_H_
