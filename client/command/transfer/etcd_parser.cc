// The output of `etcdctl get -w json`, or several of them in a row:
//   {"header":{...},"kvs":[{"key":"YQ==","value":"MQ==","lease":7},...],"count":1}
// Keys and values are base64. Fields that are empty or 0 are omitted.
#include <deque>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "client/command/transfer/json_splitter.h"
#include "client/command/transfer/parser.h"
#include "kv/text/text.h"

namespace kv739::command::transfer {
namespace {

constexpr char kEtcdExpected[] =
    "expected the output of `etcdctl get --prefix '' -w json`";
constexpr char kKeysOnly[] =
    "the keys have no values, as with `etcdctl get --keys-only`; repeat "
    "etcdctl without that option, or use --allow-empty if the values are empty";
// Entries are held back until one has a value, so that a list of keys from a
// pipe does not overwrite values either.
constexpr size_t kMaxHeldBytes = size_t{16} << 20;
// What a truncated string decodes to.
constexpr size_t kTruncatedBytes = JsonSplitter::kMaxStringBytes / 4 * 3;

bool DecodeEtcdField(const nlohmann::json& entry, const char* name,
                     std::string* bytes) {
  const auto field = entry.find(name);
  return field == entry.end() ||
         (field->is_string() &&
          absl::Base64Unescape(field->get_ref<const std::string&>(), bytes));
}

// etcd's HTTP gateway writes numbers as strings.
bool HasLease(const nlohmann::json& entry) {
  const auto lease = entry.find("lease");
  return lease != entry.end() && !lease->is_null() && *lease != 0 &&
         *lease != "0";
}

uint64_t EtcdCount(const nlohmann::json& count) {
  if (count.is_number_unsigned()) return count.get<uint64_t>();
  uint64_t number = 0;
  return count.is_string() &&
                 absl::SimpleAtoi(count.get_ref<const std::string&>(), &number)
             ? number
             : 0;
}

class EtcdParser final : public Parser {
 public:
  EtcdParser(LineReader* input, const EtcdOptions& options)
      : json_(input), options_(options) {}

  absl::StatusOr<bool> Next(Record* record) override {
    while (json_.status().ok() && place_ != Place::kEnd &&
           (entries_.empty() || Holding())) {
      Step();
    }
    if (!json_.status().ok()) return json_.status();
    if (entries_.empty()) return false;
    *record = std::move(entries_.front());
    entries_.pop_front();
    return true;
  }
  absl::string_view text() const override { return ""; }

 private:
  enum class Place {
    kStart,
    kField,
    kEntry,
    kAfterEntry,
    kAfterField,
    kAfterDocument,
    kEnd
  };
  struct Document {
    uint64_t entries = 0;
    size_t held_bytes = 0;
    bool has_value = false;
    bool has_unleased = false;  // the keys of locks have a lease and no value
    uint64_t count = 0;         // of the keys that matched in etcd
    bool more = false;
  };

  bool Holding() const { return !document_.has_value && !options_.allow_empty; }
  void Step();
  void ReadField();
  void ReadEntry();
  void CheckDocument();

  JsonSplitter json_;
  const EtcdOptions options_;
  Place place_ = Place::kStart;
  Document document_;
  std::deque<Record> entries_;
};

void EtcdParser::Step() {
  switch (place_) {
    case Place::kStart:
      document_ = {};
      if (!json_.Consume('{')) json_.Fail(kEtcdExpected);
      place_ = Place::kField;
      break;
    case Place::kField:
      ReadField();
      break;
    case Place::kEntry:
      ReadEntry();
      place_ = Place::kAfterEntry;
      break;
    case Place::kAfterEntry:
      place_ = json_.Consume(',') ? Place::kEntry : Place::kAfterField;
      if (place_ == Place::kAfterField) json_.Expect(']');
      break;
    case Place::kAfterField:
      place_ = json_.Consume(',') ? Place::kField : Place::kAfterDocument;
      if (place_ == Place::kAfterDocument) json_.Expect('}');
      break;
    case Place::kAfterDocument:
      CheckDocument();
      place_ = json_.AtEnd() ? Place::kEnd : Place::kStart;
      break;
    case Place::kEnd:
      break;
  }
}

void EtcdParser::ReadField() {
  const nlohmann::json name = json_.Value();
  if (name != "header" && name != "kvs" && name != "count" && name != "more") {
    return json_.Fail(kEtcdExpected);
  }
  json_.Expect(':');
  place_ = Place::kAfterField;
  if (name == "kvs" && json_.Consume('[')) {
    if (!json_.Consume(']')) place_ = Place::kEntry;
    return;
  }
  const nlohmann::json value = json_.Value();
  if (name == "kvs" && !value.is_null()) json_.Fail(kEtcdExpected);
  if (name == "count") document_.count = EtcdCount(value);
  if (name == "more") document_.more = value == true;
}

void EtcdParser::ReadEntry() {
  const nlohmann::json entry = json_.Value();
  Record record;
  if (!entry.is_object() || !DecodeEtcdField(entry, "key", &record.key) ||
      !DecodeEtcdField(entry, "value", &record.value)) {
    return json_.Fail(absl::StrCat("entry ", document_.entries + 1,
                                   " must have a key and a value in base64; ",
                                   kEtcdExpected));
  }
  if (json_.truncated()) {
    record.problem = absl::StrCat(
        "the ", record.key.size() < kTruncatedBytes ? "value" : "key",
        " has more than ", kTruncatedBytes, " bytes, which exceeds the limit");
  }
  if (HasLease(entry)) {
    record.ttl_ms = options_.lease_ttl_ms;
    if (record.ttl_ms == 0 && !record.bad()) {
      record.problem =
          "the key has a lease, whose time to live is not in the input; choose "
          "one with --lease-ttl TIME";
    }
  }
  ++document_.entries;
  document_.has_value = document_.has_value || entry.contains("value");
  document_.has_unleased = document_.has_unleased || !HasLease(entry);
  document_.held_bytes += sizeof record + record.key.size();
  if (Holding() && document_.held_bytes > kMaxHeldBytes) json_.Fail(kKeysOnly);
  entries_.push_back(std::move(record));
}

void EtcdParser::CheckDocument() {
  if (document_.more || document_.entries < document_.count) {
    json_.Fail(absl::StrCat(
        "the input has only ", document_.entries, " of ",
        Count(document_.count, "key"),
        "; repeat etcdctl without --limit or --count-only, or import this part "
        "with `jq 'del(.more, .count)'`"));
  }
  if (!Holding() || document_.entries == 0) return;
  // Leased keys are harmless if they are not written.
  if (document_.has_unleased || options_.lease_ttl_ms > 0)
    json_.Fail(kKeysOnly);
}

}  // namespace

bool LooksLikeEtcd(absl::string_view beginning) {
  std::string text(absl::StripLeadingAsciiWhitespace(beginning).substr(0, 200));
  std::erase_if(text, absl::ascii_isspace);
  // `jq --sort-keys` puts the count first.
  return absl::StartsWith(text, R"({"header":{)") ||
         absl::StartsWith(text, R"({"kvs":[)") ||
         (absl::StartsWith(text, R"({"count":)") &&
          (absl::StrContains(text, R"(,"header":{)") ||
           absl::StrContains(text, R"(,"kvs":[)")));
}

std::unique_ptr<Parser> NewEtcdParser(LineReader* input,
                                      const EtcdOptions& options) {
  return std::make_unique<EtcdParser>(input, options);
}

}  // namespace kv739::command::transfer
