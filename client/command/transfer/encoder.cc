#include "client/command/transfer/encoder.h"

#include <algorithm>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/collection/consumer_groups.h"
#include "kv/collection/members.h"
#include "kv/request/options.h"
#include "kv/request/redis_key_names.h"
#include "kv/text/text.h"

namespace kv739::command::transfer {
namespace {

void AppendJsonBase64(absl::string_view bytes, std::string* out) {
  absl::StrAppend(out, R"({"base64":")", absl::Base64Escape(bytes), R"("})");
}

void AppendJsonEscape(unsigned char byte, std::string* out) {
  out->push_back('\\');
  if (byte == '\n') {
    out->push_back('n');
  } else if (byte == '\r') {
    out->push_back('r');
  } else if (byte == '\t') {
    out->push_back('t');
  } else if (byte < ' ') {
    absl::StrAppend(out, "u", absl::Hex(byte, absl::kZeroPad4));
  } else {
    out->push_back(static_cast<char>(byte));
  }
}

// Always in quotes: a reader then notices a file that ends inside a field.
void AppendCsvField(absl::string_view text, std::string* out) {
  out->push_back('"');
  for (size_t quote = text.find('"'); quote != absl::string_view::npos;
       quote = text.find('"')) {
    out->append(text.data(), quote + 1).push_back('"');
    text.remove_prefix(quote + 1);
  }
  out->append(text.data(), text.size()).push_back('"');
}

// Begins a line of JSON.
void AppendKeyFields(const Encoder& encoder, absl::string_view key,
                     std::string* out) {
  out->append(R"({"key":)");
  encoder.base64 ? AppendJsonBase64(key, out) : AppendJsonBytes(key, out);
  if (encoder.IsLong(key)) out->append(R"(,"long_key":true)");
  if (encoder.redis_prefix == kv::RedisPrefix::kLong &&
      kv739::redis::IsReserved(kv::RedisPrefix::kShort, key) &&
      !kv739::redis::IsReserved(kv::RedisPrefix::kLong, key)) {
    out->append(R"(,"plain_key":true)");
  }
}

void AppendJsonDate(uint64_t unix_ms, kv::Millis ttl_ms, std::string* out) {
  if (unix_ms == 0 || ttl_ms == 0) return;
  absl::StrAppend(out, R"(,"expires_unix_ms":)", unix_ms + ttl_ms);
}

void EndCsvRow(uint64_t unix_ms, kv::Millis ttl_ms, std::string* out) {
  if (ttl_ms == 0) return absl::StrAppend(out, ",\"\",\"\"\r\n");
  absl::StrAppend(out, ",\"", ttl_ms, "\",\"", unix_ms + ttl_ms, "\"\r\n");
}

bool FitsCsv(absl::string_view bytes) {
  return !absl::StrContains(bytes, '\0') && IsUtf8(bytes);
}

}  // namespace

// This runs for each key and value of an export, and nlohmann::json::dump()
// takes five times as long.
void AppendJsonBytes(absl::string_view bytes, std::string* out) {
  if (!IsUtf8(bytes)) return AppendJsonBase64(bytes, out);
  out->push_back('"');
  size_t plain = 0;  // where the bytes begin that are not appended yet
  for (size_t i = 0; i < bytes.size(); ++i) {
    const auto byte = static_cast<unsigned char>(bytes[i]);
    if (byte >= ' ' && byte != '"' && byte != '\\') continue;
    out->append(bytes.data() + plain, i - plain);
    AppendJsonEscape(byte, out);
    plain = i + 1;
  }
  out->append(bytes.data() + plain, bytes.size() - plain).push_back('"');
}

void EndJsonLine(const kv::ItemView& item, std::string* out, uint64_t unix_ms) {
  absl::StrAppend(out, R"(,"version":")", item.version, "\"");
  kv::ForEachAttribute(item, [out](kv::Option option, uint64_t number) {
    const kv::OptionRow row = kv::Describe(option);
    const bool is_flag = row.type == kv::OptionRow::Type::kFlag;
    absl::StrAppend(out, ",\"", row.name,
                    "\":", is_flag ? "true" : absl::AlphaNum(number).Piece());
  });
  AppendJsonDate(unix_ms, item.ttl_ms, out);
  out->append("}\n");
}

absl::string_view Encoder::Header() const {
  if (format != Format::kCsv) return "";
  return base64 ? "key_base64,value_base64,ttl_ms,expires_unix_ms\r\n"
                : "key,value,ttl_ms,expires_unix_ms\r\n";
}

absl::Status Encoder::Append(absl::string_view key, const kv::ItemView& item,
                             std::string* out) const {
  const absl::string_view value = item.value;
  if (format == Format::kJsonLines) {
    const auto append = base64 ? AppendJsonBase64 : AppendJsonBytes;
    AppendKeyFields(*this, key, out);
    out->append(R"(,"value":)");
    append(value, out);
    EndJsonLine(item, out, unix_ms);
  } else if (IsLong(key)) {
    return absl::InvalidArgumentError(
        absl::StrCat("key ", Excerpt(key), " has more than ", kv::kMaxKeyBytes,
                     " bytes, which CSV cannot express; use --format jsonl"));
  } else if (item.type == kv::ValueType::kHash) {
    return absl::InvalidArgumentError(absl::StrCat(
        "key ", Excerpt(key),
        " holds a hash, which CSV cannot express; use --format jsonl"));
  } else if (base64) {
    absl::StrAppend(out, "\"", absl::Base64Escape(key), "\",\"",
                    absl::Base64Escape(value), "\"");
    EndCsvRow(unix_ms, item.ttl_ms, out);
  } else if (FitsCsv(key) && FitsCsv(value)) {
    AppendCsvField(key, out);
    out->push_back(',');
    AppendCsvField(value, out);
    EndCsvRow(unix_ms, item.ttl_ms, out);
  } else {
    return absl::InvalidArgumentError(absl::StrCat(
        FitsCsv(key) ? "the value of key " : "key ", Excerpt(key),
        " is not UTF-8 text, which CSV requires; use --base64 or --format "
        "jsonl"));
  }
  return absl::OkStatus();
}

absl::StatusOr<Encoder::Position> Encoder::AppendElements(
    absl::string_view key, kv::Millis ttl_ms, kv::Collection& all,
    const Position& from, std::string* out) const {
  constexpr size_t kElementsPerLine = 1000;
  constexpr size_t kBytesPerLine = 256 << 10;
  if (format != Format::kJsonLines) {
    return absl::InvalidArgumentError(
        absl::StrCat("key ", Excerpt(key), " holds a ", kv::NameOf(all.type()),
                     ", which CSV cannot express; use --format jsonl"));
  }
  uint64_t first = std::min(from.rank, all.size());
  if (!from.order.empty() &&
      (first == all.size() || all.OrderAt(first) != from.order)) {
    first = all.LowerBound(kv::Collection::kMain, from.order);
  }
  constexpr size_t kRecordsPerLine = 200;
  Position next{.state = from.state};
  std::vector<kv::Element> elements;
  if (!next.state) {
    elements = kv::ReadElements(
        all, {.first = first, .count = kElementsPerLine}, kBytesPerLine);
    next.rank = first + elements.size();
    if (next.rank < all.size()) next.order = all.OrderAt(next.rank);
    if (next.rank >= all.size() && all.has_groups()) next.state.emplace();
  }
  next.more = !next.state && next.rank < all.size();
  if (next.state && all.has_groups()) {
    absl::c_move(kv::ReadStateElements(all, &*next.state, kRecordsPerLine),
                 std::back_inserter(elements));
    next.more = !next.state->empty();
  }
  next.written = from.written + elements.size();
  // The index of pending entries by consumer has no elements.
  if (elements.empty() && next.more && from.written > 0) return next;

  const auto append = base64 ? AppendJsonBase64 : AppendJsonBytes;
  AppendKeyFields(*this, key, out);
  absl::StrAppend(out, R"(,"type":")", kv::NameOf(all.type()), R"(","offset":)",
                  from.written, R"(,"elements":[)");
  for (const kv::Element& element : elements) {
    if (&element != &elements.front()) out->push_back(',');
    for (const std::string& word : element) {
      out->push_back(&word == &element.front() ? '[' : ',');
      append(word, out);
    }
    out->push_back(']');
  }
  out->push_back(']');
  if (from.written == 0 && ttl_ms > 0) {
    absl::StrAppend(out, R"(,"ttl_ms":)", ttl_ms);
    AppendJsonDate(unix_ms, ttl_ms, out);
  }
  if (next.more) {
    out->append(R"(,"more":true)");
  } else if (all.type() == kv::ValueType::kStream) {
    absl::StrAppend(out, R"(,"last_id":")",
                    kv::StreamId::OfOrder(all.last_id()).ToString(), "\"");
  }
  out->append("}\n");
  return next;
}

}  // namespace kv739::command::transfer
