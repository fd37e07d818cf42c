// The output of `consul kv export`, or several of them in a row:
//   [{"key":"port","flags":0,"value":"ODA4MA=="},...]
// Values are base64. Consul Enterprise adds "namespace" and "partition".
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/command/transfer/json_splitter.h"
#include "client/command/transfer/parser.h"

namespace kv739::command::transfer {
namespace {

constexpr char kConsulExpected[] = "expected the output of `consul kv export`";

class ConsulParser final : public Parser {
 public:
  ConsulParser(LineReader* input, std::vector<std::string>* notes)
      : json_(input), notes_(*notes) {}

  absl::StatusOr<bool> Next(Record* record) override {
    const bool found = FindEntry();
    if (found) ReadEntry(record);
    if (!json_.status().ok()) return json_.status();
    return found;
  }
  absl::string_view text() const override { return ""; }

 private:
  bool FindEntry();
  void ReadEntry(Record* record);

  JsonSplitter json_;
  std::vector<std::string>& notes_;
  uint64_t entries_ = 0;
  nlohmann::json scope_;  // the partition and namespace of the first entry
  bool noted_flags_ = false;
};

bool ConsulParser::FindEntry() {
  if (entries_ > 0) {
    if (json_.Consume(',')) return true;
    json_.Expect(']');
    if (json_.AtEnd()) return false;
  }
  do {
    if (!json_.Consume('[')) json_.Fail(kConsulExpected);
    if (!json_.Consume(']')) return true;
  } while (!json_.AtEnd());
  return false;
}

void ConsulParser::ReadEntry(Record* record) {
  nlohmann::json entry = json_.Value();
  ++entries_;
  if (!entry.is_object() || !entry["key"].is_string() ||
      !entry["value"].is_string() ||
      !absl::Base64Unescape(entry["value"].get_ref<const std::string&>(),
                            &record->value)) {
    return json_.Fail(absl::StrCat("entry ", entries_,
                                   " must have a key, and a value in base64; ",
                                   kConsulExpected));
  }
  record->key = entry["key"].get<std::string>();
  const auto scope =
      nlohmann::json::array({entry["partition"], entry["namespace"]});
  if (entries_ == 1) scope_ = scope;
  if (scope != scope_) {
    json_.Fail(
        "the keys are from several Consul namespaces or partitions, and could "
        "overwrite each other; export and import one at a time");
  }
  if (entry["flags"].is_number() && entry["flags"] != 0 &&
      !std::exchange(noted_flags_, true)) {
    notes_.push_back("ignoring the flags of keys such as " +
                     Excerpt(record->key));
  }
}

}  // namespace

bool LooksLikeConsul(absl::string_view beginning) {
  // Holds the longest key, even if each byte is escaped.
  std::string text(
      absl::StripLeadingAsciiWhitespace(beginning).substr(0, 2000));
  std::erase_if(text, absl::ascii_isspace);
  if (text == "[]") return true;
  while (absl::StartsWith(text, "[]")) text.erase(0, 2);
  return absl::StartsWith(text, R"([{")") &&
         absl::StrContains(text, R"("flags":)");
}

std::unique_ptr<Parser> NewConsulParser(LineReader* input,
                                        std::vector<std::string>* notes) {
  return std::make_unique<ConsulParser>(input, notes);
}

}  // namespace kv739::command::transfer
