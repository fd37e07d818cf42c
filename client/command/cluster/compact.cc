// compact: servers free the disk space of deleted data, one after the other.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/command/base/interrupt.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"

namespace kv739::command {
namespace {

// Per server, which rewrites all its data.
constexpr absl::Duration kCompactTimeout = absl::Hours(6);

// The command has stopped waiting, and the server has not stopped compacting.
bool CompactionContinues(const absl::Status& status) {
  return absl::IsCancelled(status) || absl::IsDeadlineExceeded(status);
}

ExitCode ReportCompactFailure(Context& context, const ServerAnswer& server,
                              const absl::Status& status) {
  if (server.status.ok() && CompactionContinues(status)) {
    context.Fail(
        kUnknown,
        absl::StrCat(absl::IsCancelled(status) ? "interrupted" : "timed out",
                     "; the compaction of ", server.address,
                     " continues, and no other server is started"));
    return kUnknown;
  }
  const ExitCode code =
      absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)
          ? kUnreachable
          : kNo;
  context.Fail(code, absl::StrCat("cannot compact ", server.address, ": ",
                                  status.message()));
  return code;
}

int Compact(Context& context, const std::vector<std::string>& servers) {
  Interrupt interrupt;
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  const auto chosen = ChooseServers(cluster, servers);
  if (!chosen.ok()) return context.FailUsage(chosen.status());
  const admin::CallOptions options = {
      .timeout = context.Timeout(kCompactTimeout),
      .interrupted = [&] { return interrupt.Wait(absl::ZeroDuration()); }};
  ExitCode exit = kOk;
  nlohmann::ordered_json rows = nlohmann::ordered_json::array();
  for (const ServerAnswer* server : *chosen) {
    const absl::StatusOr<v1::CompactResponse> sizes =
        server->status.ok()
            ? cluster.client->Call<v1::CompactResponse>(
                  server->address, v1::CompactRequest(), options)
            : server->status;
    if (!sizes.ok()) {
      rows.push_back({{"server", server->address},
                      {"error", std::string(sizes.status().message())}});
      exit = std::max(exit,
                      ReportCompactFailure(context, *server, sizes.status()));
      if (exit == kUnknown) break;
      continue;
    }
    context.changed = true;
    rows.push_back({{"server", server->address},
                    {"bytes_before", sizes->bytes_before()},
                    {"bytes_after", sizes->bytes_after()}});
    if (context.options.json) continue;
    context.io.out << server->address << ": "
                   << Bytes(static_cast<double>(sizes->bytes_before()))
                   << " -> " << Bytes(static_cast<double>(sizes->bytes_after()))
                   << std::endl;
  }
  if (context.options.json) context.Print({{"servers", std::move(rows)}});
  return exit;
}

}  // namespace

void AddCompact(Command* app) {
  auto* const servers = app->Keep<std::vector<std::string>>();
  Command* compact =
      app->Add("compact", "Free the disk space of deleted data",
               {"kv739 compact db1:50051"},
               [servers](Context& c) { return Compact(c, *servers); });
  compact->add_option("SERVER", *servers,
                      "Server's host:port (default: all servers)");
  compact->footer(
      "Compacts one server at a time, while it keeps serving, and prints the\n"
      "size of its store before and after. Servers also compact "
      "automatically.\n"
      "--timeout applies to each server (default: 6 hours). After a timeout "
      "or\n"
      "Ctrl-C, the current server continues and the exit status is 5.");
}

}  // namespace kv739::command
