// A command of the parser, with its examples and what it runs.
#ifndef KV739_CLIENT_COMMAND_BASE_COMMAND_H_
#define KV739_CLIENT_COMMAND_BASE_COMMAND_H_

#include <CLI/CLI.hpp>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "client/command/base/context.h"

namespace kv739::command {

// Returns an exit code.
using Action = std::function<int(Context&)>;
// For --help, the most common use first. A test parses every one.
using Examples = std::vector<absl::string_view>;

class Command : public CLI::App {
 public:
  // The program itself has no `parent`. Others are made by Add().
  Command(Command* parent, std::string name, std::string what,
          Examples examples)
      : CLI::App(std::move(what), std::move(name), parent),
        root_(parent == nullptr ? this : parent->root_),
        examples_(std::move(examples)) {}

  // Adds a subcommand. Without an `action`, its callback must call Choose().
  Command* Add(const char* name, const char* what, Examples examples,
               Action action = nullptr);
  // Adds one that only has subcommands, and shows the first example of each.
  Command* AddParent(const char* name, const char* what);

  // A variable for options, which lives as long as the parser.
  template <typename T>
  T* Keep(T initial = T()) {
    return static_cast<T*>(
        variables_.emplace_back(std::make_shared<T>(std::move(initial))).get());
  }

  void Choose(Action action) { root_->chosen_ = std::move(action); }
  // After parsing; empty if no command was given.
  const Action& chosen() const { return root_->chosen_; }
  const Examples& examples() const { return examples_; }

 private:
  Command* const root_;
  Examples examples_;
  std::vector<std::shared_ptr<void>> variables_;
  Action chosen_;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_COMMAND_H_
