// A shortcut for the first start of a large cluster, so that its servers need
// not all ask each other (first_start.h).
//
// A waiting server reserves its incarnation on disk. The server with the lowest
// address asks all others twice. If all are new both times, it vouches for
// their incarnations: nobody had data after such a server had begun to wait, so
// nobody can have met it with an earlier disk. The others ask only that server.
// They ask all if it is down, or if the cluster runs and it has not vouched for
// them.
//
// Each server stores the vouched incarnations before it starts. It can then
// recognize the lost disk of any server without ever connecting to it.
//
// One thread, which blocks for the replies.
#ifndef KV739_SERVER_JOIN_VOUCHING_H_
#define KV739_SERVER_JOIN_VOUCHING_H_

#include <cstdint>
#include <optional>

#include "absl/types/span.h"
#include "server/join/joining.h"

namespace kv739::server {

// Whether this server should call AwaitVoucher() before it asks all others.
bool AwaitsVoucher(const MembershipConfig& config);

// The voucher's reply, with the map to begin with. None: this server has to ask
// all others, or the start was cancelled. `own` is what its cluster file says.
std::optional<InquiryReply> AwaitVoucher(const MembershipConfig& config,
                                         const ServerQuestions& questions,
                                         const kv::ClusterMap& own,
                                         uint64_t reserved, Presence* presence);

// For a server that may begin because of `asked`: the incarnations that it
// vouches for, if any.
PeerIncarnations Vouch(const MembershipConfig& config,
                       const ServerQuestions& questions,
                       const kv::ClusterMap& own, uint64_t reserved,
                       absl::Span<const Asked> asked);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_VOUCHING_H_
