// The commands on all keys of a database. None of them is atomic.
#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/request/key_walk.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/database_walk.h"
#include "server/redis/commands/scan_command.h"
#include "server/redis/protocol/pattern.h"
#include "server/redis/workspace/read_budget.h"

namespace kv739::redis {
namespace {

class KeysCall : public DatabaseWalk {
 public:
  KeysCall(ClusterContext context, Database database, Pattern pattern)
      : DatabaseWalk(std::move(context),
                     KeyScope::Of(database, pattern.fixed_prefix())),
        pattern_(std::move(pattern)),
        key_start_(PrefixOf(database).size()),
        keys_(protocol(), limit()) {}

  void Run() {
    if (!CheckAccess(/*writes=*/false)) return;
    if (IsEmptyScope()) return Answer();
    Start();
  }

 private:
  bool Visit(Entries entries) override {
    for (const kv::ScanPage::Entry& entry : entries) {
      const absl::string_view key =
          absl::string_view(entry.key).substr(key_start_);
      if (!pattern_.Matches(key)) continue;
      keys_.Bulk(key);
      ++matches_;
    }
    if (!budget().TryReserve(&memory_, keys_.size())) {
      Fail(kv::Failure(kv::Code::kValueTooLarge,
                       "other large reads use the memory that KEYS needs; use "
                       "SCAN, or retry later"));
      return false;
    }
    const bool ends = at_end() || keys_.overflowed();
    if (!ends && !IsClientGone()) return true;
    ends ? Answer() : Fail(kv::Failure(kv::Code::kClosed, "client is gone"));
    return false;
  }

  void Fail(const kv::Result& failure) override {
    budget().Release(&memory_);
    DatabaseWalk::Fail(failure);
  }

  size_t limit() const { return services().options.max_command_bytes; }
  ReadBudget& budget() const { return *services().budget; }

  void Answer() {
    budget().Release(&memory_);
    if (keys_.overflowed()) {
      return Finish(EncodeError(
          absl::StrCat("ERR the matching keys exceed the limit of ",
                       limit() >> 20, " MiB for a reply; use SCAN")));
    }
    Reply reply(protocol());
    reply.Array(matches_);
    reply.Encoded(keys_.Take());
    Finish(reply.Take());
  }

  Pattern pattern_;
  const size_t key_start_;  // in a stored key
  size_t matches_ = 0;
  Reply keys_;
  ReadBudget::Reservation memory_;
};

class SizeCall : public DatabaseWalk {
 public:
  // Above `exact_keys`, it extrapolates from the slots that it has seen.
  SizeCall(ClusterContext context, Database database, uint64_t exact_keys)
      : DatabaseWalk(std::move(context), KeyScope::Of(database)),
        database_(database.number),
        exact_keys_(exact_keys) {}

  void Run() {
    if (!CheckAccess(/*writes=*/false)) return;
    exact_keys_ == UINT64_MAX ? CountRanges(scope().Ranges(), 0) : Start();
  }

 private:
  static constexpr uint32_t kMinSampleSlots = 4;

  // Without the index, it walks through the slots instead.
  void CountRanges(std::vector<kv::ScanRequest> ranges, uint64_t keys) {
    if (ranges.empty()) {
      Services::KeyCount& known = services().key_counts[database_];
      known = {keys, std::min(keys, known.expiring)};
      return Answer(keys);
    }
    if (IsClientGone())
      return Fail(kv::Failure(kv::Code::kClosed, "client is gone"));
    ranges.front().counts = true;
    kv::Request request = kv::RangeRequest(ranges.front());
    Execute(std::move(request), services().options.timeout,
            [this, ranges = std::move(ranges),
             keys](const kv::Result& result) mutable {
              if (!result.ok()) return Fail(result);
              kv::ScanPage& page = *result.page;
              if (!page.count) return Start();
              ranges.front().ContinueAt(std::move(page.next_from));
              if (!page.more) ranges.erase(ranges.begin());
              CountRanges(std::move(ranges), keys + *page.count);
            });
  }

  void Answer(uint64_t keys) {
    Reply reply(protocol());
    reply.Integer(static_cast<int64_t>(keys));
    Finish(reply.Take());
  }

  bool Visit(Entries entries) override {
    if (IsClientGone()) {
      Fail(kv::Failure(kv::Code::kClosed, "client is gone"));
      return false;
    }
    total_ += entries.size();
    expiring_ += std::ranges::count_if(
        entries, [](const auto& one) { return one.expiry != 0; });
    in_slot_ += entries.size();
    if (in_slot_ > exact_keys_) SkipRestOfSlot();
    if (inside_slot()) return true;
    largest_ = std::max(largest_, std::exchange(in_slot_, 0));
    if (!at_end() && (total_ <= exact_keys_ || slot() < kMinSampleSlots)) {
      return true;
    }
    // A slot that a hash tag has filled says nothing about the others.
    const uint64_t unseen =
        (total_ - largest_) * (kv::kSlotCount - slot()) / (slot() - 1);
    services().key_counts[database_] = {
        total_ + unseen,
        expiring_ + expiring_ * unseen / std::max<uint64_t>(total_, 1)};
    Answer(total_ + unseen);
    return false;
  }

  const uint8_t database_;
  const uint64_t exact_keys_;
  uint64_t total_ = 0;
  uint64_t expiring_ = 0;
  uint64_t in_slot_ = 0;
  uint64_t largest_ = 0;  // slot
};

class FlushCall : public DatabaseWalk {
 public:
  FlushCall(ClusterContext context, KeyScope scope)
      : DatabaseWalk(std::move(context), std::move(scope)) {}

  void Run() {
    if (!CheckAccess(/*writes=*/true)) return;
    if (services().allow_flush) return Start();
    if (!scope().prefix.empty()) {
      return scope().stem == kv::RedisPrefix::kShort ? LookForBinaryKeys()
                                                     : Start();
    }
    Finish(EncodeError(
        "ERR FLUSHALL, and FLUSHDB in database 0, are disabled because they "
        "would delete the keys of all other kv739 clients; use one of the "
        "databases 1 to 15, or set redis.allow_flush"));
  }

 private:
  // A program with random binary keys has 240 above the reserved prefixes for
  // each one in this database. A caller who may not read those was given the
  // database's prefix by an operator.
  void LookForBinaryKeys() {
    kv::ScanRequest above;
    above.from = ReservedPrefix(kv::RedisPrefix::kShort, kDatabases);
    above.max_keys = 1;
    above.keys_only = true;
    Execute(kv::RangeRequest(std::move(above)), services().options.timeout / 4,
            [this](const kv::Result& result) {
              checking_ = result.ok() ? result.page->more ||
                                            !result.page->entries.empty()
                                      : result.code != kv::Code::kDenied;
              Start();
            });
  }

  // The walk before the one that deletes.
  bool CheckNames(const Entries& entries) {
    for (const kv::ScanPage::Entry& entry : entries) {
      const std::string name = entry.key.substr(scope().prefix.size());
      if (std::ranges::all_of(name, absl::ascii_isprint)) continue;
      Finish(EncodeError(
          absl::StrCat("ERR nothing was deleted, because the binary key ",
                       absl::BytesToHexString(entry.key),
                       " may belong to another kv739 client; delete your keys "
                       "by name, or set redis.allow_flush")));
      return false;
    }
    if (!at_end()) return true;
    checking_ = false;
    services().backend->Post([this, self = shared_from_this()] { Start(); });
    return false;
  }

  bool Visit(Entries entries) override {
    if (checking_) return CheckNames(entries);
    kv::KeyDeletion deletion = next_deletion_;
    for (kv::ScanPage::Entry& entry : entries) {
      deletion.Push(std::move(entry.key));
    }
    Delete(std::move(deletion));
    return ContinueOrAnswer();
  }

  void Delete(kv::KeyDeletion deletion) {
    if (failure_ || deletion.queue().empty()) return;
    ++in_flight_;
    kv::Request request = deletion.Next();
    Execute(
        std::move(request), services().options.timeout,
        [this,
         deletion = std::move(deletion)](const kv::Result& result) mutable {
          --in_flight_;
          const uint64_t before = deletion.deleted();
          // An unknown outcome must not be reported as having no effect.
          if (!deletion.Add(result) && (!failure_ || deletion.unknown() > 0))
            failure_ = result;
          deleted_ += deletion.deleted() - before;
          next_deletion_ = deletion.WithoutKeys();
          Delete(std::move(deletion));
          if (ContinueOrAnswer()) Resume();
        });
  }

  void Fail(const kv::Result& failure) override {
    if (!failure_) failure_ = failure;
    ContinueOrAnswer();
  }

  // True: the walk may continue. The reply waits for the deletions in flight.
  bool ContinueOrAnswer() {
    if (!failure_ && !at_end()) return in_flight_ < kv::kMaxDeletionsInFlight;
    if (in_flight_ == 0) Answer();
    return false;
  }

  void Answer() {
    if (!failure_) {
      Reply reply(protocol());
      reply.Ok();
      return Finish(reply.Take());
    }
    if (deleted_ == 0) return DatabaseWalk::Fail(*failure_);
    Finish(
        EncodeError(absl::StrCat("UNKNOWN the flush stopped after ", deleted_,
                                 " keys or more; retry it to delete the rest (",
                                 DescribeFailure(*failure_), ")")));
  }

  bool checking_ = false;
  kv::KeyDeletion next_deletion_;  // without keys
  size_t in_flight_ = 0;
  uint64_t deleted_ = 0;
  std::optional<kv::Result> failure_;
};

void KeysCommand(ClusterContext context) {
  absl::StatusOr<Pattern> pattern = Pattern::Parse(context.arguments[1]);
  if (!pattern.ok()) {
    return context.done(EncodeError(pattern.status().message()));
  }
  const Database database = context.client->database;
  std::make_shared<KeysCall>(std::move(context), database, *std::move(pattern))
      ->Run();
}

void DbSizeCommand(ClusterContext context) {
  const Database database = context.client->database;
  std::make_shared<SizeCall>(std::move(context), database, UINT64_MAX)->Run();
}

// In Redis too, the keys are gone when ASYNC returns.
void FlushScope(ClusterContext context, KeyScope scope) {
  const Arguments& arguments = context.arguments;
  if (arguments.size() > 2 ||
      (arguments.size() == 2 && !absl::EqualsIgnoreCase(arguments[1], "sync") &&
       !absl::EqualsIgnoreCase(arguments[1], "async"))) {
    return context.done(EncodeError(kSyntaxError));
  }
  std::make_shared<FlushCall>(std::move(context), std::move(scope))->Run();
}

void FlushDbCommand(ClusterContext context) {
  KeyScope scope = KeyScope::Of(context.client->database);
  FlushScope(std::move(context), std::move(scope));
}

void FlushAllCommand(ClusterContext context) {
  KeyScope scope = KeyScope::All(context.client->database.prefix);
  FlushScope(std::move(context), std::move(scope));
}

}  // namespace

void CountAllDatabases(Services* services,
                       std::shared_ptr<const Identity> identity,
                       uint8_t first) {
  const server::Access::GetMap& map = services->options.map;
  if (first == kDatabases || (map && !map()->opened())) return;
  const auto client = std::make_shared<ClientState>(
      ClientState{.identity = std::move(identity),
                  .database = {first, services->options.redis_prefix()}});
  const auto next = [services, client](const std::string& reply) {
    if (reply[0] == '-') return;
    CountAllDatabases(services, client->identity, client->database.number + 1);
  };
  std::make_shared<SizeCall>(ClusterContext{{}, client.get(), services, next},
                             client->database, /*exact_keys=*/100'000)
      ->Run();
}

absl::Span<const Command> DatabaseCommands() {
  constexpr uint16_t kReads = Command::kRead | Command::kNotInMulti;
  constexpr uint16_t kWrites = Command::kWrite | Command::kNotInMulti;
  static constexpr std::array<Command, 5> kRows = {{
      {.name = "scan", .arity = -2, .flags = kReads, .in_cluster = ScanCommand},
      {.name = "keys", .arity = 2, .flags = kReads, .in_cluster = KeysCommand},
      {.name = "dbsize",
       .arity = 1,
       .flags = kReads,
       .in_cluster = DbSizeCommand},
      {.name = "flushdb",
       .arity = -1,
       .flags = kWrites,
       .in_cluster = FlushDbCommand},
      {.name = "flushall",
       .arity = -1,
       .flags = kWrites,
       .in_cluster = FlushAllCommand},
  }};
  return kRows;
}

}  // namespace kv739::redis
