#include "client/command/leave_verb.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/directory_leader.h"
#include "client/command/leave_plan.h"
#include "client/command/report/steady_time.h"
#include "client/command/report/text.h"
#include "client/command/verbs.h"

namespace kv739::command {
namespace {

constexpr absl::Duration kLook = absl::Seconds(1);
constexpr size_t kSmallestGroup = 3;  // voters
constexpr absl::Duration kBetweenLooks = absl::Milliseconds(500);

// Asks for what is next, again and again, until all have left.
class Leaving {
 public:
  Leaving(Context& context, ClusterClient* client, std::set<std::string> names,
          bool wait_stop)
      : context_(context),
        client_(client),
        names_(std::move(names)),
        wait_stop_(wait_stop) {}

  int Run() {
    const bool limited = context_.options.timeout_ms > 0;
    const absl::Time end = SteadyNow() + context_.Timeout(kLook);
    Interrupt interrupt;
    while (true) {
      const ClusterView view = BuildView(client_->Ask(kLook), client_->file());
      const LeaveSteps steps = NextLeaveSteps(view, names_);
      if (steps.left.size() == names_.size() && Ended(view)) return kOk;
      const GroupView* directory = view.FindGroup(0);
      if (directory != nullptr && !directory->leader.empty()) {
        const absl::Status status = Ask(directory->leader, steps);
        if (!status.ok()) return Refused(status);
      }
      if ((limited && SteadyNow() >= end) || interrupt.Wait(kBetweenLooks)) {
        return context_.Fail(
            kUnknown, absl::StrCat("stopped waiting with ", steps.left.size(),
                                   " of ", Count(names_.size(), "server"),
                                   " removed. Steps in progress continue; run "
                                   "the same command again to finish"));
      }
    }
  }

 private:
  // Those that have left do not answer any more, if that is to be waited for.
  bool Ended(const ClusterView& view) const {
    return !wait_stop_ || std::none_of(view.servers.begin(), view.servers.end(),
                                       [&](const ServerView& server) {
                                         return server.reachable &&
                                                names_.contains(server.address);
                                       });
  }
  absl::Status Ask(const std::string& leader, const LeaveSteps& steps) {
    for (const uint64_t group : steps.dissolve) {
      v1::RemoveGroupRequest request;
      request.set_group(group);
      absl::Status status = client_->RemoveGroup(
          leader, request, context_.Timeout(kDirectoryEntry));
      if (!Passes(status)) return status;
    }
    for (const std::string& name : steps.remove) {
      v1::RemoveServerRequest request;
      request.set_server(name);
      absl::Status status = client_->RemoveServer(
          leader, request, context_.Timeout(kDirectoryEntry));
      // With groups under way it may be possible in a moment.
      if (steps.waits && absl::IsFailedPrecondition(status)) continue;
      if (!Passes(status)) return status;
    }
    return absl::OkStatus();
  }
  // Leaders change, and so does what the request was based on.
  static bool Passes(const absl::Status& status) {
    return status.ok() || absl::IsUnavailable(status) ||
           absl::IsDeadlineExceeded(status) || absl::IsAborted(status);
  }
  int Refused(const absl::Status& status) {
    return context_.Fail(
        ExitOfRefusal(status),
        absl::StrCat("cannot remove all of the servers: ", status.message()));
  }

  Context& context_;
  ClusterClient* const client_;
  const std::set<std::string> names_;
  const bool wait_stop_;
};

}  // namespace

bool LeavesWithItsGroup(Context& context, const std::string& server) {
  const absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) return false;
  const ClusterView view = BuildView((*client)->Ask(kLook), (*client)->file());
  const std::string name = (*client)->MappedName(server);
  const bool spare = std::any_of(
      view.servers.begin(), view.servers.end(), [&](const ServerView& one) {
        return one.spare && one.reachable && one.address != name;
      });
  return std::any_of(
      view.groups.begin(), view.groups.end(), [&](const GroupView& group) {
        const bool in = std::find(group.target.begin(), group.target.end(),
                                  name) != group.target.end();
        return in && (group.state == "draining" ||
                      (group.id != 0 && !spare &&
                       group.target.size() <= kSmallestGroup));
      });
}

int ServersLeave(Context& context, const std::vector<std::string>& servers,
                 bool wait) {
  DirectoryLeader leader;
  if (const int code = FindDirectoryLeader(context, &leader); code != kOk) {
    return code;
  }
  std::set<std::string> names;
  for (const std::string& server : servers) {
    names.insert(leader.client->MappedName(server));
  }
  for (const std::string& name : names) {
    const bool known = std::any_of(
        leader.view.servers.begin(), leader.view.servers.end(),
        [&](const ServerView& server) { return server.address == name; });
    if (!known) {
      return context.Fail(kUsage, "no such server: " + Escape(name));
    }
  }
  const int code = WithProgress(
      context,
      [&] { return Leaving(context, leader.client, names, wait).Run(); },
      [&] { return ChangesText(leader.client); });
  if (code != kOk) return code;
  context.changed = true;
  if (context.options.json) {
    context.Print(
        {{"servers", names}, {"done", wait ? "left and stopped" : "left"}});
  } else {
    context.io.err << absl::StrJoin(names, ", ")
                   << (wait ? " left and stopped" : " left") << std::endl;
  }
  return kOk;
}

}  // namespace kv739::command
