#include "client/command/keys/listing.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "client/command/base/handles.h"
#include "client/command/transfer/encoder.h"
#include "kv/base/key_prefix.h"

namespace kv739::command {
namespace {

// Beyond this many keys, a scan and a sort are faster than slow range pages.
constexpr uint64_t kFewSortedKeys = 5000;
constexpr size_t kMaxSortBytes = size_t{256} << 20;
constexpr size_t kSortBytesPerKey = 160;  // beside the key and the value

// `warned`: the warning about ambiguous output was already printed.
void PrintScanEntry(const Context& context, const ScanArguments& arguments,
                    const kv739_scan_result* page, size_t n, bool* warned) {
  const bool with_values = !arguments.keys_only;
  size_t length = 0;
  const char* bytes = kv739_scan_result_key(page, n, &length);
  const absl::string_view key(bytes, length);
  bytes = kv739_scan_result_value(page, n, &length);
  const absl::string_view value(bytes, length);
  if (context.options.json) {
    std::string line = R"({"key":)";
    transfer::AppendJsonBytes(key, &line);
    if (with_values) {
      line += R"(,"value":)";
      transfer::AppendJsonBytes(value, &line);
    }
    transfer::EndJsonLine(kv739_scan_result_version(page, n),
                          kv739_scan_result_ttl_ms(page, n),
                          kv739_scan_result_is_hash(page, n) != 0, &line);
    context.io.out << line;
  } else if (arguments.nul) {
    if (!*warned && (absl::StrContains(key, '\0') ||
                     (with_values && absl::StrContains(value, '\0')))) {
      *warned = true;
      context.io.err << "kv739: warning: the output is ambiguous, because key "
                     << Escape(key)
                     << " or its value has a NUL byte; use `kv739 export`"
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

void PrintScanPage(const Context& context, const ScanArguments& arguments,
                   const kv739_scan_result* page, bool* warned) {
  const size_t count = kv739_scan_result_count(page);
  for (size_t n = 0; n < count; ++n)
    PrintScanEntry(context, arguments, page, n, warned);
  context.io.out.flush();
}

int ScanFlagsOf(const ScanArguments& arguments) {
  return (arguments.keys_only ? KV739_SCAN_KEYS_ONLY : 0) |
         (arguments.stale ? KV739_SCAN_STALE : 0);
}

// How far a listing in key order has come.
struct SortedListing {
  KeyBounds rest;
  bool reverse = false;
  bool advises = false;  // about a slow page, which it does once
  bool stops_when_slow = false;
  bool more = true;
  uint64_t printed = 0;
  std::string last_key = {};
};

// Returns a code of lib739kv.
int PrintSorted(const Context& context, kv739_client* client,
                const ScanArguments& arguments, SortedListing* listing) {
  KeyBounds& rest = listing->rest;
  const int flags =
      ScanFlagsOf(arguments) | (listing->reverse ? KV739_RANGE_REVERSE : 0);
  const uint64_t limit = arguments.limit == 0 ? UINT64_MAX : arguments.limit;
  bool warned = false;
  while (listing->more && listing->printed < limit && context.io.out.good()) {
    kv739_scan_result* page = nullptr;
    const int code = kv739_client_range(
        client, rest.from.data(), rest.from.size(), rest.to.data(),
        rest.to.size(), limit - listing->printed, flags,
        context.options.timeout_ms, &page);
    if (code != KV739_OK) return code;
    const Handle<kv739_scan_result> owned(page);
    if (kv739_scan_result_slow(page) != 0 &&
        std::exchange(listing->advises, false)) {
      context.io.err << "kv739: note: " << kv739_scan_result_advice(page)
                     << std::endl;
    }
    PrintScanPage(context, arguments, page, &warned);
    size_t length = 0;
    if (const size_t count = kv739_scan_result_count(page); count > 0) {
      const char* const key = kv739_scan_result_key(page, count - 1, &length);
      listing->last_key.assign(key, length);
      listing->printed += count;
    }
    listing->more = kv739_scan_result_more(page) != 0;
    const char* const next = kv739_scan_result_next_key(page, &length);
    (listing->reverse ? rest.to : rest.from).assign(next, length);
    if (listing->stops_when_slow && kv739_scan_result_slow(page) != 0) break;
  }
  return KV739_OK;
}

// Prints the rest of the listing from a scan, unless that needs too much
// memory. Returns a code of lib739kv.
int SortInMemory(const Context& context, kv739_client* client,
                 const ScanArguments& arguments, SortedListing* listing) {
  struct Found {
    absl::string_view key;
    const kv739_scan_result* page;
    size_t index;
  };
  std::vector<Handle<kv739_scan_result>> pages;
  std::vector<Found> found;
  kv739_scan_cursor cursor = {};
  size_t bytes = 0;
  do {
    kv739_scan_result* page = nullptr;
    const int code = kv739_client_scan(
        client, arguments.prefix.data(), arguments.prefix.size(), 0,
        ScanFlagsOf(arguments), &cursor, context.options.timeout_ms, &page);
    if (code != KV739_OK) return code;
    pages.emplace_back(page);
    for (size_t n = 0; n < kv739_scan_result_count(page); ++n) {
      size_t length = 0;
      const char* const data = kv739_scan_result_key(page, n, &length);
      const absl::string_view key(data, length);
      if (key >= listing->rest.from) found.push_back({key, page, n});
      kv739_scan_result_value(page, n, &length);
      bytes += key.size() + length + kSortBytesPerKey;
    }
    if (bytes > kMaxSortBytes) return KV739_OK;
  } while (kv739_scan_result_more(pages.back().get()) != 0);
  std::sort(found.begin(), found.end(),
            [](const Found& a, const Found& b) { return a.key < b.key; });
  bool warned = false;
  for (const Found& each : found) {
    PrintScanEntry(context, arguments, each.page, each.index, &warned);
    if (++listing->printed == arguments.limit || !context.io.out.good()) break;
  }
  context.io.out.flush();
  listing->more = false;
  return KV739_OK;
}

// The first page appears at once, however the rest is read.
int PrintPrefixSorted(const Context& context, kv739_client* client,
                      const ScanArguments& arguments, SortedListing* listing) {
  listing->stops_when_slow =
      arguments.limit == 0 || arguments.limit > kFewSortedKeys;
  int code = PrintSorted(context, client, arguments, listing);
  const bool wants_more =
      arguments.limit == 0 || listing->printed < arguments.limit;
  if (code != KV739_OK || !listing->more || !wants_more) return code;
  code = SortInMemory(context, client, arguments, listing);
  listing->stops_when_slow = false;
  return code != KV739_OK ? code
                          : PrintSorted(context, client, arguments, listing);
}

// For bash, or for `kv739 shell`.
std::string QuotedKey(const Context& context, const std::string& key) {
  const std::string text = Escape(key);
  if (text == key && !absl::StrContains(key, '\'')) return "'" + key + "'";
  const std::string escaped =
      absl::StrReplaceAll(text, {{"'", "\\'"}, {"\"", "\\\""}});
  return context.in_shell ? "\"" + escaped + "\"" : "$'" + escaped + "'";
}

}  // namespace

int ListRange(Context& context, const ScanArguments& arguments,
              const KeyBounds& bounds, bool reverse) {
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  SortedListing listing = {.rest = bounds, .reverse = reverse, .advises = true};
  const int code = PrintSorted(context, *client, arguments, &listing);
  const int exit =
      code == KV739_OK ? kOk : context.Fail(ExitOf(code), kv739_last_error());
  if (listing.more && listing.printed > 0 && context.io.out.good()) {
    context.io.err << "kv739: more keys may follow; continue with --after "
                   << QuotedKey(context, listing.last_key) << std::endl;
  }
  return exit;
}

int Scan(Context& context, const ScanArguments& arguments) {
  absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  const std::string& prefix = arguments.prefix;
  if (context.io.out_terminal && prefix.size() <= KV739_MAX_KEY) {
    SortedListing listing = {{prefix, kv::PrefixEnd(prefix)}};
    const int code = PrintPrefixSorted(context, *client, arguments, &listing);
    if (code == KV739_OK) return kOk;
    // A cluster that is too old for ranges rejects the first page.
    if (code != KV739_E_REFUSED || listing.printed > 0) {
      return context.Fail(ExitOf(code), kv739_last_error());
    }
  }
  const int flags = ScanFlagsOf(arguments);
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
