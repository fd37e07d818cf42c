#include "client/command/transfer/omissions.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/text/text.h"

namespace kv739::command::transfer {
namespace {

constexpr size_t kExampleKeys = 3;
// Modules of Redis define their own types.
constexpr size_t kMaxTypes = 32;
constexpr size_t kMaxTypeBytes = 32;

void CountKey(const std::string& key, Omissions::Keys* keys) {
  if (++keys->count <= kExampleKeys) keys->examples.push_back(Excerpt(key));
}

std::string LeftOut(const Omissions::Keys& keys, absl::string_view which,
                    absl::string_view advice) {
  return absl::StrCat("left out ", Count(keys.count, "key"), " ", which, " (",
                      absl::StrJoin(keys.examples, ", "),
                      keys.count > kExampleKeys ? ", ..." : "", "); ", advice);
}

}  // namespace

void Omissions::Add(const Record& record) {
  switch (record.omission) {
    case Omission::kNone:
      break;
    case Omission::kLease:
      CountKey(record.key, &leased);
      break;
    case Omission::kVanished:
      ++vanished;
      break;
    case Omission::kOtherType: {
      const std::string type =
          Escape(record.other_type.substr(0, kMaxTypeBytes));
      const bool fits =
          other_types.size() < kMaxTypes || other_types.contains(type);
      Keys& keys = other_types[fits ? type : "other"];
      if (keys.count == 0) keys.first_problem = record.problem;
      CountKey(record.key, &keys);
      break;
    }
  }
}

uint64_t Omissions::total() const {
  uint64_t sum = leased.count + vanished;
  for (const auto& [type, keys] : other_types) sum += keys.count;
  return sum;
}

std::vector<std::string> Omissions::Describe() const {
  std::vector<std::string> lines;
  if (leased.count > 0) {
    lines.push_back(LeftOut(leased, "with a lease",
                            "use --lease-ttl TIME to import such keys"));
  }
  for (const auto& [type, keys] : other_types) {
    lines.push_back(LeftOut(
        keys, "of type " + type,
        keys.first_problem.empty()
            ? "kv739 does not have this type"
            : absl::StrCat(keys.examples.front(), ": ", keys.first_problem)));
  }
  if (vanished > 0) {
    lines.push_back(absl::StrCat("left out ", Count(vanished, "key"),
                                 " that expired or disappeared during the "
                                 "scan"));
  }
  return lines;
}

}  // namespace kv739::command::transfer
