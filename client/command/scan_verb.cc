// scan: prints the keys that have a prefix, one page at a time.
#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/match.h"
#include "client/command/transfer/encoder.h"
#include "client/command/verbs.h"

namespace kv739::command {
namespace {

// `warned`: the warning about ambiguous output was already printed.
void PrintScanPage(const Context& context, const ScanArguments& arguments,
                   const kv739_scan_result* page, bool* warned) {
  const bool with_values = !arguments.keys_only;
  const size_t count = kv739_scan_result_count(page);
  std::string line;
  for (size_t n = 0; n < count; ++n) {
    size_t length = 0;
    const char* bytes = kv739_scan_result_key(page, n, &length);
    const absl::string_view key(bytes, length);
    bytes = kv739_scan_result_value(page, n, &length);
    const absl::string_view value(bytes, length);
    if (context.options.json) {
      line = R"({"key":)";
      transfer::AppendJsonBytes(key, &line);
      if (with_values) {
        line += R"(,"value":)";
        transfer::AppendJsonBytes(value, &line);
      }
      transfer::EndJsonLine(kv739_scan_result_version(page, n),
                            kv739_scan_result_ttl_ms(page, n), &line);
      context.io.out << line;
    } else if (arguments.nul) {
      if (!*warned && (absl::StrContains(key, '\0') ||
                       (with_values && absl::StrContains(value, '\0')))) {
        *warned = true;
        context.io.err
            << "kv739: warning: the output is ambiguous, because key "
            << Escape(key) << " or its value has a NUL byte; use `kv739 export`"
            << std::endl;
      }
      context.io.out << key << '\0';
      if (with_values) context.io.out << value << '\0';
    } else {
      context.io.out << Escape(key);
      if (with_values) context.io.out << '\t' << Escape(value);
      context.io.out << '\n';
    }
  }
  context.io.out.flush();
}

}  // namespace

int Scan(Context& context, const ScanArguments& arguments) {
  absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  const std::string& prefix = arguments.prefix;
  const int flags = arguments.keys_only ? KV739_SCAN_KEYS_ONLY : 0;
  uint64_t left = arguments.limit;
  kv739_scan_cursor cursor = {};
  bool more = true;
  bool warned = false;
  while (more && context.io.out.good()) {
    kv739_scan_result* page = nullptr;
    const int code =
        kv739_client_scan(*client, prefix.data(), prefix.size(), left, flags,
                          &cursor, context.options.timeout_ms, &page);
    if (code != KV739_OK) {
      return context.Fail(ExitOf(code), kv739_last_error());
    }
    PrintScanPage(context, arguments, page, &warned);
    const uint64_t count = kv739_scan_result_count(page);
    more = kv739_scan_result_more(page) != 0;
    kv739_scan_result_free(page);
    if (arguments.limit > 0) {
      left -= std::min(left, count);
      more = more && left > 0;
    }
  }
  return kOk;
}

}  // namespace kv739::command
