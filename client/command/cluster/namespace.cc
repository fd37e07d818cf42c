// namespace: key prefixes with quotas, times to live and an index.
#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "client/admin/report/await_map.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/namespace_table.h"
#include "kv/base/types.h"
#include "kv/text/operation_json.h"
#include "kv/text/units.h"

namespace kv739::command {
namespace {

struct NamespaceArguments {
  v1::ChangeNamespaceRequest given;  // `add` uses only its settings
  bool wait = false;
};

using admin::NamespaceView;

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

int NamespaceAdd(Context& context, const NamespaceArguments& arguments) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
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
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  if (const int code = ChangeNamespaces<v1::ChangeNamespaceResponse>(
          context, &cluster, "cannot change the namespace", arguments.given)) {
    return code;
  }
  return ConfirmNamespace(context, &cluster, arguments, "changed");
}

int NamespaceRemove(Context& context, const std::string& name) {
  constexpr char kWhat[] = "cannot remove the namespace";
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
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

constexpr char kNamespaceHelp[] =
    "A namespace is a named key prefix with its own quotas and times to live. "
    "Every key that begins with the prefix belongs to it, also one that was "
    "written earlier.";
constexpr char kNamespaceAddHelp[] =
    "The prefixes of two namespaces must not overlap. Quotas are soft: a fast "
    "writer can exceed them slightly. A full namespace rejects puts, appends "
    "and increments; reads and deletes continue. Sizes count keys and values "
    "once for all replicas. 1KB is 1000 bytes, and 1KiB is 1024.";
constexpr char kNamespaceSetHelp[] =
    "Settings that you do not name stay as they are, and `off` removes a "
    "quota, a rate limit or a time to live. Rate limits apply to reads and "
    "writes together. The prefix cannot change. Existing keys keep their "
    "times to live.";
constexpr char kNamespaceRemoveHelp[] =
    "The keys stay, and tokens for the prefix stay valid. To delete the keys, "
    "run `kv739 del --prefix PREFIX`.";

// A setting that is a number, or `off`.
struct NamespaceLimit {
  const char* option;
  const char* type;
  const char* help;
  const char* expected;
  std::optional<uint64_t> (*parse)(absl::string_view);
  const char* field;
  void (v1::NamespaceSettings::*set)(uint64_t);
};

std::optional<uint64_t> ParseByteQuota(absl::string_view word) {
  constexpr uint64_t kTooLarge = 1'000'000'000'000'000;
  const std::optional<uint64_t> bytes = ParseByteSize(word);
  return bytes > 0U && bytes < kTooLarge ? bytes : std::nullopt;
}

std::optional<uint64_t> ParseKeyQuota(absl::string_view word) {
  uint64_t keys = 0;
  if (!ParseDigits(word, &keys) || keys == 0) return std::nullopt;
  return keys;
}

std::optional<uint64_t> ParseNamespaceTtl(absl::string_view word) {
  const absl::StatusOr<kv::Millis> ttl = ParseTtl(word);
  return ttl.ok() ? std::optional<uint64_t>(*ttl) : std::nullopt;
}

// For a rate limit, 0 is the same as `off`.
std::optional<uint64_t> ParseKeyRate(absl::string_view word) {
  return word == "0" ? std::optional<uint64_t>(0) : ParseKeyQuota(word);
}
std::optional<uint64_t> ParseByteRate(absl::string_view word) {
  return word == "0" ? std::optional<uint64_t>(0) : ParseByteQuota(word);
}

constexpr char kExpectedTtl[] =
    "a time from 1ms to 10 years, with a unit, such as 30s or 7d";

constexpr NamespaceLimit kNamespaceLimits[] = {
    {"--max-bytes", "SIZE", "Quota for keys and values, such as 10GiB",
     "a size above 0, such as 500M or 10GiB", ParseByteQuota, "max_bytes",
     &v1::NamespaceSettings::set_max_bytes},
    {"--max-keys", "N", "Quota for the number of keys",
     "a whole number above 0", ParseKeyQuota, "max_keys",
     &v1::NamespaceSettings::set_max_keys},
    {"--max-bytes-per-second", "SIZE",
     "Rate limit at each server, such as 2MiB", "a size, such as 2MiB",
     ParseByteRate, "max_bytes_per_second",
     &v1::NamespaceSettings::set_max_bytes_per_second},
    {"--max-keys-per-second", "N", "Rate limit for keys at each server",
     "a whole number", ParseKeyRate, "max_keys_per_second",
     &v1::NamespaceSettings::set_max_keys_per_second},
    {"--ttl", "TIME", "Time to live of writes that give none, such as 7d",
     kExpectedTtl, ParseNamespaceTtl, "ttl_ms",
     &v1::NamespaceSettings::set_ttl_ms},
    {"--max-ttl", "TIME",
     "Longest time to live; also the default if --ttl is off", kExpectedTtl,
     ParseNamespaceTtl, "max_ttl_ms", &v1::NamespaceSettings::set_max_ttl_ms},
};

void AddNamespaceLimit(CLI::App* verb, const NamespaceLimit& limit,
                       v1::ChangeNamespaceRequest* given) {
  const auto set = [&limit, given](const std::string& word) {
    const std::optional<uint64_t> number =
        word == "off" ? std::optional<uint64_t>(0) : limit.parse(word);
    if (!number) {
      throw CLI::ValidationError(
          limit.option, absl::StrCat("expected ", limit.expected, ", or off"));
    }
    (given->mutable_settings()->*limit.set)(*number);
    given->add_fields(limit.field);
  };
  verb->add_option_function<std::string>(limit.option, set, limit.help)
      ->type_name(limit.type);
}

CLI::Option* AddSortedFlag(CLI::App* verb, bool sorted,
                           v1::ChangeNamespaceRequest* given) {
  return verb->add_flag_callback(
      sorted ? "--sorted" : "--no-sorted",
      [sorted, given] {
        given->mutable_settings()->set_sorted(sorted);
        given->add_fields("sorted");
      },
      sorted ? "Index its keys even if storage.key_index is off"
             : "Undo --sorted");
}

void AddNamespaceSettings(CLI::App* verb, NamespaceArguments* a) {
  for (const NamespaceLimit& limit : kNamespaceLimits) {
    AddNamespaceLimit(verb, limit, &a->given);
  }
  verb->add_flag("--wait", a->wait,
                 "Wait until the existing keys are counted and indexed");
}

}  // namespace

void AddNamespace(Command* app) {
  auto* const a = app->Keep<NamespaceArguments>();
  v1::NamespaceSettings* const settings = a->given.mutable_settings();
  Command* parent = app->AddParent(
      "namespace", "Manage key prefixes with quotas and times to live");
  parent->footer(kNamespaceHelp);
  const auto add_verb = [&](const char* name, const char* what,
                            const Examples& examples, const char* footer,
                            auto run) {
    CLI::App* verb =
        parent->Add(name, what, examples,
                    [a, run](Context& context) { return run(context, *a); });
    verb->add_option("NAME", *settings->mutable_name(), "Namespace name")
        ->required();
    verb->footer(footer);
    return verb;
  };

  CLI::App* add = add_verb(
      "add", "Create a namespace",
      {"kv739 namespace add orders --prefix orders/ --max-bytes 10GiB",
       "kv739 namespace add cache --prefix cache/ --ttl 1h --max-ttl 7d"},
      kNamespaceAddHelp, NamespaceAdd);
  add->add_option("--prefix", *settings->mutable_prefix(),
                  "Prefix of its keys, such as orders/ (required)")
      ->type_name("PREFIX")
      ->required();
  AddSortedFlag(add, /*sorted=*/true, &a->given);
  AddNamespaceSettings(add, a);

  CLI::App* set =
      add_verb("set", "Change the settings of a namespace",
               {"kv739 namespace set orders --max-keys 1000000",
                "kv739 namespace set orders --max-bytes off",
                "kv739 namespace set batch --max-keys-per-second 500",
                "kv739 namespace set cache --sorted --wait"},
               kNamespaceSetHelp, NamespaceSet);
  CLI::Option* sorted = AddSortedFlag(set, /*sorted=*/true, &a->given);
  AddSortedFlag(set, /*sorted=*/false, &a->given)->excludes(sorted);
  AddNamespaceSettings(set, a);

  parent->Add("list", "List namespaces with their use and quotas",
              {"kv739 namespace list"}, NamespaceList);
  add_verb("remove", "Remove a namespace, but not its keys",
           {"kv739 namespace remove cache"}, kNamespaceRemoveHelp,
           [](Context& context, const NamespaceArguments& arguments) {
             return NamespaceRemove(context, arguments.given.settings().name());
           });
}

}  // namespace kv739::command
