// Commands on hashes. A small one is one value with its fields in the order of
// their insertion, and becomes a collection when it outgrows a page.
#include <algorithm>
#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "server/redis/commands/arithmetic.h"
#include "server/redis/commands/collection_commands.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {
namespace {

// The hash of the command's key, in either form. A missing key is an empty one.
class Fields {
 public:
  // None after replying with an error.
  static std::optional<Fields> Of(KeyContext& c, bool to_set = false) {
    static const Hash* const empty = new Hash;
    if (to_set && !c.CheckNewKey(1)) return std::nullopt;
    const Value* const value = c.keys().Read(c.Key(1));
    if (value == nullptr) return Fields(&c, empty, nullptr);
    if (value->hash) return Fields(&c, &*value->hash, nullptr);
    Collection* const tree = c.Open(1, ValueType::kLargeHash);
    return tree != nullptr ? std::optional(Fields(&c, nullptr, tree))
                           : std::nullopt;
  }

  uint64_t size() const { return tree_ ? tree_->size() : flat_->size(); }
  Collection* tree() const { return tree_; }
  std::optional<std::string> Find(absl::string_view field) const {
    if (tree_) return kv::FindMember(*tree_, field);
    const std::optional<absl::string_view> value = flat_->Find(field);
    return value ? std::optional(std::string(*value)) : std::nullopt;
  }
  void ForEach(kv::MemberVisitor visit) const {
    if (tree_) return kv::VisitMembers(*tree_, {}, visit);
    flat_->ForEach([visit](auto field, auto value) { visit(field, value); });
  }

  // Sets the fields and values that alternate in `words`. Returns how many
  // fields are new, or none after replying that they are too large.
  std::optional<int64_t> Set(absl::Span<const std::string> words) {
    for (size_t n = 0; n < words.size(); n += 2) {
      if (!c_->CheckValueSize(words[n].size() + words[n + 1].size())) return {};
    }
    if (flat_) {
      const EngineOptions& options = *c_->pass().options;
      const size_t bytes = FlatBytesWith(words);
      if (bytes >
          std::min<size_t>(options.page_bytes, options.max_value_bytes)) {
        BecomeTree();
      } else if (!c_->CheckValueSize(bytes)) {
        return std::nullopt;
      }
    }
    Hash* const changed = flat_ ? &ModifyFlat() : nullptr;
    int64_t added = 0;
    for (size_t n = 0; n < words.size(); n += 2) {
      added += changed ? changed->Set(words[n], words[n + 1])
                       : kv::PutMember(*tree_, words[n], words[n + 1]);
    }
    return added;
  }

  bool Erase(absl::string_view field) {
    if (tree_) return kv::EraseMember(*tree_, field);
    return flat_->Find(field) && ModifyFlat().Erase(field);
  }

 private:
  Fields(KeyContext* c, const Hash* flat, Collection* tree)
      : c_(c), flat_(flat), tree_(tree) {}

  size_t FlatBytesWith(absl::Span<const std::string> words) const {
    absl::flat_hash_map<absl::string_view, size_t> sizes;
    for (size_t n = 0; n < words.size(); n += 2) {
      sizes[words[n]] = words[n + 1].size();
    }
    size_t bytes = flat_->bytes();
    for (const auto& [field, size] : sizes) {
      bytes += kv::HashFieldBytes(field.size(), size);
      if (const auto value = flat_->Find(field)) {
        bytes -= kv::HashFieldBytes(field.size(), value->size());
      }
    }
    return bytes;
  }

  Hash& ModifyFlat() {
    Value& value = c_->keys().Modify(c_->Key(1));
    value.type = ValueType::kHash;
    if (!value.hash) value.hash.emplace();
    flat_ = &*value.hash;
    return *value.hash;
  }

  void BecomeTree() {
    const Hash old = std::move(ModifyFlat());
    c_->keys().Modify(c_->Key(1)) = {.type = ValueType::kLargeHash};
    flat_ = nullptr;
    tree_ = c_->Open(1, ValueType::kLargeHash);
    old.ForEach([this](auto field, auto value) {
      kv::PutMember(*tree_, field, value);
    });
  }

  KeyContext* c_;
  const Hash* flat_;  // exactly one of these is set
  Collection* tree_;
};

std::optional<int64_t> SetGivenFields(KeyContext& c) {
  if (c.size() % 2 != 0) {
    c.reply().Error(WrongArity(c.name()));
    return std::nullopt;
  }
  std::optional<Fields> hash = Fields::Of(c, /*to_set=*/true);
  if (!hash) return std::nullopt;
  return hash->Set(absl::MakeConstSpan(c.call().arguments).subspan(2));
}

void RunHSet(KeyContext& c) {
  if (const auto added = SetGivenFields(c)) c.reply().Integer(*added);
}

void RunHMSet(KeyContext& c) {
  if (SetGivenFields(c)) c.reply().Ok();
}

void RunHSetNx(KeyContext& c) {
  const std::optional<Fields> hash = Fields::Of(c, /*to_set=*/true);
  if (hash) hash->Find(c[2]) ? c.reply().Integer(0) : RunHSet(c);
}

void RunHDel(KeyContext& c) {
  std::optional<Fields> hash = Fields::Of(c);
  if (!hash) return;
  int64_t erased = 0;
  for (size_t n = 2; n < c.size(); ++n) erased += hash->Erase(c[n]);
  if (erased > 0 && hash->size() == 0) c.keys().Delete(c.Key(1));
  c.reply().Integer(erased);
}

void RunHIncrBy(KeyContext& c) {
  int64_t delta = 0;
  if (!c.ReadInteger(3, &delta)) return;
  std::optional<Fields> hash = Fields::Of(c, /*to_set=*/true);
  if (!hash) return;
  const std::optional<int64_t> before =
      ParseInteger(hash->Find(c[2]).value_or("0"));
  if (!before) return c.reply().Error("ERR hash value is not an integer");
  const std::optional<int64_t> after = AddIntegers(*before, delta, c.reply());
  if (after && hash->Set({c[2], absl::StrCat(*after)}))
    c.reply().Integer(*after);
}

void RunHIncrByFloat(KeyContext& c) {
  const std::optional<long double> delta = ParseFloat(c[3]);
  if (!delta) return c.reply().Error(kNotAFloat);
  if (std::isinf(*delta))
    return c.reply().Error("ERR value is NaN or Infinity");
  std::optional<Fields> hash = Fields::Of(c, /*to_set=*/true);
  if (!hash) return;
  const std::optional<long double> before =
      ParseFloat(hash->Find(c[2]).value_or("0"));
  if (!before) return c.reply().Error("ERR hash value is not a float");
  const std::optional<std::string> after =
      AddFloats(*before, *delta, c.reply());
  if (after && hash->Set({c[2], *after})) c.reply().Bulk(*after);
}

template <bool kMany>
void RunHGet(KeyContext& c) {
  const std::optional<Fields> hash = Fields::Of(c);
  if (!hash) return;
  if (kMany) c.reply().Array(c.size() - 2);
  for (size_t n = 2; n < c.size() && !c.reply().overflowed(); ++n) {
    const std::optional<std::string> value = hash->Find(c[n]);
    value ? c.reply().Bulk(*value) : c.reply().Null();
  }
}

template <bool kFields, bool kValues>
void RunHGetAll(KeyContext& c) {
  const std::optional<Fields> hash = Fields::Of(c);
  if (!hash) return;
  Reply& reply = c.reply();
  kFields&& kValues ? reply.Map(hash->size()) : reply.Array(hash->size());
  hash->ForEach([&reply](absl::string_view field, absl::string_view value) {
    if (kFields) reply.Bulk(field);
    if (kValues) reply.Bulk(value);
    return !reply.overflowed();
  });
}

void RunHExists(KeyContext& c) {
  if (const auto hash = Fields::Of(c))
    c.reply().Integer(hash->Find(c[2]) ? 1 : 0);
}

void RunHLen(KeyContext& c) {
  if (const auto hash = Fields::Of(c)) c.reply().Count(hash->size());
}

void RunHStrLen(KeyContext& c) {
  if (const auto hash = Fields::Of(c)) {
    c.reply().Count(hash->Find(c[2]).value_or("").size());
  }
}

void RunHScan(KeyContext& c) {
  uint64_t cursor = 0;
  if (!ReadCursor(c, &cursor)) return;
  const std::optional<Fields> hash = Fields::Of(c);
  if (!hash) return;
  if (hash->tree()) return ScanCollection(c, ValueType::kLargeHash);
  ReplyToScan(c, cursor, hash->size(), /*with_values=*/true,
              [&hash](uint64_t, uint64_t, kv::MemberVisitor visit) -> uint64_t {
                hash->ForEach(visit);
                return 0;
              });
}

void RunHRandField(KeyContext& c) {
  const std::optional<Sample> sample = ReadSample(c, "withvalues");
  if (!sample) return;
  const std::optional<Fields> hash = Fields::Of(c);
  if (!hash) return;
  if (hash->tree())
    return SampleCollection(c, ValueType::kLargeHash, "withvalues");
  std::vector<std::pair<absl::string_view, absl::string_view>> all;
  hash->ForEach([&all](absl::string_view field, absl::string_view value) {
    all.emplace_back(field, value);
    return true;
  });
  ReplyWithSample(c, *sample, ValueType::kHash, all.size(),
                  [&all](uint64_t rank, kv::MemberVisitor visit) {
                    visit(all[rank].first, all[rank].second);
                  });
}

}  // namespace

absl::Span<const Command> HashCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"hset", -4, kWrite, kOneKey, RunHSet},
      {"hmset", -4, kWrite, kOneKey, RunHMSet},
      {"hsetnx", 4, kWrite, kOneKey, RunHSetNx},
      {"hdel", -3, kWrite | kRemoves, kOneKey, RunHDel},
      {"hincrby", 4, kWrite, kOneKey, RunHIncrBy},
      {"hincrbyfloat", 4, kWrite, kOneKey, RunHIncrByFloat},
      {"hget", 3, kRead, kOneKey, RunHGet<false>},
      {"hmget", -3, kRead, kOneKey, RunHGet<true>},
      {"hgetall", 2, kRead, kOneKey, RunHGetAll<true, true>},
      {"hkeys", 2, kRead, kOneKey, RunHGetAll<true, false>},
      {"hvals", 2, kRead, kOneKey, RunHGetAll<false, true>},
      {"hexists", 3, kRead, kOneKey, RunHExists},
      {"hlen", 2, kRead, kOneKey, RunHLen},
      {"hstrlen", 3, kRead, kOneKey, RunHStrLen},
      {"hscan", -3, kRead | kResumable, kOneKey, RunHScan},
      {"hrandfield", -2, kRead, kOneKey, RunHRandField},
  };
  return kRows;
}

}  // namespace kv739::redis
