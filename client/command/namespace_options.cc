// The command lines of `kv739 namespace`.
#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/command/namespace_verbs.h"
#include "kv/text/operation_json.h"
#include "kv/text/units.h"

namespace kv739::command {
namespace {

constexpr char kNamespaceHelp[] =
    "A namespace is a named key prefix with its own quotas and times to live. "
    "Every key that begins with the prefix belongs to it, also one that was "
    "written earlier.";
constexpr char kNamespaceAddHelp[] =
    "The prefixes of two namespaces must not overlap. Quotas are soft: a fast "
    "writer can exceed them slightly. A full namespace rejects puts, appends "
    "and increments; reads and deletes continue. Sizes count keys and values "
    "once for all replicas, and their units are powers of 1024.";
constexpr char kNamespaceSetHelp[] =
    "Settings that you do not name stay as they are, and `off` removes a quota "
    "or a time to live. The prefix cannot change. Existing keys keep their "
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
  const std::optional<uint64_t> bytes = ParseByteSize(word, Kilobyte::kBinary);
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

constexpr char kExpectedTtl[] =
    "a time from 1ms to 10 years, with a unit, such as 30s or 7d";

constexpr NamespaceLimit kNamespaceLimits[] = {
    {"--max-bytes", "SIZE", "Quota for keys and values, such as 10GiB",
     "a size above 0, such as 500M or 10GiB", ParseByteQuota, "max_bytes",
     &v1::NamespaceSettings::set_max_bytes},
    {"--max-keys", "N", "Quota for the number of keys",
     "a whole number above 0", ParseKeyQuota, "max_keys",
     &v1::NamespaceSettings::set_max_keys},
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
      sorted ? "Keep an index that makes ranges fast" : "Delete the index");
}

void AddNamespaceSettings(CLI::App* verb, NamespaceArguments* a) {
  for (const NamespaceLimit& limit : kNamespaceLimits) {
    AddNamespaceLimit(verb, limit, &a->given);
  }
  verb->add_flag("--wait", a->wait,
                 "Wait until the existing keys are counted and indexed");
}

}  // namespace

void AddNamespaceVerbs(CLI::App* app, std::function<int(Context&)>* chosen) {
  const auto a = std::make_shared<NamespaceArguments>();
  v1::NamespaceSettings* const settings = a->given.mutable_settings();
  CLI::App* parent = app->add_subcommand(
      "namespace", "Manage key prefixes with quotas and times to live");
  parent->require_subcommand(1);
  parent->footer(kNamespaceHelp);
  const auto add_verb = [&](const char* name, const char* what,
                            const char* footer, auto run) {
    CLI::App* verb = parent->add_subcommand(name, what);
    verb->add_option("NAME", *settings->mutable_name(), "Namespace name")
        ->required();
    verb->footer(footer);
    verb->callback([chosen, a, run] {
      *chosen = [a, run](Context& context) { return run(context, *a); };
    });
    return verb;
  };

  CLI::App* add =
      add_verb("add", "Create a namespace", kNamespaceAddHelp, NamespaceAdd);
  add->add_option("--prefix", *settings->mutable_prefix(),
                  "Prefix of its keys, such as orders/ (required)")
      ->type_name("PREFIX")
      ->required();
  AddSortedFlag(add, /*sorted=*/true, &a->given);
  AddNamespaceSettings(add, a.get());

  CLI::App* set = add_verb("set", "Change the settings of a namespace",
                           kNamespaceSetHelp, NamespaceSet);
  CLI::Option* sorted = AddSortedFlag(set, /*sorted=*/true, &a->given);
  AddSortedFlag(set, /*sorted=*/false, &a->given)->excludes(sorted);
  AddNamespaceSettings(set, a.get());

  parent->add_subcommand("list", "List namespaces with their use and quotas")
      ->callback([chosen] { *chosen = NamespaceList; });
  add_verb("remove", "Remove a namespace, but not its keys",
           kNamespaceRemoveHelp,
           [](Context& context, const NamespaceArguments& arguments) {
             return NamespaceRemove(context, arguments.given.settings().name());
           });
}

}  // namespace kv739::command
