#include "kv/watch/watcher.h"

#include <xxhash.h>

#include <algorithm>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

using raft::GroupId;
using raft::kNoGroup;

WatchEvent WatchEventOf(const FeedEvent& event, size_t hidden_bytes) {
  static_assert(static_cast<int>(WatchEvent::Kind::kTouched) ==
                static_cast<int>(FeedEvent::Kind::kTouched));
  return {event.Copy(), static_cast<WatchEvent::Kind>(event.kind),
          /*listed=*/false, std::string(event.key.substr(hidden_bytes))};
}

Result MalformedAnswer() {
  return Failure(Code::kInternal, "a server sent a malformed watch response");
}

std::string ClosedGroup(GroupId group) {
  return absl::StrCat("group ", group.value(),
                      " was closed before the watch had read its events");
}

std::string JoinedTooLate(GroupId group) {
  return absl::StrCat("group ", group.value(),
                      " got slots before the watch had reached it");
}

}  // namespace

const char* NameOf(WatchEvent::Kind kind) {
  constexpr const char* kNames[] = {"put",     "delete", "expired",
                                    "touched", "synced", "reset"};
  return kNames[static_cast<size_t>(kind)];
}

absl::StatusOr<std::unique_ptr<Watcher>> Watcher::Create(WatchOptions options) {
  if (options.exact || !options.prefix.empty()) {
    const absl::Status valid = ValidateSizes(options.prefix.size(), 0);
    if (!valid.ok()) return valid;
  }
  options.wait_ms = std::min(options.wait_ms, kMaxFeedWaitMs);
  std::unique_ptr<Watcher> watcher(new Watcher(std::move(options)));
  const WatchOptions& own = watcher->options_;
  watcher->lists_ = own.list && own.cursor.empty();
  if (own.in_namespace) {
    watcher->phase_ = Phase::kResolving;
  } else if (absl::Status status = watcher->ReadCursor(); !status.ok()) {
    return status;
  }
  return watcher;
}

absl::Status Watcher::ReadCursor() {
  if (options_.cursor.empty()) return absl::OkStatus();
  absl::StatusOr<WatchPosition> position =
      DecodeCursor(options_.cursor, options_.prefix, options_.exact);
  if (!position.ok()) return position.status();
  position_ = *std::move(position);
  // A program may resume for each batch, so the first group must vary.
  const uint64_t hash =
      XXH3_64bits(options_.cursor.data(), options_.cursor.size());
  first_ = std::next(position_.serials.begin(),
                     static_cast<ptrdiff_t>(hash % position_.serials.size()))
               ->first;
  return absl::OkStatus();
}

void Watcher::OnResolved(std::string full_prefix) {
  hidden_bytes_ = full_prefix.size() - options_.prefix.size();
  options_.prefix = std::move(full_prefix);
  phase_ = Phase::kLocating;
  if (const absl::Status status = ReadCursor(); !status.ok()) {
    Fail(Failure(Code::kInvalidArgument, std::string(status.message())),
         /*ends=*/true);
  }
}

std::string Watcher::Cursor() const {
  if (position_.serials.empty() || listing_ || !queued_.empty()) return "";
  return EncodeCursor(position_, options_.prefix, options_.exact);
}

size_t Watcher::UnreadBytes() const {
  size_t bytes = 0;
  for (const auto& [group, feed] : feeds_) bytes += feed.unread;
  return bytes;
}

std::vector<std::shared_ptr<const std::string>> Watcher::Pages() const {
  std::vector<std::shared_ptr<const std::string>> pages;
  for (const auto& [group, feed] : feeds_) {
    if (auto page = feed.page.bytes.lock()) pages.push_back(std::move(page));
  }
  return pages;
}

// ---- requests ----

std::vector<Watcher::Call> Watcher::TakeCalls() {
  std::vector<Call> calls;
  HasEvent();  // marks may change what is needed
  if (error_) return calls;
  switch (phase_) {
    case Phase::kResolving:
      if (calls_.empty()) AddCall(kNoGroup, FeedCall({}, kNoGroup, 0), &calls);
      break;
    case Phase::kLocating: {
      if (!calls_.empty()) break;
      const FeedRequest first{position_.serials.empty()
                                  ? FeedRequest::Mode::kSubscribe
                                  : FeedRequest::Mode::kDescribe};
      AddCall(kNoGroup, FeedCall(first, kNoGroup, 0), &calls);
      break;
    }
    case Phase::kSubscribing:
      Subscribe(&calls);
      break;
    case Phase::kListing:
      if (!queued_.empty()) break;
      listing_->RequestPages(
          [&](Request request) {
            AddCall(kNoGroup, std::move(request), &calls);
            return calls.back().id;
          },
          [this](uint64_t id) { return calls_.contains(id); });
      break;
    case Phase::kFollowing:
      for (const auto& [group, feed] : feeds_) Poll(group, &calls);
      if (calls_.empty() && map_epoch_ == 0) {  // all known groups are closed
        AddCall(kNoGroup, FeedCall({}, kNoGroup, 0), &calls);
      }
      break;
  }
  return calls;
}

void Watcher::AddCall(GroupId group, Request request,
                      std::vector<Call>* calls) {
  calls_[next_call_] = group;
  calls->push_back({next_call_++, std::move(request)});
}

Request Watcher::FeedCall(FeedRequest feed, GroupId group,
                          uint32_t wait_ms) const {
  feed.exact = options_.exact;
  feed.generation =
      position_.serials.empty() ? topology_.generation : position_.generation;
  feed.map_epoch = map_epoch_;
  Request request;
  request.action = Action::kWatch;
  request.key = options_.prefix;
  request.extension = Extend();  // for the events of long keys
  request.SetBody(feed);
  request.to_group = group != kNoGroup;
  request.group = group;
  request.wait_ms = wait_ms;
  return request;
}

// A group that has answered in this round is asked again after a pause: the
// slots that are still missing may be on their way to it.
void Watcher::Subscribe(std::vector<Call>* calls) {
  constexpr uint32_t kPauseMs = 100;
  std::set<GroupId> asked;
  for (const auto& [call, group] : calls_) asked.insert(group);
  for (const auto& [group, forming] : topology_.groups) {
    if (forming || asked.contains(group) || IsClosed(group)) continue;
    AddCall(group,
            FeedCall({FeedRequest::Mode::kSubscribe}, group,
                     start_.Has(group) ? kPauseMs : 0),
            calls);
  }
}

void Watcher::Poll(GroupId group, std::vector<Call>* calls) {
  Feed& feed = feeds_[group];
  const bool urgent = feed.needed || (listing_ && listing_->Awaits(group));
  if (feed.until || (feed.call != 0 && (feed.urgent || !urgent)) ||
      IsClosed(group) || (silent_.contains(group) && !urgent)) {
    return;
  }
  calls_.erase(feed.call);  // it may wait too long
  feed.call = next_call_;
  feed.urgent = urgent;
  if (position_.MustJoin(group)) {
    const FeedRequest join{.mode = FeedRequest::Mode::kSubscribe,
                           .after = kNotJoined};
    return AddCall(group, FeedCall(join, group, 0), calls);
  }
  const FeedRequest changes{.mode = FeedRequest::Mode::kChanges,
                            .after = position_.serials[group],
                            .arrival = position_.arrival};
  AddCall(group, FeedCall(changes, group, urgent ? 0 : options_.wait_ms),
          calls);
}

// ---- results ----

void Watcher::OnResult(uint64_t id, Result result) {
  const auto call = calls_.find(id);
  if (call == calls_.end()) return;
  const GroupId group = call->second;
  calls_.erase(call);
  if (const auto feed = feeds_.find(group); feed != feeds_.end()) {
    feed->second.call = 0;
  }
  if (!result.ok()) {
    OnFailure(group, std::move(result));
  } else if (phase_ == Phase::kResolving) {
    OnResolved(std::move(result.value));
  } else if (phase_ != Phase::kListing) {
    OnAnswer(group, std::move(result.value));
  } else if (result.page != nullptr) {
    OnPage(id, result.page);
  } else {
    Fail(MalformedAnswer(), /*ends=*/true);
  }
}

void Watcher::OnFailure(GroupId group, Result result) {
  if (result.code == Code::kGone) return OnGone(std::move(result.message));
  if (group != kNoGroup && result.code == Code::kWrongGroup) {
    // The client's cluster map says that the group was closed. The groups that
    // have its slots may be new, so ask for the list again.
    map_epoch_ = 0;
    closed_.insert(group);
  }
  if (group != kNoGroup && IsClosed(group)) {
    // The round may have its outdated answer, or no other group to ask.
    if (phase_ == Phase::kSubscribing &&
        !KV739_PLANTED(W1_start_waits_for_a_closed_group)) {
      phase_ = Phase::kLocating;
      calls_.clear();
    }
    return;
  }
  const absl::StatusCode status = Describe(result.code).status;
  const bool transient = status == absl::StatusCode::kUnavailable ||
                         status == absl::StatusCode::kDeadlineExceeded ||
                         status == absl::StatusCode::kResourceExhausted ||
                         status == absl::StatusCode::kUnknown;
  // Nothing is known to be in this group, so the program is not told. It is
  // asked again after the next answer of another group.
  if (transient && position_.MustJoin(group) && !feeds_[group].urgent) {
    silent_.insert(group);
    return;
  }
  Fail(std::move(result), /*ends=*/!transient);
}

void Watcher::OnAnswer(GroupId asked, std::string bytes) {
  Reader in(bytes);
  FeedAnswer answer;
  if (!ReadFeedAnswer(&in, &answer)) return Fail(MalformedAnswer(), true);
  if (answer.topology && answer.map_epoch > map_epoch_ &&
      answer.topology->next_group >= topology_.next_group) {
    map_epoch_ = answer.map_epoch;
    topology_ = *std::move(answer.topology);
    start_ = {};  // it may have the answer of a closed group
    AddFeeds();
  }
  if (phase_ == Phase::kFollowing) {
    if (asked == kNoGroup) return;
    silent_.clear();
    if (position_.MustJoin(asked)) return Join(asked, answer);
    Feed& feed = feeds_[asked];
    feed.unread = in.rest().size();
    bytes.erase(0, bytes.size() - feed.unread);
    feed.page = options_.pages == nullptr
                    ? PagePool::Unpooled(std::move(bytes))
                    : options_.pages->Add(std::move(bytes));
    feed.until = answer.serial;
    return;
  }
  if (phase_ == Phase::kLocating) OnLocated(answer);
  if (phase_ != Phase::kSubscribing) return;
  start_.Add(std::move(answer));
  if (!start_.CoversAllSlots()) return;
  calls_.clear();
  if (auto serials = start_.EndRound()) Begin(*std::move(serials));
}

// The answer has the last serial at which the group had no slots. A leader that
// does not know it describes the present instead.
void Watcher::Join(GroupId group, const FeedAnswer& answer) {
  if (!ServesNoSlot(answer)) return OnGone(JoinedTooLate(group));
  position_.joined[group] = answer.serial;
  Reached(group, answer.serial);
}

void Watcher::OnLocated(const FeedAnswer& answer) {
  slot_ = OnlySlotOf(topology_.function, options_.prefix, options_.exact);
  if (!position_.serials.empty()) {
    phase_ = Phase::kFollowing;
    AddFeeds();
  } else if (slot_) {
    // The server has rejected the request unless it serves the slot.
    Begin({{answer.group, answer.serial}});
  } else {
    phase_ = Phase::kSubscribing;
    start_ = {};
  }
}

void Watcher::Begin(std::map<GroupId, Version> serials) {
  position_ = {topology_.generation, std::move(serials)};
  for (const auto& [group, forming] : topology_.groups) {
    if (!slot_ && !forming && !position_.serials.contains(group)) {
      position_.joined[group] = kNotJoined;
    }
  }
  start_ = {};
  phase_ = lists_ ? Phase::kListing : Phase::kFollowing;
  if (lists_) {
    listing_.emplace(options_.prefix, options_.exact, topology_.function,
                     topology_.groups.size(), hidden_bytes_ + 1,
                     options_.pages.get());
  }
  AddFeeds();
}

void Watcher::AddFeeds() {
  if (phase_ != Phase::kFollowing) return;
  for (const auto& [group, serial] : position_.serials) feeds_[group];
  if (slot_) return;
  for (const Topology::Group& group : topology_.groups) {
    if (!group.forming) feeds_[group.id];
  }
}

void Watcher::OnPage(uint64_t call,
                     const std::shared_ptr<const ScanPage>& page) {
  listing_->Add(call, page);
  if (!listing_->scanned()) return;
  phase_ = Phase::kFollowing;
  if (KV739_PLANTED(W6_list_before_subscribe)) {
    for (auto& [group, serial] : position_.serials) {
      if (group == page->group) serial = page->serial;
    }
  }
  for (const auto& [group, serial] : position_.serials) {
    listing_->Passed(group, serial);
  }
  AddFeeds();
}

void Watcher::OnGone(std::string why) {
  if (!options_.relist) {
    why += "; list the keys again and watch from there";
    return Fail(Failure(Code::kGone, std::move(why)), /*ends=*/true);
  }
  phase_ = Phase::kLocating;
  map_epoch_ = 0;
  topology_ = {};
  closed_.clear();
  silent_.clear();
  listing_.reset();
  lists_ = true;
  position_ = {};
  left_.reset();
  feeds_.clear();
  calls_.clear();
  queued_.assign(1, {.kind = WatchEvent::Kind::kReset});
}

void Watcher::Fail(Result error, bool ends) {
  if (ended_) return;
  error_ = std::move(error);
  ended_ = ends;
  if (ends) calls_.clear();
}

std::optional<Result> Watcher::TakeError() {
  return ended_ ? error_ : std::exchange(error_, std::nullopt);
}

// ---- events ----

bool Watcher::IsClosed(GroupId group) const {
  return topology_.IsClosed(group) || closed_.contains(group);
}

bool Watcher::HasEvent() {
  if (HasEntry()) return true;
  while (queued_.empty() && phase_ == Phase::kFollowing && !ended_) {
    if (listing_ && listing_->complete()) {
      listing_.reset();
      queued_.push_back({.kind = WatchEvent::Kind::kSynced});
      break;
    }
    progressed_ = false;
    // The current feed first, so that a transaction's events stay together.
    auto feed = feeds_.lower_bound(first_.value_or(current_));
    for (size_t left = feeds_.size(); left > 0; --left, ++feed) {
      if (feed == feeds_.end()) feed = feeds_.begin();
      if (!Advance(feed->first, &feed->second)) continue;
      current_ = feed->first;
      return true;
    }
    if (left_) {
      // The slot has moved: its next events are in the destination's feed.
      position_ = *std::exchange(left_, std::nullopt);
      feeds_.clear();
      calls_.clear();
      AddFeeds();
    } else if (slot_ && IsClosed(feeds_.begin()->first)) {
      lost_ = ClosedGroup(feeds_.begin()->first);
    }
    if (!lost_.empty()) OnGone(std::exchange(lost_, ""));
    if (!progressed_) break;
  }
  return !queued_.empty();
}

bool Watcher::Advance(GroupId group, Feed* feed) {
  // Even if the page is evicted: a watch that nobody reads must not fetch
  // again.
  if (feed->at_event) return true;
  while (feed->until) {
    if (feed->unread == 0) {
      Reached(group, *std::exchange(feed->until, std::nullopt));
      feed->page = {};
      current_ = group + 1;  // so that no group is starved
      break;
    }
    const auto page = feed->page.bytes.lock();
    if (page == nullptr) {  // evicted: the next request fetches the rest
      feed->until.reset();
      break;
    }
    Reader in(absl::string_view(*page).substr(page->size() - feed->unread));
    Version serial = 0;
    FeedEvent event;
    if (!ReadAnsweredEvent(&in, &serial, &event)) {
      Fail(MalformedAnswer(), /*ends=*/true);
      break;
    }
    if (!event.IsMark() && event.key.size() > hidden_bytes_ &&
        !(listing_ && listing_->Reflects(event.key, serial))) {
      feed->at_event = true;
      return true;
    }
    if (event.IsMark() && !PassMark(event)) {
      // The source may in turn wait for what lies before the mark.
      if (position_.serials[group] < serial - 1) Reached(group, serial - 1);
      break;
    }
    feed->unread = in.rest().size();
    Reached(group, serial);
    if (left_) break;
  }
  return false;
}

// False: the feed must wait.
bool Watcher::PassMark(const FeedEvent& mark) {
  const bool arrived = mark.kind == FeedEvent::Kind::kArrived;
  if (slot_) {
    if (arrived && mark.move == position_.arrival) position_.arrival = 0;
    if (!arrived && mark.HasSlot(*slot_)) {
      left_ = {
          position_.generation, {{mark.peer, mark.fence_serial}}, mark.move};
    }
    return true;
  }
  // The slots came to the source and left it again before it was joined.
  const auto joined = position_.joined.find(mark.peer);
  if (arrived && joined != position_.joined.end() &&
      joined->second != kNotJoined && joined->second >= mark.fence_serial) {
    lost_ = JoinedTooLate(mark.peer);
    return false;
  }
  const auto source = position_.serials.find(mark.peer);
  if (!arrived || KV739_PLANTED(W4_arrived_not_waited_for) ||
      (source != position_.serials.end() &&
       source->second >= mark.fence_serial)) {
    return true;
  }
  // The source may have earlier events of the keys that follow here.
  Feed& needed = feeds_[mark.peer];
  needed.needed = true;
  if (IsClosed(mark.peer) && !needed.until) lost_ = ClosedGroup(mark.peer);
  return false;
}

void Watcher::Reached(GroupId group, Version serial) {
  position_.serials[group] = serial;
  feeds_[group].needed = false;  // PassMark() sets it again
  progressed_ = true;
  if (listing_ && position_.arrival == 0) listing_->Passed(group, serial);
}

std::optional<WatchEvent> Watcher::NextEntry() {
  std::optional<ScanPage::Entry> entry = listing_->TakeEntry();
  if (phase_ == Phase::kFollowing && !listing_->scanned()) {
    // A page was evicted. No feed has advanced yet.
    phase_ = Phase::kListing;
    feeds_.clear();
    calls_.clear();
  }
  if (!entry) return std::nullopt;
  if (IsCollection(entry->type)) entry->value.clear();  // as in a feed's events
  return WatchEvent{std::move(entry->item()), WatchEvent::Kind::kPut,
                    /*listed=*/true, entry->key.substr(hidden_bytes_)};
}

std::optional<WatchEvent> Watcher::Next() {
  if (HasEntry()) return NextEntry();
  if (!HasEvent()) return std::nullopt;
  if (!queued_.empty()) {
    WatchEvent event = std::move(queued_.front());
    queued_.pop_front();
    return event;
  }
  Feed& feed = feeds_[current_];
  feed.at_event = false;
  const auto page = feed.page.bytes.lock();
  if (page == nullptr) return Next();
  first_.reset();
  Reader in(absl::string_view(*page).substr(page->size() - feed.unread));
  Version serial = 0;
  FeedEvent event;
  ReadAnsweredEvent(&in, &serial, &event);
  feed.unread = in.rest().size();
  Reached(current_, serial);
  return WatchEventOf(event, hidden_bytes_);
}

}  // namespace kv739::kv
