#include "server/replica/feed/feed_task.h"

#include <xxhash.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/replica/feed/feed_trimmer.h"
#include "server/replica/feed/recent_events.h"
#include "server/replica/feed/watch_interests.h"
#include "server/replica/feed/watch_waiters.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxWatchRequests = 65536;
// Events that one turn examines for watchers.
constexpr size_t kWatchBytesOfTurn = 4 << 20;
constexpr size_t kBytesOfWatchRequest = 1024;
constexpr size_t kMaxFeedReads = 2;  // from the store, in the background
// More at once could fill the table before PrefixToSubscribe() sees them.
constexpr size_t kMaxSubscribing = kv::kMaxSubscriptions / 16;
constexpr uint64_t kSettleNanos = 600'000'000;
// Events stay in memory for this long after the last request.
constexpr uint64_t kKeepEventsNanos = 30'000'000'000;
constexpr size_t kMaxIdleInterests = 4096;

kv::Topology TopologyOf(const kv::ClusterMap& map) {
  kv::Topology topology{map.generation, map.slot_function, map.NextGroup()};
  for (const kv::GroupInfo& group : map.groups) {
    topology.groups.push_back({group.id, !group.MayHaveHadSlots()});
  }
  return topology;
}

void DescribeSlots(const kv::SlotTable& table, kv::FeedAnswer* answer) {
  answer->served.assign(kv::kSlotCount / 8, 0);
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    if (table.served[slot])
      answer->served[slot / 8] |= static_cast<char>(1 << slot % 8);
  }
  // A slot that has left and come back has a later move.
  answer->slots_stamp = XXH3_64bits_withSeed(
      table.ended.data(), table.ended.size() * sizeof table.ended[0],
      XXH3_64bits(answer->served.data(), answer->served.size()));
}

class FeedTask final : public ReplicaTask {
 public:
  explicit FeedTask(TaskContext context) : context_(context) {}

  void OnRequest(Operation operation) override {
    if (requests_ >= kMaxWatchRequests) {
      return context_.Answer(
          operation,
          kv::Failure(kv::Code::kOverloaded,
                      absl::StrCat("more than ", kMaxWatchRequests,
                                   " watch requests wait in this group")));
    }
    auto request = std::make_unique<WatchRequest>();
    const kv::FeedRequest feed = *kv::DecodeFeedRequest(operation.value);
    request->feed = feed;
    request->filter = {operation.key, feed.exact,
                       kv::OnlySlotOf(context_.map()->slot_function,
                                      operation.key, feed.exact),
                       feed.arrival};
    if (feed.for_backup) request->filter.slot.reset();
    request->searched = feed.after;
    last_request_nanos_ = context_.turn().now_nanos;
    request->until_nanos =
        last_request_nanos_ + uint64_t{operation.wait_ms} * 1'000'000;
    request->operation = std::move(operation);
    ++requests_;
    runnable_.push_back(std::move(request));
    Wake();
  }

  void Tick() override {
    const uint64_t now = context_.turn().now_nanos;
    if (now > swept_nanos_ + kKeepEventsNanos) DropUnusedInterests(now);
    if (requests_ > 0) {
      SettleAll();
      TakeInEvents();
      waiters_.TakeUntil(now, last_version(), &runnable_);
      if (!runnable_.empty()) Wake();
    } else if (feed().keeps_events() &&
               now - last_request_nanos_ > kKeepEventsNanos) {
      interests_.size() == 0 ? DropEvents() : recent_.Shrink(0);
    }
    // Otherwise their clients would send them again.
    while (!store_reads_.empty() &&
           now > store_reads_.front()->until_nanos + kSettleNanos) {
      Request request = std::move(store_reads_.front());
      store_reads_.pop_front();
      const kv::Version searched = request->searched;
      if (SharesReads(*request) && searched > request->feed.after) {
        Answer(std::move(request), {.serial = searched});
      } else {
        End(std::move(request),
            kv::Failure(kv::Code::kOverloaded,
                        "too many watches are catching up in this group"));
      }
    }
    if (Serves()) trimmer_.Tick();
  }

  void OnProgress() override {
    if (requests_ == 0 && !feed().keeps_events()) return;
    SettleAll();
    TakeInEvents();
    if (!runnable_.empty()) Wake();
  }

  void Advance() override {
    if (requests_ == 0) return;
    TakeInEvents();
    UpdateTopology();
    // A new leader answers when it has applied what its predecessors did.
    if (!stopped_ && context_.core().IsLeader() && !context_.ready())
      return Wake();
    size_t bytes = 0;
    while (!runnable_.empty()) {
      if (bytes >= kWatchBytesOfTurn && context_.turn().may_wait) {
        return context_.Yield(this);
      }
      Request request = std::move(runnable_.front());
      runnable_.pop_front();
      bytes += kBytesOfWatchRequest + Serve(std::move(request));
    }
    recent_.Shrink(context_.options().feed.memory_bytes);
  }

  void OnRoleChanged(bool leads) override {
    if (!leads) RejectAll();
  }
  void Stop() override {
    stopped_ = true;
    RejectAll();
  }
  bool Busy() const override { return requests_ > 0; }

  void AddStats(ReplicaStats* stats) const override {
    stats->data_model.subscriptions = feed().table().subscriptions().size();
    stats->data_model.feed_bytes = feed().table().StoredBytes(feed().size());
    stats->data_model.watch_waiters = requests_;
  }

 private:
  using Request = std::unique_ptr<WatchRequest>;
  using Mode = kv::FeedRequest::Mode;
  // A subscription that waits for the transactions prepared up to `applied`.
  struct Starting {
    Request request;
    raft::Index applied;
    uint64_t since_nanos = 0;
  };

  const kv::FeedWriter& feed() const { return context_.machine().feed(); }
  kv::Version last_version() const { return context_.machine().last_version(); }
  bool Serves() const { return !stopped_ && context_.ready(); }

  // ---- events and the cluster map ----

  void TakeInEvents() {
    if (!feed().keeps_events()) {
      // The first request, or events are missing.
      context_.KeepEvents(true);
      recent_.Restart(last_version());
      interests_.Restart(last_version());
      return waiters_.TakeUntil(UINT64_MAX, 0, &runnable_);
    }
    // Requests that are runnable may still need the oldest events.
    const uint64_t limit = context_.options().feed.memory_bytes;
    recent_.Shrink(runnable_.empty() ? limit : 2 * limit);
    for (kv::StoredEvent& stored : context_.TakeEvents()) {
      const kv::Version serial = stored.serial;
      const kv::FeedEvent& event = recent_.Add(std::move(stored));
      interests_.OnEvent(serial, event);
      waiters_.OnEvent(serial, event, &runnable_);
    }
  }

  // While its interest is known, a quiet cursor outlasts the trims that the
  // events of other keys cause.
  void DropUnusedInterests(uint64_t now) {
    const uint64_t kept_nanos =
        interests_.size() > kMaxIdleInterests ||
                KV739_PLANTED(W7_busy_prefix_ends_quiet_cursors)
            ? kKeepEventsNanos
            : std::max(kKeepEventsNanos,
                       context_.options().feed.keep_ms * uint64_t{1'000'000});
    interests_.DropUnusedSince(now - std::min(now, kept_nanos));
    swept_nanos_ = now;
  }

  void DropEvents() {
    context_.KeepEvents(false);
    recent_.Restart(0);
    interests_.Restart(0);
  }

  void UpdateTopology() {
    const MapHolder::Map map = context_.map();
    if (std::exchange(map_epoch_, map->epoch) == map->epoch) return;
    kv::Topology topology = TopologyOf(*map);
    if (topology == topology_) return;
    topology_ = std::move(topology);
    topology_epoch_ = map_epoch_;
    waiters_.TakeUntil(UINT64_MAX, last_version(), &runnable_);
  }

  // ---- requests ----

  // Returns the bytes of events that it examined.
  size_t Serve(Request request) {
    const kv::FeedRequest& asked = request->feed;
    if (!Serves()) {
      Reject(std::move(request));
    } else if (kv::GenerationsDiffer(asked.generation, topology_.generation)) {
      Gone(std::move(request), "the cursor is from an earlier cluster");
    } else if (asked.mode == Mode::kDescribe) {
      Answer(std::move(request), {});
    } else if (asked.mode == Mode::kChanges) {
      return ServeChanges(std::move(request));
    } else if (context_.turn().now_nanos < request->until_nanos) {
      waiters_.Add(std::move(request));
    } else {
      Subscribe(std::move(request));
    }
    return 0;
  }

  bool IsFresh(const std::optional<kv::Subscription>& covering) const {
    const FeedOptions& options = context_.options().feed;
    return covering && covering->until + options.renew_after_ms() >
                           context_.now() + options.lifetime_ms();
  }
  void ProposeSubscription(absl::string_view watched, TaskContext::Done done) {
    const kv::FeedTable& table = feed().table();
    if (table.subscriptions().size() >= kv::kMaxSubscriptions) {
      static LogLimit limit(600);
      limit.Log(LogLevel::kWarn, "group ", context_.group().value(),
                " has reached the limit of ", kv::kMaxSubscriptions,
                " watched keys and prefixes, so further watches make it store "
                "events of all keys; watch a few common prefixes instead");
    }
    ++subscribing_;
    context_.Propose(
        kv::Subscribe{std::string(table.PrefixToSubscribe(watched)),
                      context_.options().feed.lifetime_ms()},
        1, [this, done = std::move(done)](kv::Result result) mutable {
          --subscribing_;
          done(std::move(result));
        });
  }

  void Subscribe(Request request) {
    const std::string prefix = request->filter.prefix;
    const bool fresh = IsFresh(feed().table().Covering(prefix));
    if (!fresh && subscribing_ >= kMaxSubscribing) {
      return waiters_.Add(std::move(request));  // until the next tick
    }
    auto done = [this,
                 request = std::move(request)](kv::Result result) mutable {
      if (result.ok() && !Serves()) return Reject(std::move(request));
      if (result.ok()) {
        return Settle({std::move(request), context_.machine().applied().index,
                       context_.turn().now_nanos});
      }
      // Subscribing again does no harm.
      if (result.code == kv::Code::kUnknown)
        result.code = kv::Code::kUnavailable;
      End(std::move(request), std::move(result));
    };
    if (fresh) return context_.ConfirmLeadership(std::move(done));
    ProposeSubscription(prefix, std::move(done));
  }

  // A transaction is acknowledged before its participants write. Like a read, a
  // new watch waits for that, or it would get events from before its start.
  void Settle(Starting starting) {
    const kv::Prepared* const open = FindWriter(starting);
    if (open == nullptr) return AnswerSubscribed(std::move(starting.request));
    if (context_.turn().now_nanos < starting.since_nanos + kSettleNanos) {
      return starting_.push_back(std::move(starting));
    }
    End(std::move(starting.request),
        kv::Failure(
            kv::Code::kOverloaded,
            absl::StrCat("a key is held by a transaction that waits for group ",
                         open->id.home.value())));
  }
  void SettleAll() {
    for (Starting& starting : std::exchange(starting_, {}))
      Settle(std::move(starting));
  }
  const kv::Prepared* FindWriter(const Starting& starting) const {
    for (const auto& [index, part] :
         context_.machine().transactions().prepared()) {
      if (index > starting.applied) break;
      for (const kv::KeyUse& use : part->keys) {
        if (use.exclusive &&
            starting.request->filter.Matches({.key = use.key})) {
          return part.get();
        }
      }
    }
    return nullptr;
  }

  void AnswerSubscribed(Request request) {
    const std::shared_ptr<const kv::SlotTable> table =
        context_.machine().slots();
    const std::optional<kv::Slot>& slot = request->filter.slot;
    if (table == nullptr || !feed().table().Covering(request->filter.prefix)) {
      return End(std::move(request),
                 kv::Failure(kv::Code::kUnavailable,
                             "the group is not ready for watches yet"));
    }
    if (slot && !table->served[*slot]) {
      return End(std::move(request),
                 kv::Failure(kv::Code::kWrongGroup, kSlotNotHere));
    }
    Narrow(*request, last_version());  // for its first request
    kv::FeedAnswer answer{.serial = last_version()};
    if (!slot) DescribeSlots(*table, &answer);
    Answer(std::move(request), std::move(answer));
  }

  // Whether every change after the request's serial has had an event. Renews
  // the subscription.
  bool IsUnbroken(const WatchRequest& request) {
    // The request after the arrival is checked instead.
    if (request.feed.arrival != 0) return true;
    const auto covering = feed().table().Covering(request.filter.prefix);
    if (request.feed.after < (covering ? covering->since : last_version()))
      return false;
    if (!request.feed.for_backup && !IsFresh(covering) &&
        (!covering || subscribing_ < kMaxSubscribing) &&
        renewing_.insert(request.filter.prefix).second) {
      ProposeSubscription(
          request.filter.prefix,
          [this, prefix = request.filter.prefix](const kv::Result& /*any*/) {
            renewing_.erase(prefix);
          });
    }
    return true;
  }

  WatchInterests::Range Narrow(const WatchRequest& request, kv::Version after) {
    TakeInEvents();
    return interests_.Narrow(request.filter, after, last_version(),
                             context_.turn().now_nanos);
  }

  // A cursor that follows a move has a serial of the source.
  static bool ChecksHistory(const WatchRequest& request) {
    return request.feed.arrival == 0 &&
           !KV739_PLANTED(B1_other_history_continues);
  }

  // A deposed leader may be behind a cursor, but a confirmed one is not.
  void RejectCursorAhead(Request request) {
    context_.ConfirmLeadership(
        [this, request = std::move(request)](const kv::Result& result) mutable {
          if (result.ok() && ChecksHistory(*request) &&
              request->feed.after > last_version()) {
            return Gone(std::move(request), kOtherHistory);
          }
          End(std::move(request),
              result.code == kv::Code::kNotLeader
                  ? result
                  : kv::Failure(kv::Code::kUnavailable,
                                "this replica is behind the watch's cursor"));
        });
  }

  size_t ServeChanges(Request request) {
    if (request->feed.after > last_version()) {
      if (KV739_PLANTED(W3_lagging_replica_rewinds)) {
        Answer(std::move(request), {.serial = last_version()});
        return 0;
      }
      RejectCursorAhead(std::move(request));
      return 0;
    }
    if (ChecksHistory(*request) &&
        feed().gaps().Contains(request->feed.after)) {
      Gone(std::move(request), kOtherHistory);
      return 0;
    }
    if (!IsUnbroken(*request)) {
      Gone(std::move(request), kSubscriptionEnded);
      return 0;
    }
    const WatchInterests::Range range = Narrow(*request, request->searched);
    request->searched = range.after;
    if (const auto examined = std::exchange(request->examined, nullptr)) {
      kv::FeedPage page(&request->filter, request->searched);
      if (examined->Fill(&page) && !page.events().empty()) {
        AnswerPage(std::move(request), page);
        return page.examined_bytes();
      }
      if (page.events().empty()) request->searched = page.serial();
    }
    if (request->searched < recent_.floor()) {
      store_reads_.push_back(std::move(request));
      StartStoreReads();
      return 0;
    }
    kv::FeedPage page(&request->filter, request->searched);
    recent_.Fill(&page, range.until, last_version());
    const size_t examined = page.examined_bytes();
    if (page.events().empty() && !page.complete() &&
        request->feed.arrival == 0 &&
        request->feed.map_epoch >= topology_epoch_ &&
        context_.turn().now_nanos < request->until_nanos) {
      request->searched = page.serial();
      waiters_.Add(std::move(request));
    } else {
      AnswerPage(std::move(request), page);
    }
    return examined;
  }

  void StartStoreReads() {
    while (reading_.size() < kMaxFeedReads && !store_reads_.empty()) {
      const uint64_t id = ++reads_started_;
      const WatchRequest& request =
          *(reading_[id] = std::move(store_reads_.front()));
      store_reads_.pop_front();
      context_.Run(
          TaskPort::Priority::kBackground,
          [this, id, group = context_.group(), after = request.searched,
           shared = requests_ > 1 && SharesReads(request),
           filter = std::make_unique<kv::FeedFilter>(request.filter)](
              const TaskPort& port) mutable {
            kv::FeedPage page(filter.get(), after);
            auto examined =
                shared ? std::make_shared<kv::ExaminedEvents>() : nullptr;
            const absl::Status status =
                page.ReadFrom(*port.NewView(), group, examined.get());
            port.Post([this, id, status, after, page = std::move(page),
                       examined = std::move(examined),
                       filter = std::move(filter)] {
              if (examined != nullptr && status.ok() && reading_.contains(id)) {
                ShareRead(examined, after, page.serial());
              }
              OnStoreRead(id, status, page);
            });
          });
    }
  }

  static bool SharesReads(const WatchRequest& request) {
    return request.feed.arrival == 0 && !request.feed.for_backup;
  }

  // Queued requests that need the events in (after, until] get them.
  void ShareRead(const std::shared_ptr<const kv::ExaminedEvents>& examined,
                 kv::Version after, kv::Version until) {
    if (KV739_PLANTED(W5_each_watch_reads_alone)) return;
    for (Request& request : store_reads_) {
      if (SharesReads(*request) && request->searched >= after &&
          request->searched < until) {
        request->examined = examined;
        runnable_.push_back(std::move(request));
      }
    }
    if (std::erase(store_reads_, nullptr) > 0) Wake();
  }

  void OnStoreRead(uint64_t id, const absl::Status& status,
                   const kv::FeedPage& page) {
    if (absl::IsDataLoss(status)) context_.OnDamage(status.message());
    auto node = reading_.extract(id);
    if (node.empty()) return;
    Request request = std::move(node.mapped());
    if (!Serves()) {
      Reject(std::move(request));
    } else if (absl::IsOutOfRange(status)) {
      Gone(std::move(request), kEventsTrimmed);
    } else if (!status.ok()) {
      End(std::move(request),
          kv::Failure(kv::Code::kUnavailable, std::string(status.message())));
    } else if (!IsUnbroken(*request)) {
      Gone(std::move(request), kSubscriptionEnded);
    } else {
      AnswerPage(std::move(request), page);
    }
    StartStoreReads();
  }

  // ---- answers ----

  void AnswerPage(Request request, const kv::FeedPage& page) {
    const kv::FeedFilter& filter = request->filter;
    if (filter.arrival == 0 || page.complete()) {
      const bool more = request->feed.for_backup && page.complete();
      return Answer(std::move(request), {.serial = page.serial(), .more = more},
                    page.events());
    }
    const std::shared_ptr<const kv::SlotTable> table =
        context_.machine().slots();
    if (table != nullptr && filter.slot &&
        table->ended[*filter.slot] >= filter.arrival &&
        page.serial() >= last_version()) {
      return Gone(std::move(request), kEventsTrimmed);
    }
    if (page.serial() > request->feed.after) {
      return Answer(std::move(request), {.serial = page.serial()});
    }
    End(std::move(request), kv::Failure(kv::Code::kUnavailable,
                                        "the slot has not arrived here yet"));
  }

  void Answer(Request request, kv::FeedAnswer answer,
              absl::string_view events = "") {
    answer.group = context_.group();
    answer.map_epoch = map_epoch_;
    answer.clients_busy =
        request->feed.for_backup && context_.turn().clients_busy;
    if (request->feed.map_epoch < topology_epoch_) answer.topology = topology_;
    kv::Result result;
    kv::AppendFeedAnswer(answer, &result.value);
    result.value.append(events.data(), events.size());
    End(std::move(request), std::move(result));
  }
  void Gone(Request request, absl::string_view why) {
    End(std::move(request), kv::Failure(kv::Code::kGone, std::string(why)));
  }
  void Reject(Request request) {
    kv::Result result =
        stopped_ ? kv::Failure(kv::Code::kUnavailable, "the server is stopping")
                 : context_.NotLeader(request->operation);
    End(std::move(request), std::move(result));
  }
  void End(Request request, kv::Result result) {
    --requests_;
    context_.Answer(request->operation, std::move(result));
  }

  void RejectAll() {
    for (Starting& starting : std::exchange(starting_, {}))
      Reject(std::move(starting.request));
    waiters_.TakeUntil(UINT64_MAX, 0, &runnable_);
    for (Request& request : std::exchange(runnable_, {}))
      Reject(std::move(request));
    for (Request& request : std::exchange(store_reads_, {}))
      Reject(std::move(request));
    for (auto& [id, request] : std::exchange(reading_, {}))
      Reject(std::move(request));
    DropEvents();
  }

  static constexpr char kEventsTrimmed[] =
      "the events after the cursor are no longer stored";
  static constexpr char kOtherHistory[] =
      "the cursor is not from the cluster's history, as after its data "
      "directories were replaced with older copies";
  static constexpr char kSubscriptionEnded[] =
      "the watch was away for too long, and changes were not recorded";

  TaskContext context_;
  bool stopped_ = false;
  RecentEvents recent_;
  WatchInterests interests_;
  uint64_t swept_nanos_ = 0;
  uint64_t last_request_nanos_ = 0;

  size_t requests_ = 0;  // not answered yet
  WatchQueue runnable_;
  WatchWaiters waiters_;
  std::vector<Starting> starting_;
  WatchQueue store_reads_;
  std::map<uint64_t, Request> reading_;
  uint64_t reads_started_ = 0;
  absl::flat_hash_set<std::string> renewing_;
  size_t subscribing_ = 0;  // entries in flight

  kv::Topology topology_;
  uint64_t topology_epoch_ = 0;  // it has been the same since this one
  uint64_t map_epoch_ = 0;
  FeedTrimmer trimmer_{context_};
};

}  // namespace

const TaskType kFeedTask{NewTask<FeedTask>, std::nullopt, std::nullopt,
                         kv::ActionRow::Kind::kWatch};

}  // namespace kv739::server
