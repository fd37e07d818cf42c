#include "server/redis/workspace/workspace.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/key_prefix.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "server/redis/protocol/arguments.h"

namespace kv739::redis {
namespace {

// The size of a deferred value is unknown, so this bounds the replies.
constexpr uint8_t kMaxDeferredReadsOfKey = 16;
// Sums within this cannot overflow the bounds of an increment.
constexpr int64_t kMaxDeferredSum = int64_t{1} << 61;
constexpr size_t kWorkPerClockReading = 1 << 20;
// After a longer step the server was suspended, which is no command's fault.
constexpr absl::Duration kLongestWorkStep = absl::Milliseconds(200);

size_t BytesOfValue(const std::optional<Value>& value) {
  return value ? value->bytes() : 0;
}

}  // namespace

void Workspace::Expect(size_t keys) {
  entries_.reserve(keys);
  order_.reserve(keys);
}

Workspace::Item& Workspace::Find(absl::string_view key, bool to_increment) {
  const auto [item, added] = entries_.try_emplace(key);
  if (added) {
    order_.push_back(&*item);
    key_bytes_ += 4 * (key.size() + 16);  // two comparisons and two steps
    const auto state = fetched_.empty() ? fetched_.end() : fetched_.find(key);
    if (state != fetched_.end()) item->second.fetched = &state->second;
  }
  if (std::exchange(item->second.last_job, job_) != job_) {
    needs_commit_ |= AwaitsNamespace(*item, to_increment);
  }
  return *item;
}

const kv::Namespace* Workspace::ExpiringNamespaceOf(absl::string_view key) {
  if (!options_.map) return nullptr;
  if (map_ == nullptr) map_ = options_.map();
  const kv::Namespace* const found = kv::FindByPrefix(map_->namespaces, key);
  return found != nullptr && found->DefaultTtl() != 0 ? found : nullptr;
}

bool Workspace::AwaitsNamespace(const Item& item, bool to_increment) {
  const auto& [key, entry] = item;
  const bool deletes = entry.change == Change::kReplace && !entry.written;
  const bool may_create = entry.change == Change::kIncrement && !to_increment;
  if (deletes || (!entry.ttl_ms && !may_create)) return false;
  const kv::Namespace* const space = ExpiringNamespaceOf(key);
  const kv::Millis ttl_ms = entry.ttl_ms.value_or(0);
  return space != nullptr && (ttl_ms == 0 || (space->max_ttl_ms != 0 &&
                                              ttl_ms > space->max_ttl_ms));
}

bool Workspace::CanDefer(const Entry& entry) const {
  return may_defer_ && entry.fetched == nullptr &&
         entry.change != Change::kReplace;
}

bool Workspace::DeferRead(Item& item) {
  Entry& entry = item.second;
  if (!CanDefer(entry) || entry.peeks == kMaxDeferredReadsOfKey) return false;
  ++entry.peeks;
  entry.wants_value = has_deferred_ = true;
  return true;
}

void Workspace::Fetch(Item& item) {
  Entry& entry = item.second;
  if (entry.fetched == nullptr && !std::exchange(entry.is_missing, true)) {
    missing_.push_back(item.first);
  }
}

bool Workspace::AwaitPages() {
  if (missing_.empty()) return true;
  // Earlier commands may have deferred their use of a key that is missing now.
  if (!loader_ || HasTooManyKeys() ||
      (may_defer_ && missing_.size() > missing_pages_.size()) || !loader_())
    return false;
  clock_read_at_ = absl::InfiniteDuration();  // waiting is not work
  for (const std::string& key : std::exchange(missing_, {})) {
    const auto entry = entries_.find(key);
    if (entry != entries_.end()) entry->second.fetched = &fetched_.at(key);
  }
  missing_pages_.clear();
  return true;
}

const KeyState* Workspace::Require(Item& item) {
  Fetch(item);
  if (item.second.fetched == nullptr) AwaitPages();
  return item.second.fetched;
}

const std::string* Workspace::FindPage(const std::string& key) {
  static const auto* const absent = new std::string;
  const auto found = fetched_.find(key);
  const KeyState* page = found == fetched_.end() ? nullptr : &found->second;
  if (page == nullptr && page_reader_ &&
      (missing_pages_.empty() || !missing_pages_.contains(key)))
    page = page_reader_(key);
  if (page != nullptr && page->value) read_bytes_ += page->value->string.size();
  if (page != nullptr) return page->value ? &page->value->string : absent;
  if (missing_pages_.insert(key).second) missing_.push_back(key);
  return nullptr;
}

bool Workspace::CountWork(size_t bytes) {
  work_ += bytes;
  if (work_ < kWorkPerClockReading || clock_ == nullptr) return true;
  if (is_late()) return false;
  const absl::Duration now = clock_->MonotonicTime();
  busy_ += std::clamp(now - std::exchange(clock_read_at_, now),
                      absl::ZeroDuration(), kLongestWorkStep);
  if (is_late()) {
    fault_ =
        absl::StrCat("the command or EXEC ", RanTooLong(options_, max_busy_));
    return false;
  }
  work_ = 0;
  return true;
}

const Value* Workspace::Current(Item& item) {
  const Value* const value = ValueOf(item);
  if (lookups_ != nullptr &&
      std::exchange(item.second.last_command, command_) != command_) {
    ++(value != nullptr ? lookups_->hits : lookups_->misses);
  }
  return value;
}

const Value* Workspace::ValueOf(Item& item) {
  Entry& entry = item.second;
  if (entry.change == Change::kReplace) {
    return entry.written ? &*entry.written : nullptr;
  }
  entry.compares_version = true;
  if (Require(item) == nullptr || !entry.fetched->value) return nullptr;
  return &*entry.fetched->value;
}

const Value* Workspace::Read(absl::string_view key) {
  return key.empty() ? nullptr : Current(Find(key));
}

const Value* Workspace::Peek(absl::string_view key) {
  if (key.empty()) return nullptr;
  Item& item = Find(key);
  return DeferRead(item) ? nullptr : Current(item);
}

bool Workspace::PeekExists(absl::string_view key) {
  if (key.empty()) return false;
  Item& item = Find(key);
  if (!CanDefer(item.second)) return Current(item) != nullptr;
  item.second.wants_existence = has_deferred_ = true;
  return false;
}

std::optional<kv::Millis> Workspace::ReadTtl(absl::string_view key) {
  if (Read(key) == nullptr) return std::nullopt;
  Entry& entry = Find(key).second;
  if (entry.ttl_ms) return entry.ttl_ms;
  entry.compares_expiry = true;
  return entry.fetched->ttl_ms;
}

std::optional<kv::Millis> Workspace::PeekTtl(absl::string_view key) {
  if (key.empty() || DeferRead(Find(key))) return std::nullopt;
  return ReadTtl(key);
}

bool Workspace::IsUnchanged(absl::string_view key, kv::Version version,
                            kv::Millis expiry) {
  Item& item = Find(key);
  Entry& entry = item.second;
  // The pass is void, and goes on to find the other keys that it needs.
  if (Require(item) == nullptr) return true;
  entry.compares_version = true;
  entry.compares_expiry = entry.fetched->value.has_value();
  if (KV739_PLANTED(Y2_watch_ignores_the_version)) {
    version = entry.fetched->version;
  }
  return entry.change == Change::kNone && entry.fetched->version == version &&
         entry.fetched->expiry == expiry;
}

void Workspace::Prefetch(absl::string_view key) {
  if (key.empty()) return;
  Item& item = Find(key);
  if (item.second.change != Change::kReplace) Fetch(item);
}

void Workspace::BeginChange(Entry& entry) {
  other_written_bytes_ =
      written_bytes() - page_bytes_ - BytesOfValue(entry.written);
  last_written_ = &entry;
}

// Precedes each change of a value. The event of a collection has no value. To
// log a large value again for each small change would multiply the disk's work.
void Workspace::KeepEarlierWrite(Item& item, bool in_part) {
  Entry& entry = item.second;
  const bool was_in_part = std::exchange(entry.changed_in_part, in_part);
  if (std::exchange(entry.changed_by, job_) == job_ ||
      entry.change <= Change::kTouch ||
      (entry.written && kv::IsCollection(entry.written->type)) ||
      (was_in_part && BytesOfValue(entry.written) > kv::kPageBytes)) {
    return;
  }
  const kv::Step& step = entry.earlier.emplace_back(WriteOf(item));
  page_bytes_ += sizeof step + step.key.size() + step.value.size();
  entry.lowest = entry.highest = entry.earlier_sum = entry.sum;
}

void Workspace::Replace(Item& item, std::optional<Value> value,
                        kv::Millis ttl_ms) {
  Entry& entry = item.second;
  KeepEarlierWrite(item, /*in_part=*/false);
  DropCollection(entry);
  // No increment will run whose result would tell the old value.
  if (entry.change == Change::kIncrement) entry.wants_value = true;
  BeginChange(entry);
  entry.change = Change::kReplace;
  entry.written = std::move(value);
  entry.ttl_ms = ttl_ms;
}

void Workspace::Put(absl::string_view key, Value value, kv::Millis ttl_ms) {
  Replace(Find(key), std::move(value), ttl_ms);
}

Value& Workspace::Modify(absl::string_view key, bool in_part) {
  Item& item = Find(key);
  Entry& entry = item.second;
  const Value* const current = Current(item);
  KeepEarlierWrite(item, in_part);
  DropCollection(entry);
  BeginChange(entry);
  if (current == nullptr) {
    Replace(item, Value(), 0);
  } else if (entry.change != Change::kReplace) {
    entry.change = Change::kReplace;
    entry.written = *current;
  }
  return *entry.written;
}

void Workspace::Delete(absl::string_view key) {
  if (key.empty()) return;
  Item& item = Find(key);
  if (CanDefer(item.second) || Current(item) != nullptr) {
    Replace(item, std::nullopt, 0);
  }
}

void Workspace::SetTtl(absl::string_view key, kv::Millis ttl_ms) {
  if (key.empty()) return;
  Item& item = Find(key);
  Entry& entry = item.second;
  const bool deferred = CanDefer(entry) && ttl_ms != 0;
  if (!deferred && Current(item) == nullptr) return;
  if (entry.change == Change::kNone) entry.change = Change::kTouch;
  entry.ttl_ms = ttl_ms;
}

bool Workspace::DeferIncrement(absl::string_view key, int64_t delta) {
  Item& item = Find(key, /*to_increment=*/true);
  Entry& entry = item.second;
  const auto is_small = [](int64_t number) {
    return number > -kMaxDeferredSum && number < kMaxDeferredSum;
  };
  if (!CanDefer(entry) || !is_small(delta) || !is_small(entry.sum + delta) ||
      (entry.change != Change::kNone && entry.change != Change::kIncrement)) {
    return false;
  }
  KeepEarlierWrite(item, /*in_part=*/false);
  entry.change = Change::kIncrement;
  entry.sum += delta;
  entry.lowest = std::min(entry.lowest, entry.sum);
  entry.highest = std::max(entry.highest, entry.sum);
  has_deferred_ = true;
  return true;
}

bool Workspace::DeferAppend(absl::string_view key, absl::string_view bytes) {
  Entry& entry = Find(key).second;
  // In the Raft log, an append would restart the namespace's time to live.
  if (!CanDefer(entry) || ExpiringNamespaceOf(key) != nullptr ||
      (entry.change != Change::kNone && entry.change != Change::kAppend) ||
      BytesOfValue(entry.written) + bytes.size() > kv::kMaxValueBytes) {
    return false;
  }
  BeginChange(entry);
  entry.change = Change::kAppend;
  entry.changed_by = job_;
  if (!entry.written) entry.written.emplace();
  absl::StrAppend(&entry.written->string, bytes);
  entry.wants_value = has_deferred_ = true;  // the reply is the new length
  return true;
}

kv::Collection* Workspace::Open(absl::string_view key, kv::ValueType type,
                                uint64_t random) {
  Item& item = Find(key);
  Entry& entry = item.second;
  const Value* const value = key.empty() ? nullptr : Current(item);
  if (value != nullptr && value->type != type) return nullptr;
  if (entry.collection == nullptr || entry.collection->type() != type) {
    entry.collection = std::make_unique<kv::Collection>(
        static_cast<kv::PageSource*>(this), item.first, type, random,
        options_.page_bytes);
    if (value != nullptr && entry.change != Change::kReplace) {
      entry.collection->Load(value->string);
    }
  }
  opened_.push_back(&item);
  return entry.collection.get();
}

void Workspace::DropCollection(Entry& entry) {
  if (entry.collection == nullptr) return;
  if (fault_.empty()) fault_ = entry.collection->fault();
  entry.collection.reset();
  page_bytes_ -= std::exchange(entry.page_bytes, 0);
}

void Workspace::EndCommand() {
  lookups_ = nullptr;
  if (loader_) AwaitPages();
  for (Item* const item : std::exchange(opened_, {})) {
    Entry& entry = item->second;
    if (entry.collection == nullptr) continue;
    if (fault_.empty()) fault_ = entry.collection->fault();
    if (!entry.collection->TakeChanged()) continue;
    if (entry.collection->is_gone()) {
      Delete(item->first);
      DropCollection(entry);
      continue;
    }
    std::unique_ptr<kv::Collection> changed = std::move(entry.collection);
    Modify(item->first) = {.type = changed->type()};
    const size_t bytes = changed->written_bytes() + changed->root_bytes();
    page_bytes_ += bytes - std::exchange(entry.page_bytes, bytes);
    entry.collection = std::move(changed);
  }
}

kv::Version Workspace::VersionOf(absl::string_view key) {
  const KeyState* const state = key.empty() ? nullptr : Require(Find(key));
  return state == nullptr ? 0 : state->version;
}

std::vector<absl::string_view> Workspace::CreatedKeys(
    absl::FunctionRef<bool(absl::string_view, kv::ValueType)> wanted) {
  std::vector<absl::string_view> keys;
  for (const Item* const item : order_) {
    const std::optional<Value>& value = item->second.written;
    if (!value || !wanted(item->first, value->type)) continue;
    keys.push_back(item->first);
    Fetch(Find(item->first));
  }
  AwaitPages();
  std::erase_if(keys, [this](auto key) { return !IsCreatedOrDeleted(key); });
  return keys;
}

bool Workspace::IsCreatedOrDeleted(absl::string_view key) const {
  const auto found = entries_.find(key);
  if (found == entries_.end()) return false;
  const Entry& entry = found->second;
  return entry.change == Change::kReplace &&
         (!entry.written ||
          (entry.fetched != nullptr && !entry.fetched->value));
}

void Workspace::Publish(absl::string_view record) {
  if (messages_.empty() ||
      messages_.back().size() + record.size() > kv::kMaxValueBytes) {
    messages_.emplace_back();
    page_bytes_ += 2 * kv::kPageKeyOverhead;
  }
  absl::StrAppend(&messages_.back(), record);
  page_bytes_ += record.size();
}

size_t Workspace::written_bytes() const {
  return other_written_bytes_ + page_bytes_ +
         (last_written_ == nullptr ? 0 : BytesOfValue(last_written_->written));
}

size_t Workspace::WrittenWithOpenCollections() const {
  size_t bytes = written_bytes();
  for (const Item* const item : opened_) {
    const auto& all = item->second.collection;
    const size_t now = all != nullptr ? all->written_bytes() : 0;
    bytes += now - std::min(now, item->second.page_bytes);
  }
  return bytes;
}

bool Workspace::ExceedsLimits() const {
  return HasTooManyKeys() ||
         written_bytes() +
                 (max_bytes_ >= kv::kMaxExtendedBytes ? key_bytes_ : 0) >
             max_bytes_;
}

kv::Step Workspace::WriteOf(const Item& item) {
  using kv::Option;
  const auto& [key, entry] = item;
  kv::Step step{.key = key};
  const bool sets_ttl = entry.ttl_ms.value_or(0) != 0;
  if (sets_ttl) step.options.Set(Option::kTtl, *entry.ttl_ms);
  if (entry.written) {
    step.value = kv::IsCollection(entry.written->type)
                     ? entry.collection->EncodeRoot()
                     : entry.written->Encode();
  }
  switch (entry.change) {
    case Change::kNone:
    case Change::kTouch:
      step.action = kv::Action::kTouch;
      if (!sets_ttl) step.options.Set(Option::kPersist);
      break;
    case Change::kIncrement:
      step.action = kv::Action::kIncrement;
      step.options.Set(Option::kDelta, entry.sum - entry.earlier_sum);
      // None of the merged increments may overflow.
      if (entry.lowest < entry.sum) {
        step.options.Set(Option::kMin, INT64_MIN + (entry.sum - entry.lowest));
      }
      if (entry.highest > entry.sum) {
        step.options.Set(Option::kMax, INT64_MAX - (entry.highest - entry.sum));
      }
      if (sets_ttl) step.options.Set(Option::kRenewTtl);
      break;
    case Change::kAppend:
      step.action = kv::Action::kAppend;
      break;
    case Change::kReplace:
      step.action = entry.written ? kv::Action::kPut : kv::Action::kDelete;
      if (entry.written && entry.written->type != kv::ValueType::kBytes) {
        step.options.Set(Option::kHash);
      }
      if (!entry.ttl_ms && !KV739_PLANTED(T5_changed_hash_loses_its_ttl)) {
        step.options.Set(Option::kKeepTtl);
      }
      break;
  }
  return step;
}

kv::Transaction Workspace::MakeTransaction() const {
  using Kind = kv::Comparison::Kind;
  kv::Transaction transaction;
  std::vector<kv::Step>& steps = transaction.branches[kv::kThen];
  steps.reserve(order_.size());
  for (const Item* const item : order_) {
    const auto& [key, entry] = *item;
    if (entry.compares_version &&
        !KV739_PLANTED(Y2_commit_without_comparison)) {
      transaction.comparisons.push_back(
          {Kind::kVersion, key, entry.fetched->version});
    }
    if (entry.compares_expiry) {
      transaction.comparisons.push_back(
          {Kind::kExpiry, key, entry.fetched->expiry});
    }
    if (entry.NeedsGet()) steps.push_back({kv::Action::kGet, key});
    steps.insert(steps.end(), entry.earlier.begin(), entry.earlier.end());
    if (entry.change != Change::kNone) steps.push_back(WriteOf(*item));
  }
  for (const Item* const item : order_) {
    const std::unique_ptr<kv::Collection>& collection = item->second.collection;
    if (collection != nullptr) collection->AppendPageWrites(&steps);
  }
  for (size_t n = 0; n < messages_.size(); ++n) {
    steps.push_back({kv::Action::kPut,
                     kv::PageKey(kv::kMessagesOwner, kv::kMessagesId,
                                 options_.server_id + n),
                     messages_[n]});
  }
  return transaction;
}

void Workspace::AddResults(std::vector<kv::StepResult> results) {
  results_.reserve(order_.size());  // so that they stay in place
  auto result = results.begin();
  for (Item* const item : order_) {
    Entry& entry = item->second;
    if (entry.NeedsGet()) {
      entry.fetched =
          &results_.emplace_back(KeyState::Of(std::move(*result++)));
    }
    if (entry.change == Change::kNone) continue;
    result += std::ssize(entry.earlier);
    const kv::StepResult& written = *result++;
    if (entry.fetched != nullptr || !written.found) continue;
    // Except for a counter, the replies only depend on its existence.
    Value& value = results_.emplace_back().value.emplace();
    entry.fetched = &results_.back();
    if (entry.change == Change::kIncrement) {
      value.string =
          absl::StrCat(ParseInteger(written.value).value_or(0) - entry.sum);
    }
  }
}

std::unique_ptr<Workspace> Workspace::ForReplay() {
  auto next =
      std::make_unique<Workspace>(&fetched_, /*may_defer=*/false, &options_);
  for (Item* const item : order_) {
    const KeyState* const fetched = item->second.fetched;
    std::destroy_at(&item->second);  // an assignment takes much longer
    new (&item->second) Entry{.fetched = fetched};
  }
  next->entries_ = std::move(entries_);
  next->order_ = std::move(order_);
  next->results_ = std::move(results_);
  next->key_bytes_ = key_bytes_;
  return next;
}

}  // namespace kv739::redis
