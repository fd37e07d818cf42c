// ping: small requests, one after another, and how they fared.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/option_values.h"
#include "client/command/base/options.h"
#include "client/command/cluster/ping_stats.h"
#include "client/command/commands.h"
#include "client/link/rejection.h"
#include "kv/cluster/default_server.h"
#include "kv/text/units.h"

namespace kv739::command {
namespace {

struct PingArguments {
  std::string address;  // empty: every server of the cluster file in turn
  std::string id;       // stands before each line; may be empty
  bool continuous = false;
  int64_t requests = 0;  // 0: one round when single, no end when continuous
  std::string delay = "1s";
};

using Json = nlohmann::ordered_json;

constexpr absl::Duration kAnswerWithin = absl::Seconds(1);
// Where the first server of a host mostly is.
constexpr char kUsualAddress[] = "localhost:50051";

std::string Prefix(const std::string& id) {
  return id.empty() ? "" : absl::StrCat(Escape(id), ": ");
}

double Milliseconds(absl::Duration time) {
  return absl::ToDoubleMilliseconds(time);
}

// The context of the cluster, or where there is no cluster file one for the
// server that is pinged.
absl::StatusOr<Context*> FindServers(Context& context,
                                     const std::string& address,
                                     std::optional<Context>* lone) {
  const absl::Status found =
      kv::FindCluster(context.options.config, context.io.env).status();
  if (found.ok()) return &context;
  // The servers that were added to a single one, while that is down.
  if (address.empty() &&
      kv::FindClusterOrDefault("", context.io.env).value_or(kUsualAddress) !=
          kUsualAddress) {
    return &context;
  }
  const absl::StatusOr<kv::Address> server =
      kv::Address::Parse(address.empty() ? kUsualAddress : address);
  if (!server.ok()) return server.status();
  if (address.empty()) {
    context.io.err << "no cluster file: using " << kUsualAddress << "\n";
  }
  Options options = context.options;
  options.config = server->ToString();
  return &lone->emplace(std::move(options), context.io);
}

void Summarize(const Context& context, const std::string& id,
               const PingStats& stats) {
  const double rate =
      stats.sent() == 0 ? 0 : double(stats.answered()) / double(stats.sent());
  if (context.options.json) {
    Json summary = {{"sent", stats.sent()},
                    {"answered", stats.answered()},
                    {"success_rate", rate},
                    {"mean_ms", Milliseconds(stats.mean())},
                    {"p50_ms", Milliseconds(stats.Percentile(50))},
                    {"p90_ms", Milliseconds(stats.Percentile(90))},
                    {"p99_ms", Milliseconds(stats.Percentile(99))},
                    {"max_ms", Milliseconds(stats.max())}};
    if (!id.empty()) summary["id"] = id;
    context.Print(summary);
    return;
  }
  context.io.out << Prefix(id)
                 << absl::StrFormat("%d of %d answered (%.1f %%)",
                                    stats.answered(), stats.sent(), 100 * rate);
  if (stats.answered() > 0) {
    context.io.out << absl::StrFormat(
        ": mean %.3f ms, p50 %.3f, p90 %.3f, p99 %.3f, max %.3f",
        Milliseconds(stats.mean()), Milliseconds(stats.Percentile(50)),
        Milliseconds(stats.Percentile(90)), Milliseconds(stats.Percentile(99)),
        Milliseconds(stats.max()));
  }
  context.io.out << std::endl;
}

int Ping(Context& context, const PingArguments& arguments) {
  const std::optional<absl::Duration> delay = ParseDuration(arguments.delay);
  if (!delay) {
    return context.Fail(kUsage,
                        absl::StrCat("--delay ", arguments.delay,
                                     " is not a duration; try 1s or 100ms"));
  }
  Interrupt interrupt;
  std::optional<Context> lone;
  const absl::StatusOr<Context*> servers =
      FindServers(context, arguments.address, &lone);
  if (!servers.ok()) return context.FailUsage(servers.status());
  absl::StatusOr<ClusterClient*> client = (*servers)->Cluster();
  if (!client.ok()) return context.FailUsage(client.status());
  std::vector<std::string> addresses = {arguments.address};
  if (arguments.address.empty()) {
    addresses.clear();
    for (const kv::ServerLine& line : (*client)->file().servers) {
      addresses.push_back(line.address.ToString());
    }
  }
  int64_t requests = arguments.requests;
  if (requests == 0 && !arguments.continuous) {
    requests = static_cast<int64_t>(addresses.size());
  }
  const absl::Duration timeout = context.Timeout(kAnswerWithin);
  const std::string prefix = Prefix(arguments.id);
  PingStats stats;
  for (int64_t i = 0; requests == 0 || i < requests; ++i) {
    // One round over all servers at once, then a pause.
    const bool pause = i > 0 && i % int64_t(addresses.size()) == 0;
    if (interrupt.Wait(pause ? *delay : absl::ZeroDuration())) break;
    const std::string& address = addresses[i % int64_t(addresses.size())];
    const absl::Time start = SteadyNow();
    const absl::Status status =
        (*client)
            ->Call<v1::GetStatusResponse>(address, v1::GetStatusRequest(),
                                          {timeout})
            .status();
    const absl::Duration time = SteadyNow() - start;
    if (status.ok()) {
      stats.Answered(time);
      if (!context.options.json) {
        context.io.err << absl::StrFormat("%s%s answered in %.3f ms\n", prefix,
                                          address, Milliseconds(time));
      }
    } else {
      stats.Lost();
      // Further pings do not help a client that the cluster rejects.
      if (i == 0 && kv739::client::MayBeRejection(status)) {
        const std::string rejection = (*servers)->ConnectionRejection();
        if (!rejection.empty()) {
          context.Fail(kNo, prefix + rejection);
          break;
        }
      }
      context.io.err << prefix << address << ": " << status.message() << "\n";
    }
  }
  context.io.err.flush();
  Summarize(context, arguments.id, stats);
  if (interrupt.signal() != 0 && !arguments.continuous) {
    return interrupt.Abort();
  }
  return stats.sent() > 0 && stats.answered() == stats.sent() ? kOk : kNo;
}

}  // namespace

void AddPing(Command* app) {
  auto* const a = app->Keep<PingArguments>();
  Command* ping =
      app->Add("ping", "Measure latency (exit status 1 if a ping fails)",
               {"kv739 ping db1:50051 --requests 10"},
               [a](Context& c) { return Ping(c, *a); });
  ping->add_option("ADDRESS,--addr", a->address,
                   "The server's host:port, also accepted as --addr (default: "
                   "every server, or localhost:50051 without a cluster file)")
      ->check(MayBeEmpty());
  ping->add_option("--id", a->id, "Label for the output lines")
      ->type_name("NAME")
      ->check(MayBeEmpty());
  ping->add_option_function<std::string>(
          "--mode",
          [a](const std::string& mode) {
            a->continuous = mode == "continuous";
          },
          "Ping once (default), or repeat until Ctrl-C")
      ->check(CLI::IsMember({"single", "continuous"}));
  ping->add_option("--requests", a->requests, "Stop after this many requests")
      ->check(CLI::NonNegativeNumber);
  ping->add_option("--delay", a->delay,
                   "Pause between rounds, such as 100ms (default: 1s)")
      ->type_name("TIME");
}

}  // namespace kv739::command
