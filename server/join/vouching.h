// A shortcut for the first start of a large cluster, so that its servers need
// not all ask each other (first_start.h) or all connect to each other.
//
// A waiting server reserves its incarnation on disk. The server with the lowest
// address, the *voucher*, collects the replies that it needs to begin, and then
// collects them again. If all are new both times, it vouches for their
// incarnations: no server had data after such a server had begun to wait, so
// none can have met it with an earlier disk. The others ask only the voucher,
// unless they find a running cluster that has not vouched for them.
//
// Each server stores the vouched incarnations before it starts. It can then
// recognize the lost disk of any server without ever connecting to it.
#ifndef KV739_SERVER_JOIN_VOUCHING_H_
#define KV739_SERVER_JOIN_VOUCHING_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/options.h"
#include "server/join/first_start.h"

namespace kv739::server {

// `own` is what the cluster file says. Files may list the servers in different
// orders, and still have the same voucher.
kv::Address VoucherOf(const kv::ClusterMap& own);

// Returns whether the replies allow vouching.
bool MayVouch(absl::Span<const Asked> asked);

// Returns the incarnations that two rounds with the same servers agree on.
PeerIncarnations ConfirmedIncarnations(const kv::ClusterMap& own,
                                       absl::Span<const Asked> first,
                                       absl::Span<const Asked> second);

// Decides what a server that waits for the voucher does after each round.
class VoucherWait {
 public:
  struct Verdict {
    enum class Kind : uint8_t {
      kAsk,     // `servers`, after the pause
      kBegin,   // with the map and the incarnations of `reply`
      kAskAll,  // the shortcut does not apply
    };
    Kind kind = Kind::kAskAll;
    std::vector<kv::Address> servers = {};
    absl::Duration pause = {};
    std::string reason = {};  // for a pause
    bool is_usual = false;    // the wait needs no warning yet
    InquiryReply reply = {};
  };

  // `own` has `listen`, and `reserved` is that server's incarnation.
  VoucherWait(std::shared_ptr<const kv::ClusterMap> own,
              const kv::Address& listen, uint64_t reserved,
              size_t full_mesh_servers, raft::Random* random);

  // `asked` has the voucher at first, and later the servers of the last
  // verdict. `took` is the duration of the round.
  Verdict Decide(absl::Span<const Asked> asked, absl::Duration took);

 private:
  enum class Asking : uint8_t { kVoucher, kOtherServer, kNeighbors };

  Verdict AfterVoucher(const Asked& voucher, absl::Duration took);
  Verdict AskNeighbors(const kv::Address& running);
  Verdict BeginIfVouched(absl::Span<const Asked> asked) const;
  bool Vouches(const Asked& other) const;

  const std::shared_ptr<const kv::ClusterMap> own_;
  const kv::NodeInfo* const self_;  // in own_
  const uint64_t reserved_;
  const size_t full_mesh_servers_;
  raft::Random* const random_;
  const kv::Address voucher_;
  Asking asking_ = Asking::kVoucher;
  Verdict retry_;  // asks the voucher again
  int rounds_ = 0;
  int failures_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_VOUCHING_H_
