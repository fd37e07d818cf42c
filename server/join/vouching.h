// A shortcut for the first start of a large cluster, so that its servers need
// not all ask each other (first_start.h).
//
// A waiting server has a random nonce. The server with the lowest address asks
// all others twice. If all are new both times, it vouches for the nonces of the
// first round: nobody had data after such a server had begun to wait, so nobody
// can have met its earlier life. The others ask only that server, and take the
// long way if it is down, or if the cluster runs and it has not vouched for
// them.
//
// One thread, which blocks for the replies.
#ifndef KV739_SERVER_JOIN_VOUCHING_H_
#define KV739_SERVER_JOIN_VOUCHING_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/types/span.h"
#include "server/join/joining.h"

namespace kv739::server {

// Whether this server should call AwaitVoucher() before it asks all others.
bool AwaitsVoucher(const MembershipConfig& config);

// The map to begin with. Null: this server has to ask all others, or the start
// was cancelled. `own` is what its cluster file says.
std::shared_ptr<const kv::ClusterMap> AwaitVoucher(
    const MembershipConfig& config, const ServerQuestions& questions,
    const kv::ClusterMap& own, Presence* presence);

// For a server that may begin because of `asked`: the nonces that it vouches
// for, if any.
std::vector<uint64_t> Vouch(const MembershipConfig& config,
                            const ServerQuestions& questions,
                            absl::Span<const Asked> asked);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_VOUCHING_H_
