// Admin.CancelMove with `force`.
#include <deque>
#include <memory>
#include <utility>

#include "server/membership/forced_cancel.h"
#include "server/rpc/admin_answer.h"
#include "server/rpc/admin_service.h"

namespace kv739::server {
namespace {

using RemainingChanges = std::shared_ptr<std::deque<kv::DirectoryChange>>;

// After each accepted change, proposes the next one.
DirectoryDone ThenPropose(const DirectoryParts& parts, RemainingChanges rest,
                          DirectoryDone done) {
  return [parts, rest = std::move(rest),
          done = std::move(done)](DirectoryAnswer answer) mutable {
    if (!answer.status.ok() || rest->empty()) {
      done(std::move(answer));
      return;
    }
    const kv::DirectoryChange next = std::move(rest->front());
    rest->pop_front();
    parts.propose(next, ThenPropose(parts, rest, std::move(done)));
  };
}

}  // namespace

void AdminService::ForceCancel(CancelPool::Call* call) {
  if (RefusesChange(call)) return;
  auto rest = std::make_shared<std::deque<kv::DirectoryChange>>();
  ChangeMembers(
      loop_->handler(), rules_.directory,
      [rest, move = call->request().move(),
       is_there = rules_.directory.is_there](
          const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
        const auto changes = PlanForcedCancel(map, move, is_there);
        if (!changes.ok()) return changes.status();
        rest->assign(changes->begin() + 1, changes->end());
        return changes->front();
      },
      ThenPropose(rules_.directory, rest,
                  FinishWith(call->shared_from_this())));
}

}  // namespace kv739::server
