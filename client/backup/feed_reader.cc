#include "client/backup/feed_reader.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

// Events are fetched in pages. A request that waited for each would cost the
// leader an answer for every batch of writes.
constexpr uint64_t kBusyPollMs = 20;
constexpr uint64_t kIdlePollMs = 250;
constexpr uint32_t kFeedTimeoutMs = 5000;

absl::Status MalformedFeed() {
  return absl::InternalError("a server sent malformed events");
}

}  // namespace

FeedReader::FeedReader(Cluster* cluster, const ChainHead& head,
                       const ChainPosition& position)
    : cluster_(*cluster),
      prefix_(head.prefix),
      generation_(head.generation),
      function_(head.function),
      read_(position.saved),
      needed_(position.needed) {
  for (const auto& [group, serial] : read_) feeds_[group];
  for (const auto& [group, serial] : needed_) Want(group, serial);
}

kv::Version FeedReader::ReadOf(raft::GroupId group) const {
  const auto found = read_.find(group);
  return found == read_.end() ? 0 : found->second;
}

void FeedReader::Want(raft::GroupId group, kv::Version serial) {
  if (closed_.contains(group) || serial <= ReadOf(group)) return;
  Feed& feed = feeds_[group];
  feed.wanted = std::max(feed.wanted, serial);
  feed.poll_at = 0;
}

void FeedReader::Hurry(const Cut& cut) {
  for (const auto& [group, at] : cut.groups) Want(group, at.serial);
}

bool FeedReader::HasReached(const Cut& cut) const {
  return absl::c_all_of(cut.groups,
                        [this](const auto& group) {
                          return group.second.served.empty() ||
                                 ReadOf(group.first) >= group.second.serial;
                        }) &&
         absl::c_all_of(needed_, [this](const auto& source) {
           return ReadOf(source.first) >= source.second;
         });
}

uint64_t FeedReader::wake_at() const {
  uint64_t at = kNever;
  for (const auto& [group, feed] : feeds_) {
    at = std::min(at, feed.call.WakeAt(feed.poll_at));
  }
  return at;
}

std::vector<raft::GroupId> FeedReader::groups() const {
  std::vector<raft::GroupId> groups;
  groups.reserve(feeds_.size());
  for (const auto& [group, feed] : feeds_) groups.push_back(group);
  return groups;
}

bool FeedReader::clients_busy() const {
  return absl::c_any_of(
      feeds_, [](const auto& feed) { return feed.second.clients_busy; });
}

absl::Status FeedReader::Advance() {
  for (auto& [group, feed] : feeds_) {
    if (feed.call.done()) {
      absl::Status status = OnResult(group, &feed, feed.call.Take());
      if (!status.ok()) return status;
    }
    if (!feed.call.active() && cluster_.now() >= feed.poll_at)
      Poll(group, &feed);
  }
  for (const raft::GroupId group : closed_) feeds_.erase(group);
  std::erase_if(needed_, [this](const auto& source) {
    return ReadOf(source.first) >= source.second;
  });
  for (const auto& [group, serial] : needed_) {
    if (!closed_.contains(group)) continue;
    return absl::DataLossError(absl::StrCat(
        "group ", group.value(), " was closed before its events were saved"));
  }
  return absl::OkStatus();
}

void FeedReader::Poll(raft::GroupId group, Feed* feed) {
  kv::Request request;
  request.action = kv::Action::kWatch;
  request.key = prefix_;
  request.SetBody(kv::FeedRequest{.mode = kv::FeedRequest::Mode::kChanges,
                                  .generation = generation_,
                                  .map_epoch = map_epoch_,
                                  .after = ReadOf(group),
                                  .for_backup = true});
  request.to_group = true;
  request.extension = kv::Extend({KV739_PLANTED(Y4_backup_misses_page_events)
                                      ? kv::KeyKinds::kLong
                                      : kv::KeyKinds::kPages});
  request.group = group;
  feed->call = cluster_.Send(std::move(request), kFeedTimeoutMs);
}

absl::Status FeedReader::OnResult(raft::GroupId group, Feed* feed,
                                  kv::Result result) {
  feed->poll_at = cluster_.After(kIdlePollMs);
  feed->clients_busy = false;
  if (result.code == kv::Code::kWrongGroup) closed_.insert(group);
  if (result.code == kv::Code::kGone) {
    if (KV739_PLANTED(B2_gone_is_skipped)) {
      read_[group] = std::max(ReadOf(group), feed->wanted);
      return absl::OkStatus();
    }
    return absl::DataLossError(
        absl::StrCat("group ", group.value(),
                     " no longer has the events since the last saved one"));
  }
  if (!result.ok()) {
    last_failure_ =
        Annotate(absl::StrCat("group ", group.value()), StatusOf(result));
    return absl::IsUnavailable(last_failure_) ? absl::OkStatus()
                                              : last_failure_;
  }
  kv::Reader in(batch_.answers.emplace_back(std::move(result.value)));
  kv::FeedAnswer answer;
  if (!kv::ReadFeedAnswer(&in, &answer)) return MalformedFeed();
  const size_t events_before = batch_.events.size();
  absl::Status status = TakeIn(in);
  if (!status.ok()) return status;
  const bool has_events = batch_.events.size() > events_before;
  if (has_events) {
    batch_.bytes += batch_.answers.back().size();
  } else {
    batch_.answers.pop_back();
  }
  const bool advanced = answer.serial > ReadOf(group);
  if (advanced && ReadOf(group) < feed->wanted) progressed_at_ = cluster_.now();
  read_[group] = std::max(ReadOf(group), answer.serial);
  feed->clients_busy = answer.clients_busy;
  if (answer.more || (advanced && answer.serial < feed->wanted)) {
    feed->poll_at = 0;
  } else if (advanced || answer.serial < feed->wanted) {
    feed->poll_at = cluster_.After(kBusyPollMs);
  }
  newest_epoch_ = std::max(newest_epoch_, answer.map_epoch);
  if (answer.topology && answer.map_epoch > map_epoch_) {
    map_epoch_ = answer.map_epoch;
    OnTopology(*answer.topology);
  }
  return absl::OkStatus();
}

absl::Status FeedReader::TakeIn(kv::Reader in) {
  static_assert(static_cast<int>(Record::Kind::kTouched) ==
                static_cast<int>(kv::FeedEvent::Kind::kTouched));
  while (!in.done()) {
    kv::Version serial = 0;
    kv::FeedEvent event;
    if (!kv::ReadAnsweredEvent(&in, &serial, &event)) return MalformedFeed();
    if (event.kind == kv::FeedEvent::Kind::kArrived) {
      // The source has the earlier events of these slots.
      kv::Version& needed = needed_[event.peer];
      needed = std::max(needed, event.fence_serial);
      Want(event.peer, needed);
    }
    if (event.IsMark() || (event.kind == kv::FeedEvent::Kind::kDelete &&
                           KV739_PLANTED(B1_deletes_not_saved))) {
      continue;
    }
    batch_.events.push_back(
        {event.item(), static_cast<Record::Kind>(event.kind),
         kv::SlotOf(function_, event.key), event.key, serial});
  }
  return absl::OkStatus();
}

void FeedReader::OnTopology(const kv::Topology& topology) {
  for (const kv::Topology::Group& group : topology.groups) {
    if (!group.forming && !closed_.contains(group.id)) feeds_[group.id];
  }
  for (const auto& [group, feed] : feeds_) {
    if (topology.IsClosed(group)) closed_.insert(group);
  }
}

EventBatch FeedReader::TakeEvents() {
  absl::c_sort(batch_.events, [](const Record& a, const Record& b) {
    return std::tie(a.slot, a.key, a.serial) <
           std::tie(b.slot, b.key, b.serial);
  });
  return std::exchange(batch_, {});
}

}  // namespace kv739::backup
