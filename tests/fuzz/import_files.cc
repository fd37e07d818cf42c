// The input of `kv739 import`: JSON lines, CSV and etcd's JSON, in UTF-8 and
// UTF-16.
// Promises: a record is within the limits, or it says why it is bad; what is
// read can be exported in every format and is read back the same; so can any
// bytes.
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/command/transfer/encoder.h"
#include "client/command/transfer/record_reader.h"
#include "kv/base/types.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

namespace transfer = command::transfer;
using ImportedPairs = std::vector<std::pair<std::string, std::string>>;

ImportedPairs ReadImport(const std::string& text,
                         const transfer::ReadOptions& options) {
  std::istringstream in(text);
  transfer::RecordReader reader(&in, options);
  ImportedPairs pairs;
  uint64_t line = 0;
  for (transfer::Record record; reader.Next(&record);) {
    KV739_FUZZ_CHECK(!reader.has_lines() || record.line > line,
                     "line numbers do not rise");
    line = record.line;
    if (record.bad()) continue;
    KV739_FUZZ_CHECK(!record.key.empty() &&
                         record.key.size() <= kv::kMaxKeyBytes &&
                         record.value.size() <= kv::kMaxValueBytes,
                     "a record is over the limits");
    pairs.emplace_back(record.key, record.value);
  }
  KV739_FUZZ_CHECK(reader.status().ok() || !reader.status().message().empty(),
                   "an error has no message");
  return pairs;
}

void CheckExport(const transfer::Encoder& encoder, const ImportedPairs& pairs) {
  std::string text(encoder.Header());
  ImportedPairs exported;
  for (const auto& [key, value] : pairs) {
    if (encoder.Append(key, {value, 1}, &text).ok()) {
      exported.emplace_back(key, value);
    } else {
      KV739_FUZZ_CHECK(
          encoder.format == transfer::Format::kCsv && !encoder.base64,
          "a format for any bytes rejects some");
    }
  }
  KV739_FUZZ_CHECK(ReadImport(text, {}) == exported, "other bytes come back");
}

void CheckEtcd(const ImportedPairs& pairs) {
  std::string text = R"({"header":{},"kvs":[)";
  for (const auto& [key, value] : pairs) {
    absl::StrAppend(&text, text.back() == '[' ? "" : ",", R"({"key":")",
                    absl::Base64Escape(key), R"(","value":")",
                    absl::Base64Escape(value), R"("})");
  }
  KV739_FUZZ_CHECK(ReadImport(text + "]}", {}) == pairs,
                   "other bytes come back from etcd's JSON");
}

}  // namespace

KV739_FUZZ_TARGET(import_files, 1500) {
  Input in(bytes);
  transfer::ReadOptions options;
  const uint64_t mode = in.Below(5);
  if (mode == 1) options.format = transfer::Format::kJsonLines;
  if (mode == 2 || mode == 3) {
    options = {transfer::Format::kCsv, {.header = mode == 2}};
  }
  if (mode == 4) {
    options.format = transfer::Format::kEtcd;
    options.etcd = {.lease_ttl_ms = 1000, .allow_empty = true};
  }
  const std::string text(in.rest());
  ImportedPairs pairs = ReadImport(text, options);
  if (!text.empty()) {
    pairs.emplace_back(text.substr(0, kv::kMaxKeyBytes),
                       text.substr(0, kv::kMaxValueBytes));
  }
  for (const auto format :
       {transfer::Format::kJsonLines, transfer::Format::kCsv}) {
    CheckExport({format, /*base64=*/false}, pairs);
    CheckExport({format, /*base64=*/true}, pairs);
  }
  CheckEtcd(pairs);
}

}  // namespace kv739::fuzz
