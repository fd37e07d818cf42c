#include "client/command/keys/listing.h"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "client/api/errors.h"
#include "client/command/base/walk.h"
#include "client/command/transfer/encoder.h"
#include "kv/base/key_prefix.h"
#include "kv/text/operation_json.h"

namespace kv739::command {
namespace {

// Beyond this many keys, a scan and a sort are faster than slow range pages.
constexpr uint64_t kFewSortedKeys = 5000;
constexpr size_t kMaxSortBytes = size_t{256} << 20;
constexpr size_t kSortBytesPerKey = 160;  // beside the key and the value

// Its methods return a code of lib739kv.
class KeyPrinter {
 public:
  enum class AfterSlowPage : uint8_t { kContinue, kAdvise, kStop };

  KeyPrinter(const Context& context, kv739_client* client,
             const ScanArguments& arguments)
      : context_(context), client_(client), arguments_(arguments) {}

  kv::KeyWalk RangeWalk(const KeyBounds& bounds, bool reverse) const {
    return {kv::KeyWalk::Kind::kList,
            kv::RangeRequest({.from = bounds.from,
                              .keys_only = arguments_.keys_only,
                              .to = bounds.to,
                              .reverse = reverse},
                             arguments_.stale),
            arguments_.limit};
  }
  kv::KeyWalk ScanWalk(uint64_t limit) const {
    return {kv::KeyWalk::Kind::kList,
            kv::ScanPageRequest({.prefix = arguments_.prefix,
                                 .keys_only = arguments_.keys_only},
                                arguments_.stale),
            limit};
  }
  int PrintPages(kv::KeyWalk* walk, AfterSlowPage after_slow);
  // The first page appears at once, however the rest is read.
  int PrintPrefixSorted(kv::KeyWalk* range);

  const std::string& last_key() const { return last_key_; }  // of PrintPages()

 private:
  int Print(const kv::ScanPage::Entry& entry);

  const Context& context_;
  kv739_client* const client_;
  const ScanArguments& arguments_;
  std::string last_key_;
};

int KeyPrinter::Print(const kv::ScanPage::Entry& entry) {
  const bool with_values = !arguments_.keys_only;
  const bool is_collection = kv::IsCollection(entry.type);
  const std::string summary = is_collection ? TypePlaceholder(entry.type) : "";
  const std::string& value = is_collection ? summary : entry.value;
  std::ostream& out = context_.io.out;
  if (context_.options.json) {
    std::string line = R"({"key":)";
    transfer::AppendJsonBytes(entry.key, &line);
    if (entry.key.size() > kv::kMaxKeyBytes) line += R"(,"long_key":true)";
    if (HasNamedType(entry)) {
      absl::StrAppend(&line, R"(,"type":")", kv::NameOf(entry.type), "\"");
    }
    if (!is_collection && with_values) {
      line += R"(,"value":)";
      transfer::AppendJsonBytes(entry.value, &line);
    }
    transfer::EndJsonLine(entry.View(), &line);
    out << line;
  } else if (arguments_.nul) {
    if (absl::StrContains(entry.key, '\0') ||
        (with_values && absl::StrContains(value, '\0'))) {
      return client::Fail(
          KV739_E_INVALID,
          absl::StrCat("--null cannot print key ", Escape(entry.key),
                       ", because it or its value has a NUL byte; use --json"));
    }
    out << entry.key << '\0';
    if (with_values) out << value << '\0';
  } else {
    out << Escape(entry.key);
    if (with_values) out << '\t' << Escape(value);
    out << '\n';
  }
  return KV739_OK;
}

int KeyPrinter::PrintPages(kv::KeyWalk* walk, AfterSlowPage after_slow) {
  const int timeout_ms = context_.options.timeout_ms;
  client::ScanAhead ahead;
  while (!walk->done() && context_.io.out.good()) {
    kv::ScanPage page;
    if (const int code =
            AdvanceWalk(client_, timeout_ms, walk, &page, &ahead)) {
      return code;
    }
    const bool slow = kv::IsSlow(walk->method());
    if (slow && after_slow == AfterSlowPage::kAdvise) {
      after_slow = AfterSlowPage::kContinue;
      context_.io.err << "kv739: note: " << kv::AdviceFor(walk->method())
                      << std::endl;
    }
    for (const kv::ScanPage::Entry& entry : page.entries) {
      if (const int code = Print(entry)) return code;
    }
    context_.io.out.flush();
    if (!page.entries.empty()) last_key_ = page.entries.back().key;
    if (slow && after_slow == AfterSlowPage::kStop) break;
  }
  return KV739_OK;
}

// After a slow page, it sorts a scan, unless that needs too much memory.
int KeyPrinter::PrintPrefixSorted(kv::KeyWalk* range) {
  const uint64_t limit = arguments_.limit == 0 ? UINT64_MAX : arguments_.limit;
  int code =
      PrintPages(range, limit > kFewSortedKeys ? AfterSlowPage::kStop
                                               : AfterSlowPage::kContinue);
  if (code != KV739_OK || range->done() || !context_.io.out.good()) return code;
  std::deque<kv::ScanPage::Entry> rest;
  size_t bytes = 0;
  client::ScanAhead ahead;
  for (kv::KeyWalk scan = ScanWalk(0); !scan.done();) {
    kv::ScanPage page;
    code =
        AdvanceWalk(client_, context_.options.timeout_ms, &scan, &page, &ahead);
    if (code != KV739_OK) return code;
    for (kv::ScanPage::Entry& entry : page.entries) {
      bytes += entry.key.size() + entry.value.size() + kSortBytesPerKey;
      if (entry.key >= range->position().from) rest.push_back(std::move(entry));
    }
    if (bytes > kMaxSortBytes) {
      rest.clear();
      return PrintPages(range, AfterSlowPage::kContinue);
    }
  }
  std::ranges::sort(rest, {}, &kv::ScanPage::Entry::key);
  rest.resize(std::min<uint64_t>(rest.size(), limit - range->keys()));
  for (const kv::ScanPage::Entry& entry : rest) {
    if (const int failed = Print(entry)) return failed;
  }
  context_.io.out.flush();
  return KV739_OK;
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
  KeyPrinter printer(context, *client, arguments);
  kv::KeyWalk walk = printer.RangeWalk(bounds, reverse);
  const int code =
      printer.PrintPages(&walk, KeyPrinter::AfterSlowPage::kAdvise);
  const int exit =
      code == KV739_OK ? kOk : context.Fail(ExitOf(code), kv739_last_error());
  if (code != KV739_E_INVALID && walk.more() && walk.keys() > 0 &&
      context.io.out.good()) {
    context.io.err << "kv739: more keys may follow; continue with --after "
                   << QuotedKey(context, printer.last_key()) << std::endl;
  }
  return exit;
}

int Scan(Context& context, const ScanArguments& arguments) {
  absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  KeyPrinter printer(context, *client, arguments);
  const std::string& prefix = arguments.prefix;
  const bool sorts = context.io.out_terminal;
  kv::KeyWalk walk = sorts ? printer.RangeWalk({prefix, kv::PrefixEnd(prefix)},
                                               /*reverse=*/false)
                           : printer.ScanWalk(arguments.limit);
  const int code =
      sorts ? printer.PrintPrefixSorted(&walk)
            : printer.PrintPages(&walk, KeyPrinter::AfterSlowPage::kContinue);
  return code == KV739_OK ? kOk
                          : context.Fail(ExitOf(code), kv739_last_error());
}

}  // namespace kv739::command
