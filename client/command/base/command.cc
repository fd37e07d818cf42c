#include "client/command/base/command.h"

namespace kv739::command {

Command* Command::Add(const char* name, const char* what, Examples examples,
                      Action action) {
  if (root_ != this && !examples.empty()) examples_.push_back(examples.front());
  const auto added =
      std::make_shared<Command>(this, name, what, std::move(examples));
  if (action)
    added->callback([this, action = std::move(action)] { Choose(action); });
  add_subcommand(added);
  return added.get();
}

Command* Command::AddParent(const char* name, const char* what) {
  Command* added = Add(name, what, {});
  added->require_subcommand(1);
  return added;
}

}  // namespace kv739::command
