// Inquires at the other servers of the cluster file, round after round, at a
// cost that does not grow while the server waits.
//
// A reply is kept: a server that had not met this one cannot meet its earlier
// life afterwards. It is renewed about twice a second, however long the file
// is. A server that is too slow gets more time at the next attempt.
//
// One thread, which blocks for the replies.
#ifndef KV739_SERVER_JOIN_INQUIRIES_H_
#define KV739_SERVER_JOIN_INQUIRIES_H_

#include <cstddef>
#include <vector>

#include "absl/time/time.h"
#include "server/join/first_start.h"
#include "server/join/joining.h"

namespace kv739::server {

class Inquiries {
 public:
  // A round ends after this many servers have not responded.
  static constexpr size_t kFailuresPerRound = 8;

  // Both outlive it. The cluster file of `config` must not change.
  Inquiries(const MembershipConfig& config, const ServerQuestions& questions);

  // Asks the servers without a current reply, starting with the one that was
  // asked longest ago.
  void AskSome();
  // Asks those that AskSome() has skipped. False if there are none. A decision
  // to go on without a server needs this.
  bool AskSkipped();

  // In the order of the file.
  const std::vector<Asked>& asked() const { return asked_; }

 private:
  struct Attempt {
    absl::Time at = absl::InfinitePast();
    absl::Duration timeout;
  };

  // Leaves the rest in `due_`.
  void Ask(size_t concurrency, size_t max_failures);

  const MembershipConfig& config_;
  const ServerQuestions& questions_;
  std::vector<Asked> asked_;
  std::vector<Attempt> attempts_;  // the last one, by index in `asked_`
  // Each server begins after its own line, so they do not all ask the same one.
  size_t first_ = 0;
  std::vector<size_t> due_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_INQUIRIES_H_
