#include "client/command/coordination/guarded_command.h"

#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/text/text.h"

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

}  // namespace

GuardedCommand::Child::~Child() {
  if (pid_ <= 0) return;
  kill(pid_, SIGKILL);
  while (waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
  }
}

bool GuardedCommand::Child::Start(absl::FunctionRef<void(int)> run) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
    return false;
  }
  socket_.emplace(ends[0]);
  const kv::Descriptor child_end(ends[1]);
  pid_ = fork();
  if (pid_ == 0) {
    close(ends[0]);
    run(child_end.get());
  }
  return pid_ > 0;
}

absl::Status GuardedCommand::Start(Launch launch) {
  std::vector<std::string> variables = EnvironmentWith(launch.variables);
  const std::vector<char*> arguments = PointersTo(&launch.words);
  const std::vector<char*> environment = PointersTo(&variables);
  const std::string cannot_run =
      absl::StrCat("kv739: cannot run ", Escape(launch.words.front()), ": ");
  const GuardPlan plan = {arguments.data(), environment.data(), cannot_run,
                          launch.max_silence, launch.grace};
  if (!guard_.Start([&plan](int socket) { RunGuard(plan, socket); })) {
    const char* why = std::strerror(errno);
    return absl::InternalError(absl::StrCat("cannot start the command: ", why));
  }
  // After the guard, so that pkill reaches the guard first. Without a witness,
  // the command merely gets some signals twice.
  witness_.Start(RunWitness);
  return absl::OkStatus();
}

void GuardedCommand::Send(const GuardOrder& order) const {
  send(descriptor(), &order, sizeof order, MSG_NOSIGNAL | MSG_DONTWAIT);
}

void GuardedCommand::Forward(int signal) const {
  bool to_group = false;
  send(witness_.socket(), &signal, sizeof signal, MSG_NOSIGNAL);
  recv(witness_.socket(), &to_group, sizeof to_group, 0);
  Send({to_group ? GuardOrder::kGroupSignal : GuardOrder::kSignal, signal});
}

GuardReport GuardedCommand::Receive() const {
  GuardReport report;
  // ECONNRESET comes once, before the report, if the guard left orders unread.
  while (recv(descriptor(), &report, sizeof report, 0) < 0 &&
         (errno == EINTR || errno == ECONNRESET)) {
  }
  return report;
}

}  // namespace kv739::command
