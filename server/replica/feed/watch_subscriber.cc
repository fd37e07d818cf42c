#include "server/replica/feed/watch_subscriber.h"

#include <xxhash.h>

#include <memory>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

// More at once could fill the table before PrefixToSubscribe() sees them.
constexpr size_t kMaxSubscribing = kv::kMaxSubscriptions / 16;
constexpr uint64_t kSettleNanos = 600'000'000;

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

}  // namespace

bool WatchSubscriber::IsFresh(
    const std::optional<kv::Subscription>& covering) const {
  const FeedOptions& options = context_.options().feed;
  return covering && covering->until + options.renew_after_ms() >
                         context_.now() + options.lifetime_ms();
}

void WatchSubscriber::ProposeSubscription(absl::string_view watched,
                                          TaskContext::Done done) {
  const kv::FeedTable& table = feed().table();
  if (table.subscriptions().size() >= kv::kMaxSubscriptions) {
    static LogLimit limit(600);
    limit.Log(LogLevel::kWarn, "group ", context_.group().value(),
              " has reached the limit of ", kv::kMaxSubscriptions,
              " watched keys and prefixes, so further watches make it store "
              "events of all keys; watch a few common prefixes instead");
  }
  ++subscribing_;
  context_.Propose(kv::Subscribe{std::string(table.PrefixToSubscribe(watched)),
                                 context_.options().feed.lifetime_ms()},
                   1,
                   [this, done = std::move(done)](kv::Result result) mutable {
                     --subscribing_;
                     done(std::move(result));
                   });
}

void WatchSubscriber::Subscribe(WatchPointer request) {
  const std::string prefix = request->filter.prefix;
  const bool fresh = IsFresh(feed().table().Covering(prefix));
  if (!fresh && subscribing_ >= kMaxSubscribing) {
    return waiters_.Add(std::move(request));  // until the next tick
  }
  auto done = [this, request = std::move(request)](kv::Result result) mutable {
    if (result.ok() && !responder_.Serves())
      return responder_.Reject(std::move(request));
    if (result.ok()) {
      return Settle({std::move(request), context_.machine().applied().index,
                     context_.turn().now_nanos});
    }
    // Subscribing again does no harm.
    if (result.code == kv::Code::kUnknown) result.code = kv::Code::kUnavailable;
    responder_.End(std::move(request), std::move(result));
  };
  if (fresh) return context_.ConfirmLeadership(std::move(done));
  ProposeSubscription(prefix, std::move(done));
}

// A transaction is acknowledged before its participants write. Like a read, a
// new watch waits for that, or it would get events from before its start.
void WatchSubscriber::Settle(Starting starting) {
  const kv::Prepared* const open = FindWriter(starting);
  if (open == nullptr) return AnswerSubscribed(std::move(starting.request));
  if (context_.turn().now_nanos < starting.since_nanos + kSettleNanos) {
    return starting_.push_back(std::move(starting));
  }
  responder_.End(
      std::move(starting.request),
      kv::Failure(
          kv::Code::kOverloaded,
          absl::StrCat("a key is held by a transaction that waits for group ",
                       open->id.home.value())));
}

void WatchSubscriber::SettleAll() {
  for (Starting& starting : std::exchange(starting_, {}))
    Settle(std::move(starting));
}

const kv::Prepared* WatchSubscriber::FindWriter(
    const Starting& starting) const {
  for (const auto& [index, part] :
       context_.machine().transactions().prepared()) {
    if (index > starting.applied) break;
    for (const kv::KeyUse& use : part->keys) {
      if (use.exclusive && starting.request->filter.Matches({.key = use.key})) {
        return part.get();
      }
    }
  }
  return nullptr;
}

void WatchSubscriber::AnswerSubscribed(WatchPointer request) {
  const std::shared_ptr<const kv::SlotTable> table = context_.machine().slots();
  const std::optional<kv::Slot>& slot = request->filter.slot;
  if (table == nullptr || !feed().table().Covering(request->filter.prefix)) {
    return responder_.End(
        std::move(request),
        kv::Failure(kv::Code::kUnavailable,
                    "the group is not ready for watches yet"));
  }
  if (slot && !table->served[*slot]) {
    return responder_.End(std::move(request),
                          kv::Failure(kv::Code::kWrongGroup, kSlotNotHere));
  }
  started_(*request);
  NoteVacancy();
  // A watch that started without this group joins it before its new slots came.
  if (request->feed.after != 0 && vacant_at_) {
    return responder_.Answer(std::move(request), {.serial = *vacant_at_});
  }
  kv::FeedAnswer answer{.serial = last_version()};
  if (!slot) DescribeSlots(*table, &answer);
  responder_.Answer(std::move(request), std::move(answer));
}

bool WatchSubscriber::IsUnbroken(const WatchRequest& request) {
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

void WatchSubscriber::NoteVacancy() {
  if (!responder_.Serves()) return;
  if (auto table = context_.machine().slots(); table != seen_slots_) {
    vacant_ = table != nullptr && !absl::c_linear_search(table->served, true);
    seen_slots_ = std::move(table);
  }
  if (vacant_) vacant_at_ = last_version();
}

void WatchSubscriber::RejectAll() {
  vacant_at_.reset();
  for (Starting& starting : std::exchange(starting_, {})) {
    responder_.Reject(std::move(starting.request));
  }
}

}  // namespace kv739::server
