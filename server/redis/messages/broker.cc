#include "server/redis/messages/broker.h"

#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "kv/request/range.h"
#include "raft/planted.h"

namespace kv739::redis {
namespace {

constexpr absl::Duration kPresencePause = absl::Seconds(3);
constexpr kv::Millis kPresenceTtlMs = 10'000;
constexpr absl::Duration kQueryTime = absl::Seconds(1);
constexpr absl::Duration kPauseAfterFailedWatch = absl::Milliseconds(100);
// Then the connections get their turn, because patterns can be slow to match.
constexpr absl::Duration kDeliveryTime = absl::Milliseconds(100);
constexpr char kAnswerTooLarge[] =
    "ERR the channels of one server exceed the limit of 1,024,000 bytes, or "
    "take over 500 ms to match; ask for fewer, with a simpler pattern";

}  // namespace

std::string UserOf(const Identity& identity) {
  const server::Caller& caller = identity.sender.requester.caller;
  // Servers of 0.7.0 compare it with the same prefix.
  return absl::StrCat("w", caller != nullptr ? caller->name : "");
}

Broker::Broker(Backend* backend, const EngineOptions& options)
    : backend_(backend),
      timeout_(options.timeout),
      server_id_(options.server_id),
      sender_{.front_end = server::FrontEnd::kRedis,
              .known = absl::OkStatus(),
              .free = true,
              .is_server = true},
      last_query_(options.server_id) {}

void Broker::Listen(Done done) {
  waiting_.push_back(std::move(done));
  watch_ == nullptr ? StartWatch() : Mark();
}

void Broker::KeepKillable(const std::shared_ptr<LongScript>& script) {
  scripts_.erase(script);
  if (script->state != LongScript::kRunning) return;
  scripts_.insert(script);
  if (watch_ == nullptr) StartWatch();
  backend_->After(kQueryTime, [this, script] { KeepKillable(script); });
}

void Broker::StartWatch() {
  const auto execute = [this](kv::Request request, Backend::Done done) {
    request.extension = kv::Extend({kv::KeyKinds::kTransient});
    server::Sender sender = sender_;
    sender.watches = true;
    const absl::Duration time = timeout_ + absl::Milliseconds(request.wait_ms);
    backend_->Execute(sender, std::move(request), time, std::move(done));
  };
  watch_ = *kv::Watch::Open(
      {.prefix = std::string(kv::kMessagesOwner), .exact = true}, execute);
  backend_->Post([this, watch = watch_] { TakeEvents(watch); });
}

void Broker::TakeEvents(const std::shared_ptr<kv::Watch>& watch) {
  if (watch != watch_) return;
  const auto again = [this, weak = std::weak_ptr(watch)] {
    if (const auto same = weak.lock()) TakeEvents(same);
  };
  kv::Watch::Batch batch;
  if (unread_.empty()) batch = watch->Take({.events = 256});
  if (batch.error) {
    if (batch.ended || !started_)
      return StopWatch(DescribeFailure(*batch.error));
    return backend_->After(kPauseAfterFailedWatch, again);
  }
  if (batch.started && !std::exchange(started_, true)) {
    Mark();
    RenewPresence();
  }
  for (kv::WatchEvent& event : batch.events) {
    if (event.kind == kv::WatchEvent::Kind::kPut)
      unread_.push_back(std::move(event.value));
  }
  const absl::Duration end = backend_->MonotonicTime() + kDeliveryTime;
  while (!unread_.empty()) {
    const std::string records = std::move(unread_.front());
    unread_.pop_front();
    kv::Reader in(records);
    for (MessageRecord record; kv::ReadFields(&in, &record);) {
      OnRecord(record);
      if (backend_->MonotonicTime() < end) continue;
      unread_.emplace_front(in.rest());
      return backend_->Post(again);
    }
  }
  watch->Notify([this, again] { backend_->Post(again); }, !started_);
}

void Broker::StopWatch(const std::string& error) {
  std::exchange(watch_, nullptr)->Close();
  started_ = false;
  unread_.clear();
  if (KV739_PLANTED(Y5_gap_in_messages_is_silent) && !subscriptions_.empty())
    return StartWatch();
  subscriptions_.ForEachSubscriber([](Subscriber* one) { one->OnGap(); });
  absl::c_move(std::exchange(waiting_, {}), std::back_inserter(marking_));
  for (Done& done : std::exchange(marking_, {})) done(error);
}

// Subscriptions begin when the watch returns this write. They also work if it
// fails.
void Broker::Mark() {
  if (!started_ || waiting_.empty() || !marking_.empty()) return;
  marking_.swap(waiting_);
  mark_ = ++last_query_;
  Put(kv::kPresenceId,
      kv::EncodeFields(MessageRecord(QueryAnswer{mark_, server_id_})), true,
      [this, id = mark_](const kv::Result& result) {
        if (id != mark_ || marking_.empty()) return;
        if (result.code == kv::Code::kUnsupported)
          return StopWatch(DescribeFailure(result));
        backend_->After(result.ok() ? timeout_ : absl::ZeroDuration(),
                        [this, id] { OnMark(id); });
      });
}

void Broker::OnMark(uint64_t id) {
  if (id != mark_) return;
  for (Done& done : std::exchange(marking_, {})) done("");
  Mark();
}

void Broker::RenewPresence() {
  backend_->After(kPresencePause, [this, weak = std::weak_ptr(watch_)] {
    if (watch_ == nullptr || weak.lock() != watch_) return;
    if (subscriptions_.empty() && queries_.empty() && marking_.empty() &&
        scripts_.empty()) {
      StopWatch("");
      kv::Request absent{{kv::Action::kDelete, PageOf(kv::kPresenceId)}};
      absent.extension = kv::Extend();
      return backend_->Execute(sender_, std::move(absent), timeout_,
                               [](const kv::Result&) {});
    }
    subscriptions_.ForEachSubscriber(
        [](Subscriber* one) { one->CheckCredentials(); });
    // On a full disk, PUBSUB must fail rather than overlook this server.
    Put(kv::kPresenceId, "", true, [this, weak](const kv::Result&) {
      if (watch_ != nullptr && weak.lock() == watch_) RenewPresence();
    });
  });
}

std::string Broker::PageOf(uint64_t page_id) const {
  return kv::PageKey(kv::kMessagesOwner, page_id, server_id_);
}

void Broker::Put(uint64_t page_id, std::string value, bool on_full_disk,
                 Backend::Done done) {
  kv::Request put{{kv::Action::kPut, PageOf(page_id), std::move(value)}};
  put.options.Set(kv::Option::kBlind);
  if (page_id == kv::kPresenceId)
    put.options.Set(kv::Option::kTtl, kPresenceTtlMs);
  put.extension = kv::Extend({.only_removes = on_full_disk});
  backend_->Execute(sender_, std::move(put), timeout_, std::move(done));
}

void Broker::OnRecord(const MessageRecord& record) {
  if (const Message* message = MessageIn(record)) {
    subscriptions_.Deliver(
        std::holds_alternative<Message>(record) ? kChannel : kShard,
        message->channel, message->payload);
  } else if (const auto* answer = std::get_if<QueryAnswer>(&record)) {
    answer->id == mark_ ? OnMark(mark_) : OnAnswer(*answer);
  } else if (const Query& query = std::get<Query>(record);
             !queries_.contains(query.id)) {
    std::string own;
    if (std::optional<Subscriptions::Counts> counts = CountsFor(query)) {
      own = kv::EncodeFields(
          MessageRecord(QueryAnswer{query.id, server_id_, *std::move(counts)}));
    }
    if (own.empty() || own.size() > kv::kMaxValueBytes) {
      own = kv::EncodeFields(
          MessageRecord(QueryAnswer{query.id, server_id_, {}, true}));
    }
    Put(kv::kMessagesId, std::move(own), query.kills(), [](const auto&) {});
  }
}

std::optional<Subscriptions::Counts> Broker::CountsFor(const Query& query) {
  if (query.kind == Query::Kind::kPatterns) return subscriptions_.Patterns();
  Subscriptions::Counts counts;
  if (query.kills()) {
    for (const std::shared_ptr<LongScript>& script : scripts_) {
      if (!query.names.empty() && query.names[0] != script->user) continue;
      if (script->is_deposed()) continue;
      if (script->End(LongScript::kKilled)) ++counts[""];
    }
    return counts;
  }
  const TopicKind kind =
      query.kind > Query::Kind::kPatterns ? kShard : kChannel;
  for (const std::string& name : query.names) {
    if (!query.lists()) {
      counts[name] = subscriptions_.SubscribersOf(kind, name);
    } else if (absl::StatusOr<Pattern> pattern = Pattern::Parse(name);
               pattern.ok()) {
      const absl::Duration end = backend_->MonotonicTime() + kQueryTime / 2;
      return subscriptions_.ChannelsMatching(
          kind, *pattern, [&] { return backend_->MonotonicTime() < end; });
    }
  }
  return counts;
}

void Broker::Ask(Query query, Answered done) {
  std::optional<Subscriptions::Counts> own = CountsFor(query);
  if (!own) return done(kAnswerTooLarge, {});
  query.id = ++last_query_;
  queries_[query.id] = {.counts = *std::move(own), .done = std::move(done)};
  // A position tells clusters with either slot function where the pages are.
  FindServers(query, kv::PageKey(kv::kMessagesOwner, kv::kPresenceId, 0));
}

void Broker::FindServers(const Query& query, const std::string& from) {
  kv::Request scan =
      kv::ScanPageRequest({.slot = kv::HashSlotOf(from),
                           .from = from,
                           .prefix = std::string(kv::kMessagesOwner),
                           .keys_only = true,
                           .one_slot = true});
  scan.extension = kv::Extend({kv::KeyKinds::kTransient});
  backend_->Execute(
      sender_, std::move(scan), timeout_,
      [this, query](const kv::Result& result) {
        if (!result.ok()) return EndQuery(query.id, DescribeFailure(result));
        std::set<uint64_t>& servers = queries_.at(query.id).servers;
        for (const kv::ScanPage::Entry& entry : result.page->entries) {
          uint64_t server = 0;
          kv::Reader(
              absl::ClippedSubstr(entry.key, entry.key.size() - sizeof server))
              .BigEndian64(&server);
          if (kv::IsPageKey(entry.key) && server != server_id_)
            servers.insert(server);
        }
        // A page also ends before a server whose presence is about to expire.
        if (!result.page->next_from.empty())
          return FindServers(query, result.page->next_from);
        if (servers.empty()) return EndQuery(query.id, "");
        Listen([this, query](std::string error) {
          error.empty() ? SendQuery(query)
                        : EndQuery(query.id, std::move(error));
        });
      });
}

void Broker::SendQuery(const Query& query) {
  Put(kv::kMessagesId, kv::EncodeFields(MessageRecord(query)), query.kills(),
      [this, id = query.id](const kv::Result& result) {
        if (!result.ok()) return EndQuery(id, DescribeFailure(result));
        backend_->After(kQueryTime, [this, id] { EndQuery(id, ""); });
      });
}

void Broker::OnAnswer(const QueryAnswer& answer) {
  const auto query = queries_.find(answer.id);
  if (query == queries_.end() ||
      query->second.servers.erase(answer.server) == 0)
    return;
  if (answer.is_too_large) return EndQuery(answer.id, kAnswerTooLarge);
  for (const auto& [name, count] : answer.counts)
    query->second.counts[name] += count;
  if (query->second.servers.empty()) EndQuery(answer.id, "");
}

void Broker::EndQuery(uint64_t id, std::string error) {
  if (auto query = queries_.extract(id)) {
    query.mapped().done(std::move(error), std::move(query.mapped().counts));
  }
}

}  // namespace kv739::redis
