#include "kv/transaction/intents.h"

#include <algorithm>
#include <tuple>

#include "absl/algorithm/container.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kPreparedFormat = 1;

}  // namespace

std::vector<KeyUse> KeysOf(const Transaction& transaction) {
  std::vector<KeyUse> keys;
  keys.reserve(transaction.size());
  ForEachKeyOf(transaction,
               [&keys](absl::string_view key, Role role, const Step*) {
                 keys.push_back({key, role == Role::kWriter});
               });
  absl::c_sort(keys, [](const KeyUse& a, const KeyUse& b) {
    return std::tie(a.key, b.exclusive) < std::tie(b.key, a.exclusive);
  });
  const auto same = [](const KeyUse& a, const KeyUse& b) {
    return a.key == b.key;
  };
  keys.erase(std::unique(keys.begin(), keys.end(), same), keys.end());
  return keys;
}

std::string EncodePrepared(const Prepared& prepared) {
  std::string out(1, static_cast<char>(kPreparedFormat));
  AppendFixed64(&out, prepared.first_version);
  AppendPrepare(prepared, &out);
  return out;
}

std::shared_ptr<Prepared> DecodePrepared(raft::Index index,
                                         absl::string_view record) {
  Reader in(record);
  uint8_t format = 0;
  Version first_version = 0;
  Prepare prepare;
  if (!in.Byte(&format) || format != kPreparedFormat ||
      !in.Fixed64(&first_version) || !ReadPrepare(&in, &prepare) ||
      !in.done()) {
    return nullptr;
  }
  auto prepared = std::make_shared<Prepared>(std::move(prepare));
  prepared->index = index;
  prepared->first_version = first_version;
  prepared->bytes = record.size();
  prepared->finish_bytes = MostBytesToFinish(prepared->part);
  return prepared;
}

void Intents::Add(const Prepared* prepared) {
  for (const KeyUse& use : prepared->keys) {
    if (!use.exclusive && KV739_PLANTED(X6_compared_key_unguarded)) continue;
    by_key_[use.key].push_back({prepared, use.exclusive});
  }
}

void Intents::Remove(const Prepared* prepared) {
  for (const KeyUse& use : prepared->keys) {
    const auto found = by_key_.find(use.key);
    if (found == by_key_.end()) continue;
    auto& holders = found->second;
    holders.erase(std::remove_if(holders.begin(), holders.end(),
                                 [prepared](const Holder& holder) {
                                   return holder.prepared == prepared;
                                 }),
                  holders.end());
    if (holders.empty()) by_key_.erase(found);
  }
}

absl::Span<const Intents::Holder> Intents::HoldersOf(
    absl::string_view key) const {
  if (empty()) return {};
  const auto found = by_key_.find(key);
  if (found == by_key_.end()) return {};
  return found->second;
}

bool Intents::Blocks(const KeyUse& use) const {
  return absl::c_any_of(HoldersOf(use.key), [&use](const Holder& holder) {
    return use.exclusive || holder.exclusive;
  });
}

}  // namespace kv739::kv
