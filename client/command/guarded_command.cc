#include "client/command/guarded_command.h"

#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/admin/report/text.h"

namespace kv739::command {
namespace {

// Ends with a null pointer.
std::vector<char*> PointersTo(std::vector<std::string>* texts) {
  std::vector<char*> pointers;
  pointers.reserve(texts->size() + 1);
  for (std::string& text : *texts) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

std::vector<std::string> EnvironmentWith(const std::vector<std::string>& own) {
  std::vector<std::string> all = own;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const auto replaces = [variable](absl::string_view text) {
      return absl::StartsWith(*variable, text.substr(0, text.find('=') + 1));
    };
    if (std::none_of(own.begin(), own.end(), replaces)) {
      all.emplace_back(*variable);
    }
  }
  return all;
}

absl::Status CannotStart() {
  const char* why = std::strerror(errno);
  return absl::InternalError(absl::StrCat("cannot start the command: ", why));
}

}  // namespace

absl::Status GuardedCommand::Start(Launch launch) {
  std::vector<std::string> variables = EnvironmentWith(launch.variables);
  const std::vector<char*> arguments = PointersTo(&launch.words);
  const std::vector<char*> environment = PointersTo(&variables);
  const std::string cannot_run = absl::StrCat(
      "kv739: cannot run ", admin::Escape(launch.words.front()), ": ");
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
    return CannotStart();
  }
  socket_.emplace(ends[0]);
  const kv::Descriptor guard_end(ends[1]);
  guard_ = fork();
  if (guard_ < 0) return CannotStart();
  if (guard_ > 0) return absl::OkStatus();
  close(ends[0]);
  RunGuard({arguments.data(), environment.data(), cannot_run,
            launch.max_silence, launch.grace},
           guard_end.get());
}

void GuardedCommand::Send(const GuardOrder& order) const {
  send(descriptor(), &order, sizeof order, MSG_NOSIGNAL | MSG_DONTWAIT);
}

GuardReport GuardedCommand::Wait() {
  GuardReport report;
  // ECONNRESET comes once, before the report, if the guard left orders unread.
  while (recv(descriptor(), &report, sizeof report, 0) < 0 &&
         (errno == EINTR || errno == ECONNRESET)) {
  }
  while (waitpid(guard_, nullptr, 0) < 0 && errno == EINTR) {
  }
  return report;
}

}  // namespace kv739::command
