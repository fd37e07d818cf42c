// Decides when to inquire at each server of a list, round after round, at a
// cost that does not grow while this server waits.
//
// A reply is kept: a server that had not met this one cannot meet its earlier
// disk afterwards. About two replies are renewed per second, however long the
// list is. A server that is too slow gets more time at the next attempt.
#ifndef KV739_SERVER_JOIN_INQUIRIES_H_
#define KV739_SERVER_JOIN_INQUIRIES_H_

#include <cstddef>
#include <deque>
#include <vector>

#include "absl/time/time.h"
#include "server/join/first_start.h"

namespace kv739::server {

inline constexpr absl::Duration kInquireTimeout = absl::Seconds(1);
inline constexpr absl::Duration kLongInquireTimeout = absl::Seconds(5);

struct Inquiry {
  size_t number = 0;  // for its result
  kv::Address to;
  kv::Address own;
  absl::Duration timeout;
};
struct InquiryResult {
  size_t number = 0;
  absl::StatusOr<InquiryReply> reply;
};

class Inquiries {
 public:
  // A round ends after this many servers have not responded.
  static constexpr size_t kFailuresPerRound = 8;

  Inquiries() = default;
  // Begins the first round. `own` is not asked, even if `servers` has it.
  Inquiries(const std::vector<kv::Address>& servers, const kv::Address& own,
            absl::Duration timeout);

  // Asks the servers without a current reply, starting with the one that was
  // asked longest ago.
  void BeginRound(absl::Time now);
  // Asks the servers that the round has skipped, and returns false if there are
  // none. A decision to go on without a server needs this.
  bool AskSkipped();

  // Returns the inquiries to send now.
  std::vector<Inquiry> Take();
  void Record(absl::Time now, InquiryResult result);
  bool round_is_over() const { return in_flight_ == 0 && !MaySend(); }

  // The last reply of each server, in the order of the list.
  const std::vector<Asked>& asked() const { return asked_; }

 private:
  struct Attempt {
    absl::Time at = absl::InfinitePast();
    absl::Duration timeout;
  };

  bool MaySend() const;

  kv::Address own_;
  std::vector<Asked> asked_;
  std::vector<Attempt> attempts_;  // the last one, by index in `asked_`
  // Each server begins after its own line, so they do not all ask the same one.
  size_t first_ = 0;
  std::deque<size_t> due_;
  bool asks_skipped_ = false;
  size_t in_flight_ = 0;
  size_t failures_ = 0;  // in this round
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_INQUIRIES_H_
