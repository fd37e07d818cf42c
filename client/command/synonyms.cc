#include "client/command/synonyms.h"

#include <algorithm>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/strings/substitute.h"
#include "absl/types/span.h"

namespace kv739::command {
namespace {

// In `typed`, "_" matches an argument, and "_*" a pattern such as users/*.
// `meant` refers to them as $0, $1 and $2. Further words are kept.
struct Synonym {
  absl::string_view typed;
  absl::string_view meant;
};

constexpr Synonym kSynonyms[] = {
    {"delete", "del"},
    {"rm", "del"},
    {"unlink", "del"},
    {"mget", "get"},
    {"getset", "put"},
    {"incrby", "incr"},
    {"decr _", "incr $0 -1"},
    {"decrby _ _", "incr $0 -$1"},
    {"set _ _ ex _", "set $0 $1 --ttl $2s"},
    {"set _ _ px _", "set $0 $1 --ttl $2ms"},
    {"set _ _ nx ex _", "cas $0 0 $1 --ttl $2s"},
    {"set _ _ nx px _", "cas $0 0 $1 --ttl $2ms"},
    {"set _ _ nx", "cas $0 0 $1"},
    {"setex _ _ _", "set $0 $2 --ttl $1s"},
    {"setnx _ _", "cas $0 0 $1"},
    {"expire _ _", "ttl $0 $1s"},
    {"pexpire _ _", "ttl $0 $1ms"},
    {"persist _", "ttl $0 off"},
    {"keys _*", "scan --keys-only $0"},
    {"ls", "scan --keys-only"},
    {"info", "status"},
    {"endpoint status", "server list"},
    {"endpoint health", "status"},
    {"defrag", "compact"},
};

// Commands without an exact equivalent, and synonyms with other arguments.
constexpr Synonym kReplacements[] = {
    {"dbsize", "status"},
    {"decr", "incr KEY -1"},
    {"decrby", "incr KEY -N"},
    {"endpoint", "server list"},
    {"exists", "get KEY"},
    {"expire", "ttl KEY TIME"},
    {"flushall", "del --all"},
    {"flushdb", "del --all"},
    {"keys", "scan --keys-only PREFIX"},
    {"lease", "put KEY VALUE --ttl TIME"},
    {"monitor", "watch --prefix PREFIX"},
    {"move-leader", "leader move GROUP"},
    {"mset", "txn"},
    {"multi", "txn"},
    {"persist", "ttl KEY off"},
    {"pexpire", "ttl KEY TIME"},
    {"pttl", "ttl KEY"},
    {"save", "backup create DIR"},
    {"setex", "set KEY VALUE --ttl TIME"},
    {"setnx", "cas KEY 0 VALUE"},
    {"snapshot", "backup create DIR"},
    {"subscribe", "watch KEY"},
    {"user", "token add NAME"},
};

// The arguments, if `words` starts with `pattern`.
std::optional<std::vector<std::string>> MatchSynonym(
    const std::vector<absl::string_view>& pattern,
    absl::Span<const std::string> words) {
  if (words.size() < pattern.size()) return std::nullopt;
  std::vector<std::string> arguments;
  for (size_t i = 0; i < pattern.size(); ++i) {
    absl::string_view word = words[i];
    if (!absl::StartsWith(pattern[i], "_")) {
      if (!absl::EqualsIgnoreCase(word, pattern[i])) return std::nullopt;
      continue;
    }
    if (absl::StartsWith(word, "-")) return std::nullopt;
    if (pattern[i] == "_*" && (!absl::ConsumeSuffix(&word, "*") ||
                               word.find_first_of("*?[\\") != word.npos)) {
      return std::nullopt;
    }
    arguments.emplace_back(word);
  }
  return arguments;
}

}  // namespace

void TranslateCommand(size_t at, std::vector<std::string>* words) {
  if (at >= words->size()) return;
  std::string& verb = (*words)[at];
  if (std::all_of(verb.begin(), verb.end(), absl::ascii_isalpha)) {
    absl::AsciiStrToLower(&verb);
  }
  for (const Synonym& synonym : kSynonyms) {
    if (!absl::StartsWith(synonym.typed, verb)) continue;
    const std::vector<absl::string_view> pattern =
        absl::StrSplit(synonym.typed, ' ');
    auto arguments =
        MatchSynonym(pattern, absl::MakeConstSpan(*words).subspan(at));
    if (!arguments.has_value()) continue;
    std::vector<std::string>& a = *arguments;
    a.resize(3);
    std::vector<std::string> meant = absl::StrSplit(synonym.meant, ' ');
    for (std::string& word : meant) {
      word = absl::Substitute(word, a[0], a[1], a[2]);
    }
    const auto first = words->begin() + static_cast<ptrdiff_t>(at);
    const auto rest =
        words->erase(first, first + static_cast<ptrdiff_t>(pattern.size()));
    words->insert(rest, meant.begin(), meant.end());
    return;
  }
}

absl::string_view ReplacementFor(absl::string_view word) {
  for (const Synonym& replacement : kReplacements) {
    if (absl::EqualsIgnoreCase(word, replacement.typed)) {
      return replacement.meant;
    }
  }
  return "";
}

}  // namespace kv739::command
