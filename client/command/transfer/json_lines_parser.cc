// JSON lines: one object a line, with `key` and `value`. Each of the two is a
// string or {"base64": "..."}. A key that expires also has `ttl_ms` or
// `expires_unix_ms`, and one that holds a hash has `hash`. A collection has
// `type` and `elements` instead of `value` (docs/guides/export.md).
#include <algorithm>
#include <bitset>
#include <charconv>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/command/transfer/parser.h"
#include "kv/base/types.h"
#include "kv/collection/members.h"
#include "kv/request/hash_value.h"
#include "kv/text/text.h"

namespace kv739::command::transfer {
namespace {

constexpr char kOneObjectPerLine[] =
    "expected one JSON object on each line; convert an array with "
    "`jq -c '.[]'`, and indented objects with `jq -c .`";

// Receives the events of one line. It stops at the first that does not belong
// there, so no tree is built and nesting costs nothing.
class ObjectHandler final : public nlohmann::json::json_sax_t {
 public:
  explicit ObjectHandler(Record* record) : record_(record) {}

  bool null() override { return (depth_ == 1 && IsTime()) || Number(); }
  bool boolean(bool value) override {
    if (!IsFlag() || depth_ != 1) return Unexpected();
    if (field_ == kHash) {
      if (value) record_->type = kv::ValueType::kHash;
    } else if (field_ == kPlainKey) {
      record_->plain_key = value;
    } else {
      (field_ == kMore ? record_->more : record_->long_key) = value;
    }
    return true;
  }
  bool number_integer(number_integer_t /*value*/) override { return Number(); }
  bool number_unsigned(number_unsigned_t value) override {
    if (field_ == kOffset) {
      record_->offset = value;
      return true;
    }
    return IsTime() ? Time(value) : Number();
  }
  bool number_float(number_float_t /*value*/,
                    const string_t& /*text*/) override {
    return Number();
  }
  bool binary(binary_t& /*value*/) override { return Unexpected(); }
  bool start_array(size_t /*size*/) override {
    if (field_ != kElements || depth_ != 1 || ++arrays_ > 2) {
      return Unexpected();
    }
    if (arrays_ == 2) record_->elements.emplace_back();
    return true;
  }
  bool end_array() override {
    --arrays_;
    return true;
  }

  bool string(string_t& text) override {
    if (uint64_t ms = 0; IsTime() && absl::SimpleAtoi(text, &ms)) {
      return Time(ms);
    }
    if (field_ == kType) {
      const std::optional<kv::ValueType> type = kv::CollectionTypeNamed(text);
      if (type) record_->type = *type;
      return type.has_value() || Unexpected();
    }
    if (field_ == kLastId) {
      record_->last_id = text;
      return kv::StreamId::Parse(text).has_value() || Unexpected();
    }
    if (arrays_ == 2) record_->elements.back().emplace_back();
    std::string* bytes = Bytes();
    if (bytes == nullptr) return Number();
    if (depth_ == 1) {
      *bytes = std::move(text);
      return true;
    }
    decoded_ = true;
    return absl::Base64Unescape(text, bytes) ||
           Reject(absl::StrCat("'", kNames[field_], "' is not valid base64"));
  }

  bool start_object(size_t /*size*/) override {
    if (depth_ > 1 || (depth_ == 1 && arrays_ != 2 && Bytes() == nullptr)) {
      return Unexpected();
    }
    ++depth_;
    decoded_ = false;
    return true;
  }

  bool key(string_t& name) override {
    if (depth_ == 2) return (name == "base64" && !decoded_) || Unexpected();
    for (int number = 0; number < kFieldCount; ++number) {
      const auto field = static_cast<Field>(number);
      if (name != kNames[field]) continue;
      if (seen_[field]) {
        return Reject(absl::StrCat("the field '", name, "' appears twice"));
      }
      seen_[field] = true;
      field_ = field;
      return true;
    }
    // Without such a field, the value would be stored in its encoded form.
    if (name == "flags" || name == "LockIndex" || name == "create_revision") {
      return Reject(absl::StrCat(
          "unknown field ", Excerpt(name),
          "; Consul and etcd encode their values, so import the unchanged "
          "output of `consul kv export` or `etcdctl get -w json`"));
    }
    return Reject(absl::StrCat("unknown field ", Excerpt(name),
                               "; expected 'key', 'value', 'version', "
                               "'ttl_ms', 'expires_unix_ms' and 'hash'"));
  }

  bool end_object() override {
    if (depth_ == 2 && !decoded_) return Unexpected();
    if (--depth_ > 0) return true;
    record_->exported = seen_[kVersion] || seen_[kOffset];
    // A listing names the type of a large hash beside its value.
    if (seen_[kType] && seen_[kHash] && seen_[kValue] &&
        record_->type <= kv::ValueType::kLargeHash) {
      record_->type = kv::ValueType::kHash;
      seen_[kType] = false;
    }
    if (seen_[kType] || seen_[kElements] || seen_[kOffset] || seen_[kMore] ||
        seen_[kLastId]) {
      return (seen_[kKey] && seen_[kType] && seen_[kElements] &&
              !seen_[kValue] && !seen_[kHash] &&
              (!seen_[kLastId] || record_->type == kv::ValueType::kStream)) ||
             Reject(
                 "a collection has 'key', 'type' and 'elements', and no "
                 "'value' or 'hash'; only a stream has 'last_id'");
    }
    if (seen_[kKey] && seen_[kValue]) {
      return !record_->is_hash() || kv::IsEncodedHash(record_->value) ||
             Reject("'hash' is true, but the value is not an encoded hash");
    }
    return Reject(absl::StrCat(
        "the field '", kNames[seen_[kKey] ? kValue : kKey], "' is missing"));
  }

  bool parse_error(size_t position, const std::string& /*token*/,
                   const nlohmann::json::exception& /*error*/) override {
    error_position_ = position;
    return Reject(absl::StrCat("invalid JSON at byte ", position));
  }

  // Of a syntax error, from 1; 0 if there is none.
  size_t error_position() const { return error_position_; }

 private:
  enum Field {
    kKey,
    kValue,
    kVersion,
    kVersionString,
    kTimeToLive,
    kExpires,
    kHash,
    kLongKey,
    kPlainKey,
    kType,
    kElements,
    kOffset,
    kMore,
    kLastId,
    kFieldCount
  };
  static constexpr absl::string_view kNames[] = {"key",       "value",
                                                 "version",   "version_string",
                                                 "ttl_ms",    "expires_unix_ms",
                                                 "hash",      "long_key",
                                                 "plain_key", "type",
                                                 "elements",  "offset",
                                                 "more",      "last_id"};

  // Where the current field goes, if it is the key or the value.
  std::string* Bytes() const {
    if (depth_ == 0) return nullptr;
    if (arrays_ == 2) return &record_->elements.back().back();
    if (field_ == kKey) return &record_->key;
    return field_ == kValue ? &record_->value : nullptr;
  }
  // The version is ignored: the cluster gives each write a new one.
  bool IsVersion() const {
    return field_ == kVersion || field_ == kVersionString;
  }
  bool IsFlag() const {
    return field_ == kHash || field_ == kLongKey || field_ == kPlainKey ||
           field_ == kMore;
  }
  bool Number() { return (depth_ == 1 && IsVersion()) || Unexpected(); }
  bool IsTime() const { return field_ == kTimeToLive || field_ == kExpires; }
  bool Time(uint64_t ms) {
    std::string problem = SetTime(field_ == kExpires, ms, record_);
    return problem.empty() || Reject(std::move(problem));
  }
  bool Unexpected() {
    if (depth_ == 0) return Reject(kOneObjectPerLine);
    if (IsFlag()) {
      return Reject(
          absl::StrCat("'", kNames[field_], "' must be true or false"));
    }
    if (field_ == kType) {
      return Reject("'type' must be hash, list, set, zset or stream");
    }
    if (field_ == kElements) {
      return Reject("'elements' must be an array of arrays of strings");
    }
    if (field_ == kOffset) return Reject("'offset' must be a whole number");
    if (field_ == kLastId) return Reject("'last_id' must be a stream's id");
    if (IsTime()) return Time(0);
    return Reject(absl::StrCat(
        "'", kNames[field_], "' must be a string",
        IsVersion() ? " or a number" : R"( or {"base64": "..."})"));
  }
  bool Reject(std::string problem) {
    record_->problem = std::move(problem);
    return false;
  }

  Record* const record_;
  int depth_ = 0;   // of objects
  int arrays_ = 0;  // depth in `elements`
  Field field_ = kKey;
  std::bitset<kFieldCount> seen_;
  bool decoded_ = false;  // the inner object has had its string
  size_t error_position_ = 0;
};

// Parses the usual lines many times faster than nlohmann::json, which copies
// strings byte by byte. It accepts only a subset of JSON: objects, unsigned
// integers, and strings without \u.
class SubsetParser {
 public:
  SubsetParser(absl::string_view line, Record* record)
      : rest_(line), handler_(record) {}

  bool Parse() {
    uint8_t lowest = ' ';
    for (const char c : rest_) lowest = std::min<uint8_t>(lowest, c);
    return lowest == ' ' && IsUtf8(rest_) && Value() && rest_.empty();
  }

 private:
  bool Consume(absl::string_view symbol) {
    rest_ = absl::StripLeadingAsciiWhitespace(rest_);
    return absl::ConsumePrefix(&rest_, symbol);
  }
  // The handler limits the depth.
  bool Value() {
    if (Consume("\"")) return RestOfString() && handler_.string(text_);
    if (!Consume("{")) return Number();
    bool good = handler_.start_object(0);
    for (bool more = true; good && more; more = Consume(",")) {
      good = Consume("\"") && RestOfString() && handler_.key(text_) &&
             Consume(":") && Value();
    }
    return good && Consume("}") && handler_.end_object();
  }
  bool Number() {
    uint64_t number = 0;
    const auto [end, error] =
        std::from_chars(rest_.begin(), rest_.end(), number);
    if (error != std::errc() || rest_.front() == '0') return false;
    rest_.remove_prefix(end - rest_.begin());
    return handler_.number_unsigned(number);
  }
  bool RestOfString() {
    constexpr absl::string_view kEscapes = "\"\\/bfnrt";
    constexpr absl::string_view kEscaped = "\"\\/\b\f\n\r\t";
    text_.clear();
    absl::string_view part;  // up to a quote; none is left if that was escaped
    while (part.empty()) {
      part = rest_.substr(0, rest_.find('"') + 1);
      if (part.empty()) return false;
      rest_.remove_prefix(part.size());
      for (size_t at = 0; (at = part.find('\\')) < part.size();) {
        const size_t escape = kEscapes.find(part[at + 1]);
        if (escape >= kEscapes.size()) return false;
        text_.append(part.data(), at).push_back(kEscaped[escape]);
        part.remove_prefix(at + 2);
      }
    }
    text_.append(part.data(), part.size() - 1);
    return true;
  }

  absl::string_view rest_;
  ObjectHandler handler_;
  std::string text_;
};

void ParseObject(absl::string_view line, Record* record) {
  if (SubsetParser(line, record).Parse()) return;
  const uint64_t number = std::exchange(*record, {}).line;
  record->line = number;
  ObjectHandler handler(record);
  // The library takes a NUL byte for the end of its input.
  if (!absl::StrContains(line, '\0') &&
      nlohmann::json::sax_parse(line.data(), line.data() + line.size(),
                                &handler)) {
    return;
  }
  if (const absl::string_view problem = TextProblem(line); !problem.empty()) {
    record->problem = std::string(problem);
  } else if (absl::StripAsciiWhitespace(line) == "{") {
    record->problem = kOneObjectPerLine;
  } else if (handler.error_position() > line.size()) {
    record->problem = "the JSON object is incomplete; is the file truncated?";
  } else if (handler.error_position() > 0) {
    absl::StrAppend(&record->problem, ": ",
                    Excerpt(line.substr(handler.error_position() - 1)));
  }
}

class JsonLinesParser final : public Parser {
 public:
  explicit JsonLinesParser(LineReader* lines) : lines_(*lines) {}

  absl::StatusOr<bool> Next(Record* record) override {
    while (lines_.Next()) {
      record->line = lines_.number();
      if (lines_.too_long()) {
        record->problem =
            absl::StrCat("the line is longer than ", kMaxLineBytes, " bytes");
        return true;
      }
      if (absl::StripAsciiWhitespace(text()).empty()) continue;
      ParseObject(text(), record);
      return true;
    }
    return false;
  }
  absl::string_view text() const override { return lines_.text(); }

 private:
  LineReader& lines_;
};

}  // namespace

std::unique_ptr<Parser> NewJsonLinesParser(LineReader* lines) {
  return std::make_unique<JsonLinesParser>(lines);
}

}  // namespace kv739::command::transfer
