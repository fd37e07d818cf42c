#include "client/command/keys/key_verbs.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/api/errors.h"
#include "client/api/requests.h"
#include "client/api/results.h"
#include "client/command/base/handles.h"
#include "client/command/base/option_values.h"
#include "client/command/base/protected_word.h"
#include "client/command/keys/deletion.h"
#include "client/command/keys/elements.h"
#include "client/command/keys/listing.h"
#include "kv/request/hash_value.h"
#include "kv/text/operation_json.h"
#include "kv/text/text.h"
#include "kv/text/value_json.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

// What the parser read.
struct KeyArguments {
  kv739_request request = {};  // without the key and the value
  std::string key;
  std::string value;
  std::string output;
  bool verbose = false;
  std::vector<std::string> keys;  // of get and del; each becomes `key` in turn
  bool several = false;           // so the output has to name the key
  bool many = false;              // --prefix or --all
  bool may_use_session = false;   // of --session-file
  std::optional<uint64_t> at_least;
  ElementArguments elements;
  bool pages = false;  // --offset or --count
  ScanArguments scan;
  DeletePrefixArguments deletion;
};

// The result of a request that did not fail.
struct KeyResult {
  int code = 0;                            // of kv739_client_execute
  std::optional<absl::string_view> value;  // if the result has one
  std::string version;                     // text, because JSON readers round
  const kv::Item& item;  // for the attributes that a get has read
};

// ---- arguments after KEY ----

void SetTtl(KeyArguments* a, const char* name, const std::string& word) {
  a->request.options |= KV739_OPTION_TTL;
  a->request.ttl_ms = TtlArgument(name, word);
}

void TakeTtl(CLI::App* verb, KeyArguments* a, const char* help) {
  const auto set = [a](const std::string& word) { SetTtl(a, "--ttl", word); };
  verb->add_option_function<std::string>("--ttl", set, help)->type_name("TIME");
}

void TakeValue(CLI::App* verb, KeyArguments* a) {
  const bool append = a->request.action == KV739_ACTION_APPEND;
  verb->add_option("VALUE", a->value,
                   append ? "Text to append, or - to read standard input"
                          : "Value, or - to read standard input")
      ->required()
      ->check(MayBeEmpty());
  TakeTtl(verb, a,
          append ? "Time to live, such as 30s (default: unchanged)"
                 : "Time to live, such as 30s (default: none)");
}

CLI::Option* TakeVersion(CLI::App* verb, KeyArguments* a, const char* name,
                         const char* help) {
  const auto set = [a](const uint64_t& version) {
    a->request.options |= KV739_OPTION_IF_VERSION;
    a->request.if_version = version;
  };
  return verb->add_option_function<uint64_t>(name, set, help)
      ->check(WholeNumber());
}

void TakeConsistency(CLI::App* verb, KeyArguments* a, CLI::Option* prefix) {
  a->may_use_session = true;
  const auto set_stale = [a] {
    a->request.stale = KV739_READ_STALE;
    a->scan.stale = true;
  };
  CLI::Option* stale = verb->add_flag_callback(
      "--stale", set_stale, "Read from any replica; may be out of date");
  const auto set_session = [verb, a] {
    const CLI::Option* file =
        verb->get_parent()->get_option_no_throw("--session-file");
    if (file != nullptr && !file->empty() && file->results().front().empty()) {
      throw CLI::ValidationError("--session-file",
                                 "must not be empty with --session");
    }
    a->request.stale = KV739_READ_SESSION;
  };
  verb->add_flag_callback(
          "--session", set_session,
          "Read from any replica that has what this shell or --session-file "
          "has seen")
      ->excludes(stale, prefix);
  verb->add_option_function<uint64_t>(
          "--at-least", [a](const uint64_t& version) { a->at_least = version; },
          "Read from any replica that has this version of the key, or a later "
          "one")
      ->type_name("VERSION")
      ->check(WholeNumber())
      ->excludes(stale, prefix);
}

void TakeGet(CLI::App* verb, KeyArguments* a) {
  CLI::Option* output =
      verb->add_option("-o,--output", a->output,
                       "Output format; raw omits the final newline")
          ->check(CLI::IsMember({"text", "raw"}));
  CLI::Option* verbose = verb->add_flag(
      "-v,--verbose", a->verbose, "Also print the version, to standard error");
  const auto set_prefix = [a](const std::string& prefix) {
    a->many = true;
    a->scan.prefix = prefix;
  };
  CLI::Option* prefix = verb->add_option_function<std::string>(
                                "--prefix", set_prefix,
                                "List all keys with this prefix, like `scan`")
                            ->check(MayBeEmpty());
  prefix->type_name("PREFIX")->excludes(verb->get_option("KEY"), output,
                                        verbose);
  verb->add_flag("-k,--keys-only", a->scan.keys_only,
                 "With --prefix: omit the values")
      ->needs(prefix);
  verb->add_option("--limit", a->scan.limit,
                   "With --prefix: maximum number of keys")
      ->check(WholeNumber())
      ->needs(prefix);
  verb->add_flag("--elements", a->elements.wanted,
                 "Show any key as elements; it may have up to 4,096 bytes")
      ->excludes(prefix, output);
  const auto set_pages = [a](const std::string& /*word*/) { a->pages = true; };
  verb->add_option("--offset", a->elements.offset,
                   "Of a collection: the first element to show, from 0")
      ->check(CLI::NonNegativeNumber)
      ->each(set_pages)
      ->excludes(prefix);
  verb->add_option("--count", a->elements.count,
                   "Of a collection: maximum number of elements (default: 100)")
      ->check(CLI::Range(1, 1000000))
      ->each(set_pages)
      ->excludes(prefix);
  TakeConsistency(verb, a, prefix);
  verb->footer(
      "With several keys, each line has a key, a tab and the value, as in "
      "`scan`, and the exit status is 1 if any key is missing. The keys are "
      "read one after another; `txn` reads them atomically.");
}

void TakeCas(CLI::App* verb, KeyArguments* a) {
  TakeVersion(verb, a, "EXPECTED_VERSION",
              "Version from `get -v`, or 0 if the key must not exist")
      ->required();
  TakeValue(verb, a);
}

void TakeDelete(CLI::App* verb, KeyArguments* a) {
  CLI::Option* key = verb->get_option("KEY");
  CLI::Option* version = TakeVersion(verb, a, "--if-version",
                                     "Delete only if the key has this version");
  const auto set_prefix = [a](const std::string& prefix) {
    if (prefix.empty()) {  // "$UNSET" would be all keys
      throw CLI::ValidationError(
          "--prefix", "must not be empty; use --all to delete every key");
    }
    a->many = true;
    a->deletion.prefix = prefix;
  };
  CLI::Option* prefix = verb->add_option_function<std::string>(
      "--prefix", set_prefix, "Delete all keys with this prefix");
  CLI::Option* all = verb->add_flag_callback(
      "--all", [a] { a->many = true; },
      "Delete all keys in the cluster, or in --namespace");
  prefix->type_name("PREFIX")->excludes(key, version, all);
  all->excludes(key, version);
  verb->add_flag("-y,--yes", a->deletion.yes, "Do not ask for confirmation");
  verb->add_flag("--dry-run", a->deletion.dry_run, "Only count the keys")
      ->excludes(key);
  verb->footer(
      "Several keys are deleted one after another, up to the first error; "
      "`txn` deletes them atomically. "
      "--prefix and --all count the keys and ask for confirmation; without a "
      "terminal they need --yes. They succeed even if there is no key. They "
      "are not atomic, and may miss keys that are created meanwhile. "
      "--timeout applies to each page of keys (default: 30 s).");
}

void TakeTouch(CLI::App* verb, KeyArguments* a) {
  const auto set = [a](const std::string& word) {
    a->request.action = KV739_ACTION_TOUCH;
    if (word != "off") return SetTtl(a, "TIME", word);
    a->request.options |= KV739_OPTION_PERSIST;
  };
  CLI::Option* time = verb->add_option_function<std::string>(
      "TIME", set, "New time to live, such as 30s, or off to remove it");
  TakeVersion(verb, a, "--if-version",
              "Change it only if the key has this version")
      ->needs(time);
  verb->footer(
      "Without TIME, prints the time that is left, or off if the key does not "
      "expire. The key's value and version do not change. A time to live is "
      "between 1ms and 10 years.");
}

void TakeIncrement(CLI::App* verb, KeyArguments* a) {
  const auto add = [&](const char* name, uint64_t option, int64_t* number,
                       const char* help) {
    // The parser's own conversion ignores overflow.
    const auto set = [=](const std::string& word) {
      if (!absl::SimpleAtoi(word, number)) {
        throw CLI::ValidationError(name,
                                   "not a 64-bit integer: " + Escape(word));
      }
      a->request.options |= option;
    };
    verb->add_option_function<std::string>(name, set, help)->type_name("N");
  };
  add("N", KV739_OPTION_DELTA, &a->request.delta,
      "Amount to add, which may be negative (default: 1)");
  add("--min", KV739_OPTION_MIN, &a->request.min,
      "Fail if the new value would be less than this");
  add("--max", KV739_OPTION_MAX, &a->request.max,
      "Fail if the new value would be greater than this");
  TakeTtl(verb, a, "Time to live if the key is new, such as 30s");
  verb->footer(
      "A counter is a 64-bit decimal integer; a missing key counts as 0. If "
      "the value is not a counter, or the new value would be out of range, "
      "nothing is written and the exit status is 1.");
}

// ---- output; each function returns the exit status ----

// Prints `json` with --json, otherwise `why` as an error.
int ReportNo(Context& context, const Json& json, const std::string& why) {
  if (!context.options.json) return context.Fail(kNo, why);
  context.Print(json);
  return kNo;
}

// Prints `json` with --json, otherwise `text` on standard error.
int ReportChange(Context& context, const Json& json, const std::string& text) {
  context.changed = true;
  if (context.options.json) {
    context.Print(json);
  } else {
    context.io.err << text << std::endl;
  }
  return kOk;
}

// "stored, version 7, new key". Only a terminal gets the old value, because a
// job's standard error ends up in logs.
std::string WriteText(const Context& context, const char* done,
                      const KeyResult& r) {
  constexpr size_t kShown = 60;
  std::string text = absl::StrCat(done, ", version ", r.version);
  if (!r.value) return text + ", new key";
  if (kv::IsCollection(r.item.type))
    return absl::StrCat(text, ", it was a ", kv::NameOf(r.item.type));
  absl::StrAppend(&text, ", old value of ", Count(r.value->size(), "byte"));
  if (!context.io.err_terminal) return text;
  // Cutting in the middle of a character shows its bytes escaped.
  return absl::StrCat(text, ": ", Escape(r.value->substr(0, kShown)),
                      r.value->size() > kShown ? "..." : "");
}

Json WriteJson(const KeyArguments& a, const KeyResult& r, const char* flag) {
  Json json = {{"key", ValueJson(a.key)}, {flag, r.code == 0}};
  if (kv::IsCollection(r.item.type)) {
    json["type"] = kv::NameOf(r.item.type);
  } else if (r.value) {
    json["old_value"] = ValueJson(*r.value);
  }
  json["version"] = r.version;
  return json;
}

// The first fields of an encoded hash, with the names of ShowElements().
void AddFields(absl::string_view hash, uint64_t count, Json* json) {
  Json elements = Json::array();
  uint64_t size = 0;
  kv::VisitHash(hash, [&](absl::string_view field, absl::string_view value) {
    if (size++ >= count) return;
    elements.push_back(Json::array({ValueJson(field), ValueJson(value)}));
  });
  json->update({{"size", size}, {"offset", 0}, {"elements", elements}});
}

int ReportGet(Context& context, const KeyArguments& a, const KeyResult& r) {
  Json json = {{"key", ValueJson(a.key)}, {"found", r.code == 0}};
  if (!r.value) return ReportNo(context, json, "no such key: " + Escape(a.key));
  if (kv::IsCollection(r.item.type) || (r.item.is_hash() && a.pages)) {
    return ShowElements(context, a.key, a.elements, a.several);
  }
  if (context.options.json) {
    json["value"] = ValueJson(*r.value);
    json["version"] = r.version;
    AddAttributes(r.item, &json);
    json.erase("expiry");
    if (HasNamedType(r.item)) AddFields(*r.value, a.elements.count, &json);
    context.Print(json);
    return kOk;
  }
  if (r.item.is_hash() && (a.verbose || context.io.out_terminal)) {
    context.io.err << "kv739: " << Escape(a.key)
                   << " holds a hash, shown here in its stored form; read its "
                      "fields with --elements or the Redis command HGETALL"
                   << std::endl;
  }
  if (a.several) {
    context.io.out << Escape(a.key) << '\t' << Escape(*r.value) << std::endl;
  } else {
    context.Write(absl::StrCat(*r.value, a.output == "raw" ? "" : "\n"));
  }
  if (!a.verbose) return kOk;
  context.io.err << "version " << r.version << std::endl;
  if (r.item.ttl_ms > 0) {
    context.io.err << "expires in " << TtlText(r.item.ttl_ms) << std::endl;
  }
  return kOk;
}

int ReportPut(Context& context, const KeyArguments& a, const KeyResult& r) {
  const bool append = a.request.action == KV739_ACTION_APPEND;
  return ReportChange(context, WriteJson(a, r, "existed"),
                      WriteText(context, append ? "appended" : "stored", r));
}

int ReportSet(Context& context, const KeyArguments& a, const KeyResult& r) {
  return ReportChange(context,
                      {{"key", ValueJson(a.key)}, {"version", r.version}},
                      "stored, version " + r.version);
}

int ReportCas(Context& context, const KeyArguments& a, const KeyResult& r) {
  const Json json = WriteJson(a, r, "swapped");
  if (r.code == 0)
    return ReportChange(context, json, WriteText(context, "stored", r));
  return ReportNo(context, json,
                  r.value ? "not stored: the key has version " + r.version
                          : "not stored: no such key: " + Escape(a.key));
}

int ReportDelete(Context& context, const KeyArguments& a, const KeyResult& r) {
  if (r.code == 0) {
    const std::string name = a.several ? Escape(a.key) + ": " : "";
    return ReportChange(context, WriteJson(a, r, "existed"),
                        name + WriteText(context, "deleted", r));
  }
  const Json key = ValueJson(a.key);
  if (!r.value) {
    return ReportNo(context, {{"key", key}, {"existed", false}},
                    "no such key: " + Escape(a.key));
  }
  return ReportNo(context,
                  {{"key", key}, {"deleted", false}, {"version", r.version}},
                  absl::StrCat("not deleted: the key has version ", r.version,
                               ", not ", a.request.if_version));
}

int ReportIncrement(Context& context, const KeyArguments& a,
                    const KeyResult& r) {
  context.changed = true;
  const std::string value(r.value.value_or(""));
  context.Show(value + "\n", {{"key", ValueJson(a.key)},
                              {"existed", r.code == 0},
                              {"value", value},
                              {"version", r.version}});
  return kOk;
}

int ReportTtl(Context& context, const KeyArguments& a, const KeyResult& r) {
  Json json = {{"key", ValueJson(a.key)}, {"found", r.value.has_value()}};
  if (!r.value) return ReportNo(context, json, "no such key: " + Escape(a.key));
  json["version"] = r.version;
  if (a.request.action == KV739_ACTION_GET) {
    if (r.item.ttl_ms > 0) json["ttl_ms"] = r.item.ttl_ms;
    context.Show(TtlText(r.item.ttl_ms) + "\n", json);
    return kOk;
  }
  json["touched"] = r.code == 0;
  if (r.code != 0) {
    return ReportNo(context, json,
                    absl::StrCat("not changed: the key has version ", r.version,
                                 ", not ", a.request.if_version));
  }
  const auto ttl_ms = static_cast<uint64_t>(a.request.ttl_ms);
  if (ttl_ms == 0) return ReportChange(context, json, "does not expire");
  json["ttl_ms"] = ttl_ms;
  return ReportChange(context, json, "expires in " + TtlText(ttl_ms));
}

// ---- the commands, in the order of --help ----

struct KeyVerb {
  const char* name;
  const char* help;
  const char* examples;  // one per line
  int action;
  void (*take)(CLI::App*, KeyArguments*);
  int (*report)(Context&, const KeyArguments&, const KeyResult&);
  uint64_t options = 0;
  bool takes_list = false;  // of keys
};

constexpr KeyVerb kKeyVerbs[] = {
    {"get", "Print the value of a key, or of several keys",
     "kv739 get greeting\nkv739 get -o raw logo > logo.png\n"
     "kv739 get users/ann users/bob\nkv739 get --prefix users/\n"
     "kv739 get greeting --session-file session",
     KV739_ACTION_GET, TakeGet, ReportGet, 0, true},
    {"put", "Store a value and show the previous one",
     "kv739 put greeting hello\nkv739 put logo - < logo.png", KV739_ACTION_PUT,
     TakeValue, ReportPut},
    {"set", "Store a value without reading the previous one",
     "kv739 set greeting hello\nkv739 set sessions/7 ann --ttl 30m",
     KV739_ACTION_PUT, TakeValue, ReportSet, KV739_OPTION_BLIND},
    {"append", "Append to a value, creating the key if needed",
     "kv739 append greeting ', world'", KV739_ACTION_APPEND, TakeValue,
     ReportPut},
    {"incr", "Add to a counter and print the new value",
     "kv739 incr visits\nkv739 incr stock -5 --min 0", KV739_ACTION_INCREMENT,
     TakeIncrement, ReportIncrement},
    {"cas", "Store a value only if the key's version matches",
     "kv739 cas lock 0 worker-1", KV739_ACTION_PUT, TakeCas, ReportCas},
    {"del", "Delete keys (exit status 1 if one is missing)",
     "kv739 del greeting\nkv739 del --prefix sessions/ --yes",
     KV739_ACTION_DELETE, TakeDelete, ReportDelete, 0, true},
    {"ttl", "Show, set or remove a key's time to live",
     "kv739 ttl sessions/7\nkv739 ttl sessions/7 30m\nkv739 ttl sessions/7 off",
     KV739_ACTION_GET, TakeTouch, ReportTtl},
};

// The value argument: "-" is standard input, to its end.
absl::StatusOr<std::string> ReadValue(const Context& context,
                                      const std::string& argument) {
  if (argument != "-" || context.in_shell) return argument;
  // One byte over the limit is enough to be refused for its size.
  std::string value(KV739_MAX_VALUE + 1, '\0');
  context.io.in.read(value.data(), static_cast<std::streamsize>(value.size()));
  if (context.io.in.bad())
    return absl::DataLossError("cannot read standard input");
  value.resize(context.io.in.gcount());
  if (value.size() > KV739_MAX_VALUE) {
    return absl::InvalidArgumentError(
        absl::StrCat("the value on standard input exceeds the limit of ",
                     KV739_MAX_VALUE, " bytes"));
  }
  return value;
}

// `failed`: the request failed, as opposed to finding no key.
int RunOnKey(Context& context, const KeyVerb& verb, const KeyArguments& a,
             bool* failed) {
  if (a.elements.wanted) {
    return ShowElements(context, a.key, a.elements, a.several);
  }
  *failed = true;
  const absl::StatusOr<std::string> value = ReadValue(context, a.value);
  if (!value.ok()) return context.FailUsage(value.status());
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv739_request request = a.request;
  request.key = {a.key.data(), a.key.size()};
  request.value = {value->data(), value->size()};
  if (a.may_use_session && request.stale == 0 &&
      !context.options.session_file.empty()) {
    request.stale = KV739_READ_SESSION;
  }
  const int timeout_ms = context.options.timeout_ms;
  kv739_result* raw = nullptr;
  int code =
      a.at_least
          ? kv739_client_get_at_least(*client, a.key.data(), a.key.size(),
                                      *a.at_least, timeout_ms, &raw)
          : kv739_client_execute(*client, &request, timeout_ms, &raw);
  // Its elements and its time to live can still be shown.
  if (code < 0 && a.output != "raw" && request.action == KV739_ACTION_GET &&
      client::LastReason() == kv::Code::kWrongType) {
    kv::Request get{{kv::Action::kGet, a.key}};
    get.extension = kv::Extend();
    kv::Result root;
    code = client::Execute(*client, std::move(get), timeout_ms, &root);
    if (code >= 0) raw = new kv739_result{{std::move(root.item()), root.found}};
  }
  if (code < 0) {
    return context.Fail(ExitOf(code),
                        absl::StrCat(a.several ? Escape(a.key) + ": " : "",
                                     kv739_last_error()));
  }
  *failed = false;
  const Handle<kv739_result> owned(raw);
  KeyResult result = {code, {}, absl::StrCat(raw->version), *raw};
  // A new counter was not found, but has a value.
  if (!raw->value.empty() || raw->found) result.value = raw->value;
  return verb.report(context, a, result);
}

int RunKeyVerb(Context& context, const KeyVerb& verb, KeyArguments* a) {
  if (a->many) {
    return verb.action == KV739_ACTION_GET ? Scan(context, a->scan)
                                           : DeletePrefix(context, a->deletion);
  }
  bool failed = false;
  if (!verb.takes_list) return RunOnKey(context, verb, *a, &failed);
  int exit = kOk;
  for (const std::string& key : a->keys) {
    a->key = Unprotected(key);
    const int code = RunOnKey(context, verb, *a, &failed);
    if (code != kOk) exit = code;
    if (failed || !context.io.out.good()) break;
  }
  return exit;
}

void CheckKeyList(KeyArguments* a) {
  if (a->keys.empty() && !a->many) throw CLI::RequiredError("KEY");
  a->several = a->keys.size() > 1;
  if (a->several && a->output == "raw") {
    throw CLI::ValidationError("--output raw applies only to one key");
  }
  if (a->several && a->at_least) {
    throw CLI::ValidationError("--at-least applies only to one key");
  }
  if (a->several && (a->request.options & KV739_OPTION_IF_VERSION) != 0) {
    throw CLI::ValidationError("--if-version applies only to one key");
  }
}

}  // namespace

bool IsKeyVerb(absl::string_view name) {
  return absl::c_any_of(
      kKeyVerbs, [name](const KeyVerb& verb) { return name == verb.name; });
}

void AddKeyVerbs(Command* app, absl::string_view only) {
  for (const KeyVerb& verb : kKeyVerbs) {
    if (!only.empty() && only != verb.name) continue;
    auto* const a = app->Keep<KeyArguments>();
    a->request.struct_size = sizeof a->request;
    a->request.action = verb.action;
    a->request.options = verb.options;
    CLI::App* added =
        app->Add(verb.name, verb.help,
                 absl::StrSplit(absl::string_view(verb.examples), '\n'));
    if (verb.takes_list) {
      added->add_option("KEY", a->keys, "Key names");
    } else {
      added->add_option("KEY", a->key, "Key name")->required();
    }
    verb.take(added, a);
    if (a->may_use_session && verb.takes_list)
      AddViewOptions(added, &a->scan.view);
    added->callback([app, &verb, a] {
      if (verb.takes_list) CheckKeyList(a);
      app->Choose([&verb, a](Context& c) {
        const bool lists = a->many && verb.action == KV739_ACTION_GET;
        return RunInView(c, a->scan.view, lists && !a->scan.stale,
                         [&](Context& in) { return RunKeyVerb(in, verb, a); });
      });
    });
  }
}

std::string TtlText(uint64_t ttl_ms) {
  return ttl_ms == 0 ? "off" : absl::FormatDuration(absl::Milliseconds(ttl_ms));
}

}  // namespace kv739::command
