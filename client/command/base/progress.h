// A line on the terminal that says how far long work is, and goes away with
// it. Writes nothing where there is no terminal.
#ifndef KV739_CLIENT_COMMAND_PROGRESS_H_
#define KV739_CLIENT_COMMAND_PROGRESS_H_

#include <functional>
#include <string>

#include "absl/time/time.h"
#include "client/command/base/context.h"

namespace kv739::command {

// Runs `work` and returns what it returns. Meanwhile, on a thread of its own,
// shows what `tell` says, again and again; `tell` asks servers and may take a
// second. Not used in tests of what is printed: those have no terminal.
int WithProgress(const Context& context, const std::function<int()>& work,
                 const std::function<std::string()>& tell);

// The same for a loop that knows its own progress, without a thread.
class ProgressLine {
 public:
  // Shows nothing unless it is `wanted` and standard error is a terminal.
  ProgressLine(const Context& context, bool wanted);

  // Whether it is time for the next Show().
  bool Due() const;
  void Show(const std::string& line);
  // Before anything else is written to standard error.
  void Clear();

 private:
  std::ostream& err_;
  const bool enabled_;
  absl::Time next_;
  bool shown_ = false;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_PROGRESS_H_
