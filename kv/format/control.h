// The log entries that leaders make for expiry, transactions and the feed: the
// values of Op::kControl and Op::kDecide (docs/internals/data_model.md).
#ifndef KV739_KV_FORMAT_CONTROL_H_
#define KV739_KV_FORMAT_CONTROL_H_

#include <array>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/coding.h"
#include "kv/request/backup.h"
#include "kv/request/transaction.h"
#include "raft/types.h"

namespace kv739::kv {

// ---- expiry ----

// Only advances the clock, as every timed entry does.
struct Tick {
  static auto Fields(auto& /*self*/) { return std::tie(); }
};

struct Expire {
  struct Key {
    std::string key;
    Millis expiry = 0;
    static auto Fields(auto& self) { return std::tie(self.key, self.expiry); }
  };
  std::vector<Key> keys;
  static auto Fields(auto& self) { return std::tie(self.keys); }
};
inline constexpr size_t kMaxExpiredKeys = 256;  // of one entry

// Removes these index records, unless their keys have that expiry.
struct SweepExpiries : Expire {};

inline constexpr int64_t kNoStartDate = INT64_MAX;

// Records the date, in ms since 1970, at which the group's clock would have
// read zero. The clocks of the served slots skip `downtime_ms`, and those of
// the `leases` that still have that expiry are extended by as much.
struct SetDate {
  int64_t start_date = kNoStartDate;
  Millis downtime_ms = 0;
  std::vector<Expire::Key> leases = {};
};

// The only group level: the expiry index is swept, skipped serials are stored,
// and a full session table drops old answers first.
inline constexpr uint32_t kGroupLevel = 10;

// The group applies later entries by the rules of this feature level.
struct RaiseGroupLevel {
  uint64_t level = 0;

  static auto Fields(auto& self) { return std::tie(self.level); }
};

// Replaces the record of the backups that the cluster was restored from.
struct SetRestoredBackups {
  std::vector<uint64_t> backups;  // their ids, oldest first

  static auto Fields(auto& self) { return std::tie(self.backups); }
};

// Deletes those of the pages that their roots do not refer to.
struct CollectPages {
  std::vector<std::string> keys;
  static auto Fields(auto& self) { return std::tie(self.keys); }
};
inline constexpr size_t kMaxCollectedPages = 256;  // of one entry

// ---- transactions across groups ----

// One attempt of a transaction. The pieces of a large one have its id, with a
// number of their own in the upper bits of the counter.
struct TransactionId {
  static constexpr int kCounterBits = 40;

  raft::GroupId home;
  raft::Term term;
  uint64_t counter = 0;

  uint64_t piece() const { return counter >> kCounterBits; }
  TransactionId WithPiece(uint64_t number) const {
    return {home, term, counter ^ (piece() ^ number) << kCounterBits};
  }
  TransactionId whole() const { return WithPiece(0); }
  // NOLINTNEXTLINE(modernize-use-nullptr): a false finding of clang-tidy 14
  auto operator<=>(const TransactionId&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.home, self.term, self.counter);
  }
};

// Orders transactions when they conflict; the smaller one is older. It is the
// same for all attempts. A wrong date only affects fairness.
struct Age {
  uint64_t wall_ms = 0;
  TransactionId first;
  // NOLINTNEXTLINE(modernize-use-nullptr)
  auto operator<=>(const Age&) const = default;
};

struct Prepare {
  TransactionId id;
  Age age;
  Transaction part;  // the comparisons and steps on this group's keys
};
void AppendPrepare(const Prepare& prepare, std::string* out);
bool ReadPrepare(Reader* in, Prepare* out);

// What the comparisons and both branches of a part come to.
struct PartOutcome {
  bool holds = true;
  std::array<BranchOutcome, 2> branches;
};
void AppendPartOutcome(const PartOutcome& outcome, std::string* out);
bool ReadPartOutcome(Reader* in, PartOutcome* out);

// The Prepare entry that counts in another group.
struct Participant {
  raft::GroupId group;
  raft::Index prepared;
  static auto Fields(auto& self) { return std::tie(self.group, self.prepared); }
};

struct Decide {
  uint64_t digest = 0;  // DigestOfTransaction() of the whole transaction
  TransactionId id;
  Transaction own;
  // Where the steps of `own` stand in the whole branches; ascending.
  std::array<std::vector<uint32_t>, 2> positions;
  PartOutcome others;  // of all other parts together
  std::array<std::vector<Participant>, 2> writers;  // by branch
};
std::string EncodeDecide(const Decide& decide);
std::optional<Decide> DecodeDecide(absl::string_view bytes);
// Identifies an encoded transaction in a session; never 0.
uint64_t DigestOfTransaction(absl::string_view encoded);
uint64_t DigestInDecide(absl::string_view encoded);

struct Finish {
  TransactionId id;
  raft::Index prepared;
  std::optional<Branch> branch;  // none: write nothing
};
void AppendFinish(const Finish& finish, std::string* out);
bool ReadFinish(Reader* in, Finish* out);

// All participants have finished these decisions, named by their entries.
struct Forget {
  std::vector<raft::Index> decisions;
  static auto Fields(auto& self) { return std::tie(self.decisions); }
};

// ---- the feed ----

struct Subscribe {
  std::string prefix;
  Millis lifetime_ms = 0;
  static auto Fields(auto& self) {
    return std::tie(self.prefix, self.lifetime_ms);
  }
};

// Ends expired subscriptions, and deletes the events beyond either bound.
struct Trim {
  Millis keep_ms = 0;
  uint64_t keep_bytes = 0;
  // From feature level 6 on: a named subscription that needs more than this
  // loses its events. 0: no bound.
  uint64_t named_bytes = 0;
};

// ---- backups ----

// The value of Op::kCountKeys: these replicas count their keys as they are
// after this entry.
struct CountKeys {
  ChecksumScope scope;
  Millis now = 0;  // keys that are due by then do not count
  std::vector<raft::NodeId> replicas;

  static auto Fields(auto& self) {
    return std::tie(self.scope, self.now, self.replicas);
  }
};

// ---- the key index ----

// Keys with these prefixes are indexed from now on, and no others. Nothing
// unless the map is newer than that of the last such entry. From feature level
// 15, the only prefix may be empty; the same map suffices to begin or end that.
struct SetSortedPrefixes {
  uint64_t map_epoch = 0;
  std::vector<std::string> prefixes;  // sorted; no two overlap

  static auto Fields(auto& self) {
    return std::tie(self.map_epoch, self.prefixes);
  }
};

// A place among the values of a group, which are ordered by slot and key.
struct DataPosition {
  Slot slot = 0;
  std::string key;

  static auto Fields(auto& self) { return std::tie(self.slot, self.key); }
};

// Indexes those of the keys that exist, which are older than the index.
struct FillIndex {
  std::string prefix;
  uint64_t since = 0;  // SortedPrefix::since
  std::vector<std::string> keys;
  std::optional<DataPosition> next;  // none: the index is complete

  static auto Fields(auto& self) {
    return std::tie(self.prefix, self.since, self.keys, self.next);
  }
};

// Removes those of the keys that do not exist from the index.
struct SweepIndex {
  uint64_t sweep = 0;  // IndexState::sweeps
  std::vector<std::string> keys;
  std::optional<std::string> next;  // none: the sweep is complete

  static auto Fields(auto& self) {
    return std::tie(self.sweep, self.keys, self.next);
  }
};

// The position of each alternative is on disk.
using Control =
    std::variant<Tick, Expire, Prepare, Finish, Forget, Subscribe, Trim,
                 HoldFeed, RaiseFloor, SetSortedPrefixes, FillIndex, SweepIndex,
                 RaiseGroupLevel, SweepExpiries, SetRestoredBackups,
                 CollectPages, SetDate>;
std::string EncodeControl(const Control& control);
std::optional<Control> DecodeControl(absl::string_view bytes);
bool IsEncodedFinish(absl::string_view control);

}  // namespace kv739::kv

#endif  // KV739_KV_FORMAT_CONTROL_H_
