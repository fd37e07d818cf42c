// Operations that wait for a turn, oldest first. Mostly all are taken at once,
// and then none is moved.
#ifndef KV739_SERVER_REPLICA_OPERATION_QUEUE_H_
#define KV739_SERVER_REPLICA_OPERATION_QUEUE_H_

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "server/base/operation.h"

namespace kv739::server {

class OperationQueue {
 public:
  size_t size() const { return operations_.size() - taken_; }
  bool empty() const { return size() == 0; }
  absl::Span<const Operation> waiting() const {
    return absl::MakeConstSpan(operations_).subspan(taken_);
  }

  void Add(Operation&& operation) {
    // Growing moves all of them, and a batch is usually like the one before.
    if (operations_.capacity() == 0) operations_.reserve(last_batch_);
    operations_.push_back(std::move(operation));
  }
  void Add(std::vector<Operation> operations) {
    if (operations_.empty()) {
      operations_ = std::move(operations);
      return;
    }
    std::ranges::move(operations, std::back_inserter(operations_));
  }

  // The others keep their order.
  template <typename Predicate>
  std::vector<Operation> TakeIf(Predicate wanted) {
    const auto first = operations_.begin() + static_cast<ptrdiff_t>(taken_);
    const auto some = std::stable_partition(
        std::find_if(first, operations_.end(), wanted), operations_.end(),
        [&wanted](const Operation& operation) { return !wanted(operation); });
    std::vector<Operation> taken(std::make_move_iterator(some),
                                 std::make_move_iterator(operations_.end()));
    operations_.erase(some, operations_.end());
    return taken;
  }

  std::vector<Operation> Take(size_t most = SIZE_MAX) {
    if (taken_ == 0 && most >= size()) {
      last_batch_ = size();
      return std::exchange(operations_, {});
    }
    const auto first = operations_.begin() + static_cast<ptrdiff_t>(taken_);
    const auto end = first + static_cast<ptrdiff_t>(std::min(most, size()));
    std::vector<Operation> some(std::make_move_iterator(first),
                                std::make_move_iterator(end));
    taken_ += some.size();
    // Not each time: a long queue would cost its length for every turn.
    if (taken_ >= size()) {
      operations_.erase(operations_.begin(), end);
      taken_ = 0;
    }
    return some;
  }

 private:
  std::vector<Operation> operations_;
  size_t taken_ = 0;  // so many at its front are gone
  size_t last_batch_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_OPERATION_QUEUE_H_
