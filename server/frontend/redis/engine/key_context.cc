#include "server/frontend/redis/engine/key_context.h"

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/request/request.h"

namespace kv739::redis {
namespace {

absl::Status ValidateKey(const EngineOptions& options, Database database,
                         absl::string_view key) {
  if (database == 0 && IsReserved(key)) {
    return absl::InvalidArgumentError(
        "in database 0, keys that start with the byte 0xff and a byte below 16 "
        "are reserved; add a prefix, or use another database");
  }
  const auto prefix = static_cast<uint32_t>(PrefixOf(database).size());
  return kv::ValidateSizes(
      key.size(), 0,
      {.max_key_bytes = std::max(options.max_key_bytes, prefix) - prefix});
}

bool ReplyUnlessOk(const absl::Status& status, Reply& reply) {
  if (!status.ok()) reply.Error(absl::StrCat("ERR ", status.message()));
  return status.ok();
}

}  // namespace

std::string StoredKeyIfValid(const EngineOptions& options, Database database,
                             absl::string_view key) {
  return ValidateKey(options, database, key).ok() ? StoredKey(database, key)
                                                  : "";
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
  if (value == nullptr || !value->hash) return true;
  reply_.Error(kWrongType);
  return false;
}

bool KeyContext::CheckHash(const Value* value) const {
  if (value == nullptr || value->hash) return true;
  reply_.Error(kWrongType);
  return false;
}

bool KeyContext::ReadInteger(size_t n, int64_t* number) const {
  const std::optional<int64_t> parsed = ParseInteger((*this)[n]);
  if (!parsed) reply_.Error(kNotAnInteger);
  *number = parsed.value_or(0);
  return parsed.has_value();
}

}  // namespace kv739::redis
