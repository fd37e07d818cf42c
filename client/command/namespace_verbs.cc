#include "client/command/namespace_verbs.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "client/admin/report/await_map.h"
#include "client/command/report/namespace_table.h"
#include "client/command/survey.h"
#include "kv/base/types.h"

namespace kv739::command {
namespace {

using admin::NamespaceView;

// An old leader does not know the calls, so it cannot name the old servers.
int FindNamespaceLeader(Context& context, Survey* cluster) {
  if (const int code = FindDirectoryLeader(context, cluster)) return code;
  if (cluster->view.feature_level >= kv::kNamespaceLevel) return kOk;
  std::vector<std::string> old;
  for (const ServerView& server : cluster->view.servers) {
    if (server.reachable && server.membership != "left" &&
        server.feature_level < kv::kNamespaceLevel) {
      old.push_back(server.address);
    }
  }
  return context.Fail(
      kNo,
      absl::StrCat("namespaces require feature level ", kv::kNamespaceLevel,
                   ": upgrade ",
                   old.empty() ? "all servers, and start those that are down"
                               : absl::StrJoin(old, ", ")));
}

// Returns when the servers apply the change.
template <typename Response>
int ChangeNamespaces(Context& context, Survey* cluster, const std::string& what,
                     const admin::Message& request) {
  Response response;
  if (const int code =
          MakeChange<Response>(context, *cluster, what, request, &response)) {
    return code;
  }
  admin::AwaitedMap awaited =
      admin::AwaitMap(cluster->client, response.epoch());
  cluster->answers = std::move(awaited.answers);
  if (!awaited.behind.empty()) {
    context.io.err << "kv739: warning: the change has not reached "
                   << absl::StrJoin(awaited.behind, ", ") << " yet"
                   << std::endl;
  }
  return kOk;
}

std::optional<NamespaceView> LookUpNamespace(const ClusterAnswers& answers,
                                             const std::string& name) {
  const std::vector<NamespaceView> all = admin::BuildNamespaces(answers);
  const NamespaceView* const found = admin::FindNamespaceView(all, name);
  return found == nullptr ? std::nullopt : std::optional(*found);
}

bool IsNamespaceReady(const NamespaceView& view) {
  return view.IsCounted() && (view.IsIndexed() || !view.settings.sorted());
}

// The servers report no progress, and a large index takes hours. So it gives up
// only after --timeout, or if a group stays without a leader.
int AwaitNamespace(Context& context, Survey* cluster, const std::string& name) {
  std::optional<NamespaceView> view;
  const bool ended = Await(context, [&] {
    if (AskCluster(context, cluster, kPerServer) != kOk ||
        !cluster->view.AllGroupsLed()) {
      return Poll::kWaiting;
    }
    view = LookUpNamespace(cluster->answers, name);
    return !view || IsNamespaceReady(*view) ? Poll::kDone : Poll::kProgress;
  });
  if (!ended) {
    return context.Fail(
        kUnknown, absl::StrCat("the settings hold, but the keys of namespace ",
                               Escape(name),
                               " are still being counted or indexed; see "
                               "`kv739 namespace list`"));
  }
  if (view) return kOk;
  return context.Fail(kNo, absl::StrCat("namespace ", Escape(name),
                                        " was removed during the wait"));
}

int ConfirmNamespace(Context& context, Survey* cluster,
                     const NamespaceArguments& arguments, const char* done) {
  const std::string& name = arguments.given.settings().name();
  if (arguments.wait) {
    if (const int code = AwaitNamespace(context, cluster, name)) return code;
  }
  const auto view = LookUpNamespace(cluster->answers, name);
  const bool building = view && view->settings.sorted() && !view->IsIndexed();
  context.Confirm(
      absl::StrCat(done, " namespace ", Escape(name),
                   building ? "; its index is being built, and ranges are "
                              "slower until it is ready"
                            : ""),
      view ? admin::NamespaceJson(*view, /*with_keys=*/true)
           : nlohmann::ordered_json{{"name", name}});
  return kOk;
}

// For a command that the user may paste. Bytes that are not text need $'...'.
std::string PrefixAsShellWord(const std::string& prefix) {
  if (Escape(prefix) == prefix) {
    return absl::StrCat("'", absl::StrReplaceAll(prefix, {{"'", "'\\''"}}),
                        "'");
  }
  return absl::StrCat("$'", absl::CEscape(prefix), "'");
}

// The tokens that are limited to keys with this prefix.
std::vector<std::string> TokensWithin(const v1::ListTokensResponse& tokens,
                                      const std::string& prefix) {
  std::vector<std::string> names;
  for (const v1::Token& token : tokens.tokens()) {
    if (std::any_of(token.grants().begin(), token.grants().end(),
                    [&prefix](const v1::Grant& grant) {
                      return absl::StartsWith(grant.prefix(), prefix);
                    })) {
      names.push_back(token.name());
    }
  }
  return names;
}

}  // namespace

int NamespaceAdd(Context& context, const NamespaceArguments& arguments) {
  Survey cluster;
  if (const int code = FindNamespaceLeader(context, &cluster)) return code;
  v1::AddNamespaceRequest request;
  *request.mutable_settings() = arguments.given.settings();
  const bool existed =
      LookUpNamespace(cluster.answers, request.settings().name()).has_value();
  if (const int code = ChangeNamespaces<v1::AddNamespaceResponse>(
          context, &cluster, "cannot add the namespace", request)) {
    return code;
  }
  return ConfirmNamespace(context, &cluster, arguments,
                          existed ? "kept the identical" : "added");
}

int NamespaceSet(Context& context, const NamespaceArguments& arguments) {
  if (arguments.given.fields().empty()) {
    return context.Fail(kUsage,
                        "name a setting to change; see `kv739 namespace set "
                        "--help`");
  }
  Survey cluster;
  if (const int code = FindNamespaceLeader(context, &cluster)) return code;
  if (const int code = ChangeNamespaces<v1::ChangeNamespaceResponse>(
          context, &cluster, "cannot change the namespace", arguments.given)) {
    return code;
  }
  return ConfirmNamespace(context, &cluster, arguments, "changed");
}

int NamespaceRemove(Context& context, const std::string& name) {
  constexpr char kWhat[] = "cannot remove the namespace";
  Survey cluster;
  if (const int code = FindNamespaceLeader(context, &cluster)) return code;
  const std::string prefix = LookUpNamespace(cluster.answers, name)
                                 .value_or(NamespaceView())
                                 .settings.prefix();
  v1::RemoveNamespaceRequest request;
  request.set_name(name);
  if (const int code = ChangeNamespaces<v1::RemoveNamespaceResponse>(
          context, &cluster, kWhat, request)) {
    return code;
  }
  std::string text =
      absl::StrCat("removed namespace ", Escape(name), "; its keys stay");
  std::vector<std::string> tokens;
  if (!prefix.empty()) {
    absl::StrAppend(&text, ". To delete them: kv739 del --prefix ",
                    PrefixAsShellWord(prefix));
    const auto all = cluster.client->Call<v1::ListTokensResponse>(
        cluster.leader, v1::ListTokensRequest(), {admin::kPerChange});
    if (all.ok()) tokens = TokensWithin(*all, prefix);
  }
  if (!tokens.empty()) {
    absl::StrAppend(&text, "\nThese tokens keep their access, now without a ",
                    "quota: ", Escape(absl::StrJoin(tokens, ", ")),
                    ". To revoke one: kv739 token remove NAME");
  }
  context.Confirm(
      text,
      {{"removed", name}, {"prefix", ValueJson(prefix)}, {"tokens", tokens}});
  return kOk;
}

int NamespaceList(Context& context) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  const std::vector<NamespaceView>& all = cluster.view.namespaces;
  context.Show(
      NamespaceTable(all, all.size(), context.UseColor()),
      {{"namespaces", admin::NamespacesJson(all, /*with_keys=*/true)}});
  return kOk;
}

}  // namespace kv739::command
