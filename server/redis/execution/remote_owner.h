// A batch that one server sends to the leader of its first key, as a
// kv::Action::kRedisBatch (docs/internals/redis.md).
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_EXECUTION_REMOTE_OWNER_H_
#define KV739_SERVER_REDIS_EXECUTION_REMOTE_OWNER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "kv/request/transaction.h"
#include "server/base/operation.h"
#include "server/redis/commands/job_codec.h"
#include "server/redis/workspace/job_owner.h"

namespace kv739::redis {

// The request's value. The jobs follow, and their age in seconds unless it is
// 0.
struct BatchHeader {
  std::string settings;    // of EngineOptions
  bool is_shared = false;  // by connections, which can still be tried alone
  uint64_t server_id = 0;  // of EngineOptions
  static auto Fields(auto& self) {
    return std::tie(self.settings, self.is_shared, self.server_id);
  }
};

// The result's value, and the answer of a receipt, so a stored format.
struct BatchOutcome {
  // Only with kRan has any job taken effect.
  enum class End : uint8_t {
    kRan,
    kUnavailable,
    kRepliesTooLarge,
    kOtherSettings,
    kLast = kOtherSettings,
  };

  End end = End::kRan;
  std::vector<std::string>
      replies;  // of the first jobs; the others did not run
  JobEffects effects;
  std::string message;  // of kUnavailable
  static auto Fields(auto& self) {
    return std::tie(self.end, self.replies, self.effects, self.message);
  }
};

// The leader's handle of such a request. The request has one sequence in its
// session, so it ends with the first commit that has any of its jobs, and its
// server sends the others again. If it is destroyed sooner, its outcome is
// reported as unknown.
class RemoteOwner final : public JobOwner {
 public:
  // Called once, unless it is destroyed first. An operation that still has its
  // sink must be settled by the log.
  using OnEnd = std::function<void(server::Operation)>;

  RemoteOwner(server::Operation request, OnEnd on_end)
      : request_(std::move(request)), on_end_(std::move(on_end)) {}
  RemoteOwner(const RemoteOwner&) = delete;
  RemoteOwner& operator=(const RemoteOwner&) = delete;
  ~RemoteOwner() override;

  server::Operation& request() { return request_; }
  uint64_t server_id = 0;  // of the sender
  uint64_t age_seconds = 0;

  Terms terms() const override {
    return {kv::kMaxReceiptBytes, /*has_receipts=*/true, request_.group,
            absl::Seconds(age_seconds)};
  }
  void AddReceipt(const Answers& answers,
                  kv::Transaction* commit) const override;
  void OnReceiptRejected() override { Settle(); }
  void OnAnswers(const Answers& answers) override;
  void OnFailure(absl::Span<const Job> jobs, size_t tried,
                 const kv::Result& failure) override;
  bool IsFull() const override { return ended_; }
  void TakeBack(Job /*job*/) override {}

  // Each of these ends the request, and only the first counts.
  void Answer(const BatchOutcome& outcome);
  // Any other code than kUnknown says that this attempt had no effect.
  void Reject(kv::Code code, std::string message,
              kv::Subcode subcode = kv::Subcode::kNone);
  // It has had no effect, and its session may know more.
  void Settle();

 private:
  void Deliver(kv::Result result);

  server::Operation request_;
  const OnEnd on_end_;
  bool ended_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_REMOTE_OWNER_H_
