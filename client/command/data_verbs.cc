// get, put, del, append, cas: through lib739kv, which finds the leader and
// makes a repeated write happen once.
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "client/admin/report/text.h"
#include "client/admin/report/value_json.h"
#include "client/command/verbs.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

struct FreeResult {
  void operator()(kv739_result* result) const { kv739_result_free(result); }
};

// How an operation ended: `code` as lib739kv returned it.
struct Outcome {
  int code = 0;
  std::unique_ptr<kv739_result, FreeResult> result;

  bool failed() const { return code < 0; }
  bool found() const { return kv739_result_found(result.get()) != 0; }
  std::string version() const {
    return absl::StrCat(kv739_result_version(result.get()));
  }
  absl::string_view value() const {
    size_t length = 0;
    const char* bytes = kv739_result_value(result.get(), &length);
    return absl::string_view(bytes, length);
  }
};

// Runs `call(client, timeout in ms, result)`. An outcome that failed has been
// reported, and `exit` is set.
template <typename Call>
Outcome Run(Context& context, int* exit, Call call) {
  Outcome outcome;
  absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) {
    outcome.code = KV739_E_CONFIG;
    *exit = context.Fail(kUsage, std::string(client.status().message()));
    return outcome;
  }
  kv739_result* result = nullptr;
  outcome.code = call(*client, context.options.timeout_ms, &result);
  outcome.result.reset(result);
  if (outcome.failed()) {
    std::string what = kv739_last_error();
    if (what.empty()) what = kv739_strerror(outcome.code);
    *exit = context.Fail(ExitOf(outcome.code), what);
  }
  return outcome;
}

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

// put, append and del: what was there before.
int ReportWrite(Context& context, const std::string& key,
                const Outcome& outcome, const char* done) {
  context.changed = true;
  const bool existed = outcome.found();
  if (context.options.json) {
    Json json = {{"key", ValueJson(key)}, {"existed", existed}};
    if (existed) json["old_value"] = ValueJson(outcome.value());
    json["version"] = outcome.version();
    context.Print(json);
    return kOk;
  }
  context.io.err << done << ", version " << outcome.version();
  if (existed) {
    context.io.err << ", old value of "
                   << Count(outcome.value().size(), "byte");
    constexpr size_t kShown = 60;
    const absl::string_view old = outcome.value();
    // Cutting in the middle of a character shows its bytes escaped.
    context.io.err << ": " << Escape(old.substr(0, kShown))
                   << (old.size() > kShown ? "..." : "");
  } else {
    context.io.err << ", new key";
  }
  context.io.err << std::endl;
  return kOk;
}

// Writes what `value` stands for by `call`; `report` says that it was done.
int WriteValue(Context& context, decltype(kv739_client_put)* call,
               const std::string& key, const std::string& value,
               absl::FunctionRef<int(const Outcome&)> report) {
  const absl::StatusOr<std::string> bytes = ReadValue(context, value);
  if (!bytes.ok()) {
    return context.Fail(kUsage, std::string(bytes.status().message()));
  }
  int exit = kOk;
  const Outcome outcome =
      Run(context, &exit, [&](auto* client, int ms, auto* r) {
        return call(client, key.data(), key.size(), bytes->data(),
                    bytes->size(), ms, r);
      });
  return outcome.failed() ? exit : report(outcome);
}

}  // namespace

ExitCode ExitOf(int code) {
  if (kv739_maybe_applied(code) != 0) return kUnknown;
  switch (code) {
    case KV739_E_INVALID:
    case KV739_E_CONFIG:
      return kUsage;
    case KV739_E_DENIED:
    case KV739_E_REFUSED:
      return kNo;
    default:
      return kUnreachable;
  }
}

int Get(Context& context, const GetArguments& arguments) {
  int exit = kOk;
  const std::string& key = arguments.key;
  const Outcome outcome =
      Run(context, &exit, [&](auto* client, int ms, auto* r) {
        return kv739_client_get(client, key.data(), key.size(), ms, r);
      });
  if (outcome.failed()) return exit;
  const bool found = outcome.code == 0;
  if (context.options.json) {
    Json json = {{"key", ValueJson(key)}, {"found", found}};
    if (found) {
      json["value"] = ValueJson(outcome.value());
      json["version"] = outcome.version();
    }
    context.Print(json);
    return found ? kOk : kNo;
  }
  if (!found) return context.Fail(kNo, "no such key: " + Escape(key));
  context.io.out << outcome.value();
  if (!arguments.raw) context.io.out << '\n';
  context.io.out.flush();
  if (arguments.verbose) {
    context.io.err << "version " << outcome.version() << std::endl;
  }
  return kOk;
}

int Put(Context& context, const std::string& key, const std::string& value) {
  return WriteValue(context, kv739_client_put, key, value,
                    [&](const Outcome& outcome) {
                      return ReportWrite(context, key, outcome, "stored");
                    });
}

int Set(Context& context, const std::string& key, const std::string& value) {
  return WriteValue(context, kv739_client_set, key, value,
                    [&](const Outcome& outcome) -> int {
                      context.changed = true;
                      if (context.options.json) {
                        context.Print({{"key", ValueJson(key)},
                                       {"version", outcome.version()}});
                      } else {
                        context.io.err << "stored, version "
                                       << outcome.version() << std::endl;
                      }
                      return kOk;
                    });
}

int Append(Context& context, const std::string& key, const std::string& value) {
  return WriteValue(context, kv739_client_append, key, value,
                    [&](const Outcome& outcome) {
                      return ReportWrite(context, key, outcome, "appended");
                    });
}

int Delete(Context& context, const std::string& key,
           std::optional<uint64_t> expected) {
  int exit = kOk;
  const Outcome outcome =
      Run(context, &exit, [&](auto* client, int ms, auto* r) {
        return expected
                   ? kv739_client_delete_if(client, key.data(), key.size(),
                                            *expected, ms, r)
                   : kv739_client_delete(client, key.data(), key.size(), ms, r);
      });
  if (outcome.failed()) return exit;
  if (outcome.code == 1 && outcome.found()) {
    if (context.options.json) {
      context.Print({{"key", ValueJson(key)},
                     {"deleted", false},
                     {"version", outcome.version()}});
      return kNo;
    }
    return context.Fail(kNo,
                        absl::StrCat("not deleted: the key has version ",
                                     outcome.version(), ", not ", *expected));
  }
  if (outcome.code == 1) {
    if (context.options.json) {
      context.Print({{"key", ValueJson(key)}, {"existed", false}});
      return kNo;
    }
    return context.Fail(kNo, "no such key: " + Escape(key));
  }
  return ReportWrite(context, key, outcome, "deleted");
}

int CompareAndSwap(Context& context, const std::string& key, uint64_t expected,
                   const std::string& value) {
  const absl::StatusOr<std::string> bytes = ReadValue(context, value);
  if (!bytes.ok()) {
    return context.Fail(kUsage, std::string(bytes.status().message()));
  }
  int exit = kOk;
  const Outcome outcome =
      Run(context, &exit, [&](auto* client, int ms, auto* r) {
        return kv739_client_cas(client, key.data(), key.size(), expected,
                                bytes->data(), bytes->size(), ms, r);
      });
  if (outcome.failed()) return exit;
  const bool swapped = outcome.code == 0;
  context.changed = swapped;
  if (context.options.json) {
    Json json = {{"key", ValueJson(key)}, {"swapped", swapped}};
    if (outcome.found()) json["old_value"] = ValueJson(outcome.value());
    json["version"] = outcome.version();
    context.Print(json);
    return swapped ? kOk : kNo;
  }
  if (swapped) return ReportWrite(context, key, outcome, "stored");
  if (!outcome.found()) {
    return context.Fail(kNo, "not stored: no such key: " + Escape(key));
  }
  return context.Fail(
      kNo, absl::StrCat("not stored: the key has version ", outcome.version()));
}

}  // namespace kv739::command
