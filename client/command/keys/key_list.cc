#include "client/command/keys/key_list.h"

#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "client/command/base/protected_word.h"

namespace kv739::command {
namespace {

bool LooksLikeOption(const std::string& word) {
  return word.size() > 1 && word.front() == '-';
}

bool OptionHasValue(const CLI::App& verb, const std::string& word) {
  const CLI::Option* option = verb.get_option_no_throw(word);
  if (option == nullptr) option = verb.get_parent()->get_option_no_throw(word);
  return option != nullptr && option->get_items_expected_max() > 0;
}

}  // namespace

void PrepareKeyList(const CLI::App& verb, size_t first,
                    std::vector<std::string>* words) {
  std::vector<std::string>& all = *words;
  std::vector<size_t> keys;
  std::optional<size_t> bare_prefix;
  bool only_keys = false;
  for (size_t at = first; at < all.size(); ++at) {
    if (!only_keys && all[at] == "--") {
      all.erase(all.begin() + static_cast<ptrdiff_t>(at--));
      only_keys = true;
    } else if (only_keys || !LooksLikeOption(all[at])) {
      if (only_keys || absl::StartsWith(all[at], "[")) Protect(&all[at]);
      keys.push_back(at);
    } else if (all[at] == "--prefix" &&
               (at + 1 == all.size() || LooksLikeOption(all[at + 1]))) {
      bare_prefix = at;
    } else if (OptionHasValue(verb, all[at])) {
      ++at;
    }
  }
  if (!bare_prefix.has_value() || keys.size() != 1) return;
  std::string prefix = Unprotected(all[keys.front()]);
  const size_t key = keys.front() + (keys.front() > *bare_prefix ? 1 : 0);
  all.insert(all.begin() + static_cast<ptrdiff_t>(*bare_prefix + 1),
             std::move(prefix));
  all.erase(all.begin() + static_cast<ptrdiff_t>(key));
}

}  // namespace kv739::command
