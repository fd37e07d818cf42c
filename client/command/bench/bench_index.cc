#include "client/command/bench/bench_index.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/command/base/handles.h"
#include "client/command/bench/bench_workload.h"

namespace kv739::bench {
namespace {

constexpr absl::Duration kIndexPoll = absl::Milliseconds(100);
// For a new cluster's feature level, and for servers to learn of a namespace.
constexpr absl::Duration kClusterDelay = absl::Seconds(10);
constexpr absl::Duration kIndexPatience = absl::Hours(1);

// Reads one page until it is fast, or `until`. Within `until` plus
// kIndexPatience, it also waits for an index that is being built.
int AwaitFastPage(command::Context& context, command::Interrupt* interrupt,
                  absl::Time until, bool* fast) {
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  const absl::Time level_by = admin::SteadyNow() + kClusterDelay;
  bool announced = false;
  do {
    kv739_scan_result* page = nullptr;
    const int code = kv739_client_range(
        *client, kKeyPrefix, sizeof kKeyPrefix - 1, kKeysEnd.data(),
        kKeysEnd.size(), 1, KV739_SCAN_KEYS_ONLY, context.options.timeout_ms,
        &page);
    const command::Handle<kv739_scan_result> owned(page);
    const absl::Time now = admin::SteadyNow();
    if (code == KV739_E_REFUSED && now < level_by) continue;
    if (code != KV739_OK)
      return context.Fail(
          kv739_is_retryable(code) != 0 ? command::kUnreachable : command::kNo,
          kv739_last_error());
    const bool building =
        absl::string_view(kv739_scan_result_method(page)) == "index_incomplete";
    *fast = kv739_scan_result_slow(page) == 0;
    if (*fast || now >= (building ? until + kIndexPatience : until))
      return command::kOk;
    if (building && !std::exchange(announced, true)) {
      context.io.err << "waiting for the index of the sorted namespace"
                     << std::endl;
    }
  } while (!interrupt->Wait(kIndexPoll));
  return context.Fail(command::kNo, "interrupted");
}

absl::Status AddBenchNamespace(command::Context& context) {
  const absl::StatusOr<admin::ClusterClient*> cluster = context.Cluster();
  if (!cluster.ok()) return cluster.status();
  const admin::ClusterAnswers answers = (*cluster)->Ask(admin::kPerServer);
  std::vector<std::string> servers;
  for (const admin::ServerAnswer& server : answers.servers) {
    if (server.status.ok()) servers.push_back(server.address);
  }
  if (servers.empty()) return absl::UnavailableError("no server responded");
  v1::AddNamespaceRequest request;
  request.mutable_settings()->set_name(kKeyPrefix);
  request.mutable_settings()->set_prefix(kKeyPrefix);
  request.mutable_settings()->set_sorted(true);
  return (*cluster)
      ->Change<v1::AddNamespaceResponse>(servers, request,
                                         {context.Timeout(admin::kPerChange)})
      .status();
}

}  // namespace

int PrepareIndex(command::Context& context, command::Interrupt* interrupt) {
  bool fast = false;
  int exit = AwaitFastPage(context, interrupt, admin::SteadyNow(), &fast);
  if (exit != command::kOk || fast) return exit;
  std::string why = "their namespace has no complete index";
  if (context.key_namespace().empty()) {
    const absl::Status added = AddBenchNamespace(context);
    if (added.ok()) {
      context.io.err << "created the sorted namespace \"bench\"; `kv739 "
                        "namespace remove bench` removes it"
                     << std::endl;
      exit = AwaitFastPage(context, interrupt,
                           admin::SteadyNow() + kClusterDelay, &fast);
      if (exit != command::kOk || fast) return exit;
    } else {
      why = absl::StrCat("a sorted namespace cannot be created (",
                         added.message(), ")");
    }
  }
  context.io.err
      << "kv739: warning: scans of the keys search all slots, because " << why
      << std::endl;
  return command::kOk;
}

}  // namespace kv739::bench
