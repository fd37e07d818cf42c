#include "client/command/base/candidates.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"

namespace kv739::command {
namespace {

bool IsOption(const std::string& word) {
  return word.size() > 1 && word.front() == '-';
}

bool TakesValue(const CLI::Option& option) {
  return option.get_items_expected_max() > 0;
}

const CLI::App* FindVerb(const CLI::App& at, const std::string& name) {
  const auto found = at.get_subcommands(
      [&](const CLI::App* verb) { return verb->get_name() == name; });
  return found.empty() ? nullptr : found.front();
}

// Verbs take the options of the whole command, too.
const CLI::Option* FindOption(const CLI::App* at, const std::string& name) {
  for (; at != nullptr; at = at->get_parent()) {
    const CLI::Option* option = at->get_option_no_throw(name);
    if (option != nullptr) return option;
  }
  return nullptr;
}

// A check for one of several words describes itself as "{a,b}".
std::vector<Candidate> ValuesOf(const CLI::Option& option,
                                const std::vector<std::string>& servers) {
  std::vector<Candidate> values;
  const std::string name = option.get_name(/*positional=*/true);
  if (name == "ADDRESS" || name == "SERVER" || name == "TARGET" ||
      option.check_lname("server")) {
    for (const std::string& server : servers) values.push_back({server, ""});
    return values;
  }
  const std::string type = option.get_type_name();
  const size_t open = type.find('{');
  const size_t close = type.find('}', open);
  if (open == std::string::npos || close == std::string::npos) return values;
  for (absl::string_view value : absl::StrSplit(
           absl::string_view(type).substr(open + 1, close - open - 1), ',')) {
    values.push_back({std::string(value), ""});
  }
  return values;
}

// What the words before the cursor have come to.
struct Place {
  const CLI::App* verb = nullptr;
  const CLI::Option* option = nullptr;  // the next word is its value
  size_t arguments = 0;                 // of the verb, that are there
  bool options_end = false;             // behind "--"
};

Place Follow(const CLI::App& parser, const std::vector<std::string>& words) {
  Place place{&parser};
  for (size_t i = 0; i + 1 < words.size(); ++i) {
    const std::string& word = words[i];
    if (std::exchange(place.option, nullptr) != nullptr) continue;
    if (!place.options_end && word == "--") {
      place.options_end = true;
    } else if (!place.options_end && IsOption(word)) {
      const CLI::Option* option = FindOption(place.verb, word);
      if (option != nullptr && TakesValue(*option)) place.option = option;
    } else if (const CLI::App* below = FindVerb(*place.verb, word)) {
      place.verb = below;
    } else if (place.verb != &parser || word != "help") {
      ++place.arguments;
    }
  }
  return place;
}

std::vector<Candidate> OptionsOf(const CLI::App* verb) {
  std::vector<Candidate> options;
  for (; verb != nullptr; verb = verb->get_parent()) {
    for (const CLI::Option* option : verb->get_options()) {
      if (option->get_group().empty()) continue;
      for (const std::string& name : option->get_lnames()) {
        options.push_back(
            {absl::StrCat("--", name), option->get_description()});
      }
      if (!option->get_lnames().empty()) continue;
      for (const std::string& name : option->get_snames()) {
        options.push_back({absl::StrCat("-", name), option->get_description()});
      }
    }
  }
  return options;
}

std::vector<Candidate> ArgumentsOf(const Place& place,
                                   const std::vector<std::string>& servers) {
  std::vector<Candidate> found;
  if (place.arguments == 0) {
    for (const CLI::App* verb : place.verb->get_subcommands(
             [](const CLI::App* v) { return !v->get_group().empty(); })) {
      found.push_back({verb->get_name(), verb->get_description()});
    }
  }
  const auto arguments = place.verb->get_options(
      [](const CLI::Option* option) { return option->get_positional(); });
  if (arguments.empty()) return found;
  // The last one may be there several times.
  const CLI::Option* next =
      arguments[std::min(place.arguments, arguments.size() - 1)];
  const bool room =
      place.arguments < arguments.size() || next->get_items_expected_max() > 1;
  if (!room) return found;
  for (Candidate& value : ValuesOf(*next, servers)) {
    found.push_back(std::move(value));
  }
  return found;
}

}  // namespace

std::vector<Candidate> CandidatesFor(const CLI::App& parser,
                                     const std::vector<std::string>& words,
                                     const std::vector<std::string>& servers) {
  const std::string typed = words.empty() ? "" : words.back();
  const Place place = Follow(parser, words);
  std::vector<Candidate> found;
  if (place.option != nullptr) {
    found = ValuesOf(*place.option, servers);
  } else if (!place.options_end && absl::StartsWith(typed, "-")) {
    found = OptionsOf(place.verb);
  } else {
    found = ArgumentsOf(place, servers);
  }
  std::erase_if(found, [&](const Candidate& candidate) {
    return !absl::StartsWith(candidate.word, typed);
  });
  // A verb hides an option of the whole command that has the same name.
  std::stable_sort(
      found.begin(), found.end(),
      [](const Candidate& a, const Candidate& b) { return a.word < b.word; });
  found.erase(std::unique(found.begin(), found.end(),
                          [](const Candidate& a, const Candidate& b) {
                            return a.word == b.word;
                          }),
              found.end());
  // One line for each.
  for (Candidate& candidate : found) {
    std::replace(candidate.what.begin(), candidate.what.end(), '\n', ' ');
  }
  return found;
}

}  // namespace kv739::command
