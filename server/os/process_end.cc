#include "server/os/process_end.h"

#include <linux/close_range.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <fstream>
#include <string>
#include <vector>

#include "server/log/logging.h"
#include "server/os/exit_code.h"

namespace kv739::server {

void DieOf(const absl::Status& status) {
  LogError(EventType::kServer,
           "fatal error, exiting without acknowledging further requests: ",
           status.ToString(absl::StatusToStringMode::kWithNoExtraData));
  ExitAtOnce(ExitCodeOf(status));
}

void StartAfresh(const absl::Status& status) {
  LogWarn(EventType::kServer, "restarting the process: ", status.message());
  std::ifstream file("/proc/self/cmdline", std::ios::binary);
  std::vector<std::string> words;
  for (std::string word; std::getline(file, word, '\0');) words.push_back(word);
  std::vector<char*> arguments;
  arguments.reserve(words.size() + 1);
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  FlushLog();
  // Sockets, files and their locks.
  syscall(SYS_close_range, 3, ~0U, CLOSE_RANGE_CLOEXEC);
  execv("/proc/self/exe", arguments.data());
  DieOf(status);
}

}  // namespace kv739::server
