#include "client/command/key_completion.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "client/command/base/walk.h"
#include "client/command/keys/key_verbs.h"
#include "client/command/synonyms.h"

namespace kv739::command {
namespace {

constexpr size_t kMaxCompletionKeys = 2000;
constexpr size_t kMaxShownCompletions = 100;
constexpr absl::Duration kCompletionTime = absl::Milliseconds(500);

// Whether a key or a prefix can follow these words.
bool KeyFollows(std::vector<std::string> words) {
  constexpr absl::string_view kOtherVerbs[] = {"elect", "lock", "range",
                                               "ring",  "scan", "watch"};
  if (words.empty()) return false;
  if (words.back() == "--prefix" || words.back() == "--after") return true;
  TranslateCommand(0, &words);
  const std::string& verb = words.front();
  if (verb == "get" || verb == "del") return true;
  if (verb == "range" && words.size() == 2) return true;
  return words.size() == 1 &&
         (IsKeyVerb(verb) || absl::c_linear_search(kOtherVerbs, verb));
}

// Adds the keys with `prefix`, each cut after its next slash. Returns whether
// it has seen all of them.
bool ListKeyNames(kv739_client* client, const std::string& prefix,
                  std::set<std::string>* names) {
  const absl::Time end = SteadyNow() + kCompletionTime;
  kv::KeyWalk walk(kv::KeyWalk::Kind::kList,
                   kv::ScanPageRequest({.prefix = prefix, .keys_only = true}),
                   kMaxCompletionKeys);
  while (!walk.done()) {
    const auto left_ms =
        static_cast<int>(absl::ToInt64Milliseconds(end - SteadyNow()));
    kv::ScanPage page;
    if (left_ms <= 0 ||
        AdvanceWalk(client, left_ms, &walk, &page) != KV739_OK) {
      return false;
    }
    for (const kv::ScanPage::Entry& entry : page.entries) {
      const std::string& key = entry.key;
      const size_t slash = key.find('/', prefix.size());
      names->insert(slash == key.npos ? key : key.substr(0, slash + 1));
    }
  }
  return !walk.more();
}

// SplitLine() turns the result back into `bytes`.
std::string AsShellWord(absl::string_view bytes, bool starts_word) {
  const std::string text = absl::StrReplaceAll(
      Escape(bytes), {{" ", "\\x20"}, {"'", "\\'"}, {"\"", "\\\""}});
  const bool special =
      absl::StartsWith(text, "#") || absl::StartsWith(text, "-");
  return absl::StrCat(starts_word && special ? "\\" : "", text);
}

// What all `names` have in common after `prefix`.
std::string CommonRest(const std::set<std::string>& names,
                       const std::string& prefix) {
  const std::string& low = *names.begin();
  const std::string& high = *names.rbegin();
  const std::string common(
      low.begin(),
      std::mismatch(low.begin(), low.end(), high.begin(), high.end()).first);
  const bool whole = names.size() == 1 && !absl::EndsWith(low, "/");
  return absl::StrCat(AsShellWord(common.substr(prefix.size()), prefix.empty()),
                      whole ? " " : "");
}

}  // namespace

std::optional<Completion> CompleteKey(Context& context,
                                      absl::string_view typed) {
  // The added character makes the cursor part of the last word.
  auto words = SplitLine(absl::StrCat(typed, "_"));
  if (!words.ok() || words->empty() || !absl::EndsWith(words->back(), "_")) {
    return std::nullopt;
  }
  const std::string prefix = words->back().substr(0, words->back().size() - 1);
  words->pop_back();
  if (!KeyFollows(*words)) return std::nullopt;
  Completion completion;
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return completion;
  std::set<std::string> names;
  const bool all = ListKeyNames(*client, prefix, &names);
  if (names.empty()) return completion;
  if (all) completion.insert = CommonRest(names, prefix);
  for (const std::string& name : names) {
    if (completion.candidates.size() == kMaxShownCompletions) break;
    completion.candidates.push_back(AsShellWord(name, /*starts_word=*/true));
  }
  if (!all || names.size() > kMaxShownCompletions) {
    completion.candidates.emplace_back("...");
  }
  return completion;
}

}  // namespace kv739::command
