#include "server/replica/feed/watch_responder.h"

#include <memory>
#include <string>
#include <utility>

namespace kv739::server {
namespace {

kv::Topology TopologyOf(const kv::ClusterMap& map) {
  kv::Topology topology{map.generation, map.slot_function, map.NextGroup()};
  for (const kv::GroupInfo& group : map.groups) {
    topology.groups.push_back({group.id, !group.MayHaveHadSlots()});
  }
  return topology;
}

}  // namespace

bool WatchResponder::UpdateTopology() {
  const MapHolder::Map map = context_.map();
  if (std::exchange(map_epoch_, map->epoch) == map->epoch) return false;
  kv::Topology topology = TopologyOf(*map);
  if (topology == topology_) return false;
  topology_ = std::move(topology);
  topology_epoch_ = map_epoch_;
  return true;
}

void WatchResponder::AnswerPage(WatchPointer request,
                                const kv::FeedPage& page) {
  const kv::FeedFilter& filter = request->filter;
  if (filter.arrival == 0 || page.complete()) {
    const bool more = request->feed.for_backup && page.complete();
    return Answer(std::move(request), {.serial = page.serial(), .more = more},
                  page.events());
  }
  const std::shared_ptr<const kv::SlotTable> table = context_.machine().slots();
  if (table != nullptr && filter.slot &&
      table->ended[*filter.slot] >= filter.arrival &&
      page.serial() >= context_.machine().last_version()) {
    return Gone(std::move(request), kEventsTrimmed);
  }
  if (page.serial() > request->feed.after) {
    return Answer(std::move(request), {.serial = page.serial()});
  }
  End(std::move(request),
      kv::Failure(kv::Code::kUnavailable, "the slot has not arrived here yet"));
}

void WatchResponder::Answer(WatchPointer request, kv::FeedAnswer answer,
                            absl::string_view events) {
  answer.group = context_.group();
  answer.map_epoch = map_epoch_;
  answer.clients_busy =
      request->feed.for_backup && context_.turn().clients_busy;
  if (!KnowsTopology(*request)) answer.topology = topology_;
  kv::Result result;
  kv::AppendFeedAnswer(answer, &result.value);
  result.value.append(events.data(), events.size());
  End(std::move(request), std::move(result));
}

void WatchResponder::Gone(WatchPointer request, absl::string_view why) {
  End(std::move(request), kv::Failure(kv::Code::kGone, std::string(why)));
}

void WatchResponder::Reject(WatchPointer request) {
  kv::Result result =
      stopped_ ? kv::Failure(kv::Code::kUnavailable, "the server is stopping")
               : context_.NotLeader(request->operation);
  End(std::move(request), std::move(result));
}

void WatchResponder::End(WatchPointer request, kv::Result result) {
  shares_.Remove(request->operation.session_caller.id);
  context_.Answer(request->operation, std::move(result));
}

}  // namespace kv739::server
