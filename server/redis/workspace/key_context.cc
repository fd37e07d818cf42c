#include "server/redis/workspace/key_context.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/request/request.h"

namespace kv739::redis {
namespace {

constexpr size_t kMaxLimitErrors = 1024;  // of one pass
// Both trees of a collection read ahead, and one more element follows.
constexpr size_t kReadAheadBytes = 10 << 20;

absl::Status ValidateKey(const EngineOptions& options, Database database,
                         absl::string_view key) {
  if (database.Reserves(key)) {
    return absl::InvalidArgumentError(
        "in database 0, the key starts with a prefix that is reserved for the "
        "other databases; add a prefix of your own, or use another database");
  }
  return kv::ValidateSizes(key.size(), 0,
                           {.max_key_bytes = MaxKeyBytes(options, database)});
}

bool ReplyUnlessOk(const absl::Status& status, Reply& reply) {
  if (!status.ok()) reply.Error(absl::StrCat("ERR ", status.message()));
  return status.ok();
}

}  // namespace

uint32_t MaxKeyBytes(const EngineOptions& options, Database database) {
  if (options.max_key_bytes == kv::kMaxKeyBytes) return kMaxNameBytes;
  const auto prefix = static_cast<uint32_t>(PrefixOf(database).size());
  return std::max(options.max_key_bytes, prefix) - prefix;
}

std::string StoredKeyIfValid(const EngineOptions& options, Database database,
                             absl::string_view key) {
  return ValidateKey(options, database, key).ok() ? StoredKey(database, key)
                                                  : "";
}

std::string Pass::CheckPermission(const Identity& identity,
                                  absl::string_view key, bool writes) const {
  return scripts != nullptr
             ? scripts->CheckPermission(identity, key, writes)
             : redis::CheckPermission(*backend, identity, key, writes);
}

void KeyContext::Run() {
  pass_.adds = pass_.adds || call_.adds;
  keys().BeginCommand(call_.may_write ? nullptr : &pass_.lookups);
  const size_t start = reply_.size();
  call_.handler(*this);
  // The reply of a script is its own, whatever it says.
  const absl::string_view own = absl::ClippedSubstr(reply_.bytes(), start);
  if (call_.script == nullptr && start <= reply_.limit() &&
      (reply_.overflowed() || NamesLimit(own)) &&
      pass_.limit_errors.size() < kMaxLimitErrors) {
    pass_.limit_errors.push_back(
        reply_.overflowed() ? "the reply is too large"
                            : Excerpt(absl::StripPrefix(own, "-ERR ")));
  }
  keys().EndCommand();
  if (!keys().fault().empty()) {
    pass_.abort = absl::StrCat("ERR ", keys().fault());
  }
}

kv::Collection* KeyContext::Open(size_t n, kv::ValueType type) {
  kv::Collection* const all = keys().Open(Key(n), type, Random());
  if (all == nullptr) reply_.Error(kWrongType);
  return all;
}

// A pass with a lower limit on its reply must overflow, and then runs again.
bool KeyContext::HasRoom(size_t reply_bytes) const {
  const size_t written = keys().WrittenWithOpenCollections();
  const bool is_lone = call_.is_lone || call_.attempt;
  if (!pass_.cuts) return !is_lone || written <= keys().max_written_bytes();
  const EngineOptions& options = *pass_.options;
  const size_t most = std::max(reply_.limit(), options.max_command_bytes);
  const size_t most_read =
      std::max(most, call_.may_write ? options.transaction_bytes : 0);
  const size_t used = reply_.size() + reply_bytes;
  const size_t read =
      keys().read_bytes() + std::min(kReadAheadBytes, most_read / 2);
  return used + kv::kMaxValueBytes + most / 64 <= most && read <= most_read &&
         written <= keys().max_written_bytes() / 2 &&
         keys().busy() <= options.work_time() / 2;
}

bool KeyContext::Is(size_t n, absl::string_view word) const {
  return absl::EqualsIgnoreCase((*this)[n], word);
}

std::string KeyContext::name() const {
  return absl::AsciiStrToLower((*this)[0]);
}

bool KeyContext::CheckNewKey(size_t n) const {
  return ReplyUnlessOk(ValidateKey(*pass_.options, call_.database, (*this)[n]),
                       reply_);
}

bool KeyContext::CheckValueSize(size_t bytes) const {
  return ReplyUnlessOk(
      kv::ValidateSizes(1, bytes,
                        {.max_value_bytes = pass_.options->max_value_bytes}),
      reply_);
}

bool KeyContext::CheckString(const Value* value) const {
  if (value == nullptr || value->type == kv::ValueType::kBytes) return true;
  reply_.Error(kWrongType);
  return false;
}

bool KeyContext::ReadAtLeast(size_t n, int64_t least, absl::string_view error,
                             int64_t* number) const {
  const std::optional<int64_t> parsed = ParseInteger((*this)[n]);
  *number = parsed.value_or(0);
  return (parsed && *parsed >= least) || Fail(error);
}

bool KeyContext::ReadInteger(size_t n, int64_t* number) const {
  const std::optional<int64_t> parsed = ParseInteger((*this)[n]);
  if (!parsed) reply_.Error(kNotAnInteger);
  *number = parsed.value_or(0);
  return parsed.has_value();
}

}  // namespace kv739::redis
