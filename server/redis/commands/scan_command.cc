#include "server/redis/commands/scan_command.h"

#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/redis/commands/database_walk.h"
#include "server/redis/commands/scan_positions.h"
#include "server/redis/protocol/pattern.h"
#include "server/redis/protocol/reply_reader.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

constexpr uint64_t kScanCursorLimit = uint64_t{1} << 53;
// In place of a hash: the start of the slot. The cursor 0 would end the scan.
constexpr uint64_t kSlotAgain = 1;

// Of one call. Whatever COUNT says, it returns a database of up to
// kSmallScanKeys as a whole, and a slot of up to kLargeSlotKeys too.
constexpr size_t kSmallScanKeys = 100;
constexpr size_t kLargeSlotKeys = 4000;
constexpr int64_t kMaxScanCount = 50'000;
constexpr absl::Duration kScanCallTime = absl::Milliseconds(250);

uint64_t CursorInSlot(uint32_t slot, absl::string_view key) {
  const uint64_t hash =
      XXH3_64bits(key.data(), key.size()) % (kScanCursorLimit / kv::kSlotCount);
  return std::max(hash, kSlotAgain + 1) * kv::kSlotCount + slot;
}

struct ScanArguments {
  uint64_t cursor = 0;
  std::string pattern = "*";
  size_t count = 10;
  std::optional<std::string> type;

  bool Wants(kv::ValueType found) const {
    return !type || absl::EqualsIgnoreCase(*type, kv::NameOf(found));
  }
};

absl::StatusOr<ScanArguments> ParseScanArguments(const Arguments& arguments) {
  ScanArguments scan;
  char* end = nullptr;
  errno = 0;
  scan.cursor =
      std::strtoull(arguments[1].c_str(), &end, 10) % kScanCursorLimit;
  if (*end != '\0' || errno == ERANGE || absl::ascii_isspace(arguments[1][0])) {
    return absl::InvalidArgumentError("ERR invalid cursor");
  }
  for (size_t n = 2; n < arguments.size(); n += 2) {
    if (n + 1 == arguments.size()) {
      return absl::InvalidArgumentError(kSyntaxError);
    }
    const std::string& value = arguments[n + 1];
    if (absl::EqualsIgnoreCase(arguments[n], "match")) {
      scan.pattern = value;
    } else if (absl::EqualsIgnoreCase(arguments[n], "type")) {
      scan.type = value;
    } else if (absl::EqualsIgnoreCase(arguments[n], "count")) {
      const std::optional<int64_t> count = ParseInteger(value);
      if (!count) return absl::InvalidArgumentError(kNotAnInteger);
      if (*count < 1) return absl::InvalidArgumentError(kSyntaxError);
      scan.count = static_cast<size_t>(std::min(*count, kMaxScanCount));
    } else {
      return absl::InvalidArgumentError(kSyntaxError);
    }
  }
  return scan;
}

class ScanCall : public DatabaseWalk {
 public:
  ScanCall(ClusterContext context, Database database, ScanArguments scan,
           Pattern pattern)
      : DatabaseWalk(std::move(context),
                     KeyScope::Of(database, pattern.fixed_prefix())),
        scan_(std::move(scan)),
        pattern_(std::move(pattern)),
        key_start_(PrefixOf(database).size()),
        first_slot_(scan_.cursor % kv::kSlotCount),
        until_(Now() + kScanCallTime),
        keys_(protocol()) {}

  void Run() {
    if (!CheckAccess(/*writes=*/false)) return;
    if (IsEmptyScope()) return Answer(0);
    if (scan_.cursor == 0) {
      return Start(static_cast<uint32_t>(
          std::clamp<size_t>(scan_.count, kSmallScanKeys, kv::kMaxScanKeys)));
    }
    if (scan_.cursor / kv::kSlotCount <= kSlotAgain) {
      return StartAt(first_slot_, "");
    }
    // The next key, or how far an earlier search for it has come.
    std::string from =
        services().scan_positions->Find(scan_.cursor, scope().prefix);
    searching_ = from.empty() || !IsNextKey(from);
    StartAt(first_slot_, std::move(from));
  }

 private:
  bool IsNextKey(absl::string_view key) const {
    return CursorInSlot(first_slot_, key) == scan_.cursor;
  }

  bool Visit(Entries entries) override {
    if (searching_) {
      const auto next = std::ranges::find_if(
          entries, [this](const auto& entry) { return IsNextKey(entry.key); });
      if (next == entries.end()) return ContinueSearch(entries);
      entries.erase(entries.begin(), next);
      searching_ = false;
    }
    seen_ += entries.size();
    const bool late = Now() >= until_;
    if (inside_slot() && seen_ > 1 && !entries.empty() &&
        (seen_ > std::max(scan_.count, kLargeSlotKeys) || late)) {
      std::string next = std::move(entries.back().key);
      entries.pop_back();
      AddMatches(entries);
      const uint64_t cursor = CursorInSlot(slot(), next);
      AnswerAndRemember(cursor, std::move(next));
      return false;
    }
    AddMatches(entries);
    if (!at_end() && (inside_slot() || (seen_ < scan_.count && !late))) {
      return true;
    }
    Answer(slot() % kv::kSlotCount);
    return false;
  }

  bool ContinueSearch(const Entries& passed) {
    if (slot() != first_slot_) {
      services().scan_positions->Set(scan_.cursor, scope().prefix, "");
      Answer(kSlotAgain * kv::kSlotCount + first_slot_);
      return false;
    }
    if (passed.size() < 2 || Now() < until_) return true;
    AnswerAndRemember(scan_.cursor, passed.back().key);
    return false;
  }

  void AddMatches(const Entries& entries) {
    for (const kv::ScanPage::Entry& entry : entries) {
      const absl::string_view key =
          absl::string_view(entry.key).substr(key_start_);
      if (scan_.Wants(entry.type) && pattern_.Matches(key)) {
        keys_.Bulk(key);
        ++matches_;
      }
    }
  }

  void AnswerAndRemember(uint64_t cursor, std::string key) {
    services().scan_positions->Set(cursor, scope().prefix, std::move(key));
    Answer(cursor);
  }

  void Answer(uint64_t cursor) {
    Reply reply(protocol());
    reply.Array(2);
    reply.Bulk(absl::StrCat(cursor));
    reply.Array(matches_);
    reply.Encoded(keys_.Take());
    Finish(reply.Take());
  }

  const ScanArguments scan_;
  Pattern pattern_;
  const size_t key_start_;  // in a stored key
  const uint32_t first_slot_;
  const absl::Duration until_;
  bool searching_ = false;
  size_t seen_ = 0;
  size_t matches_ = 0;
  Reply keys_;
};

}  // namespace

void ScanCommand(ClusterContext context) {
  absl::StatusOr<ScanArguments> scan = ParseScanArguments(context.arguments);
  if (!scan.ok()) return context.done(EncodeError(scan.status().message()));
  absl::StatusOr<Pattern> pattern = Pattern::Parse(scan->pattern);
  if (!pattern.ok()) {
    return context.done(EncodeError(pattern.status().message()));
  }
  const Database database = context.client->database;
  std::make_shared<ScanCall>(std::move(context), database, *std::move(scan),
                             *std::move(pattern))
      ->Run();
}

std::string ListKeysInScript(KeyContext& eval, const Arguments& arguments) {
  const Database database = eval.call().database;
  std::string stored = eval.pass().scripts->ListKeys(arguments, database);
  absl::string_view rest = stored;
  ReplyElement element;
  if (!ReadReplyElement(&rest, &element) || element.type != '*') return stored;
  Reply reply(Protocol::kResp2);
  ScanArguments scan{.pattern = arguments[1]};
  if (absl::EqualsIgnoreCase(arguments[0], "scan")) {
    scan = *ParseScanArguments(arguments);
    ReadReplyElement(&rest, &element);
    reply.Array(2);
    reply.Bulk(element.text);  // the cursor
    ReadReplyElement(&rest, &element);
  }
  const KeyScope scope = KeyScope::Of(database);
  std::vector<absl::string_view> names;
  if (scan.cursor == 0) {
    Pattern pattern = *Pattern::Parse(scan.pattern);
    names = eval.keys().CreatedKeys([&](auto key, kv::ValueType type) {
      return !scope.Hides(key) && absl::ConsumePrefix(&key, scope.prefix) &&
             scan.Wants(type) && pattern.Matches(key);
    });
    for (absl::string_view& name : names)
      name.remove_prefix(scope.prefix.size());
  }
  while (ReadReplyElement(&rest, &element)) {
    if (!eval.keys().IsCreatedOrDeleted(StoredKey(database, element.text))) {
      names.push_back(element.text);
    }
  }
  reply.Array(names.size());
  for (const absl::string_view name : names) reply.Bulk(name);
  return reply.Take();
}

}  // namespace kv739::redis
