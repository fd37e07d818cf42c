#include "client/command/coordination/event_lines.h"

#include "absl/strings/str_cat.h"
#include "client/command/base/admin_names.h"
#include "client/command/base/json_line.h"
#include "client/command/keys/key_verbs.h"
#include "kv/text/transaction_json.h"

namespace kv739::command {

std::string WatchLine(const kv::WatchEvent& event, bool json) {
  using Kind = kv::WatchEvent::Kind;
  if (json) return JsonLine(WatchEventJson(event));
  std::string line = kv::NameOf(event.kind);
  if (!event.key.empty()) absl::StrAppend(&line, "\t", Escape(event.key));
  if (event.kind == Kind::kPut) {
    absl::StrAppend(&line, "\t",
                    kv::IsCollection(event.type) ? TypePlaceholder(event.type)
                                                 : Escape(event.value));
  } else if (event.kind == Kind::kTouched) {
    absl::StrAppend(&line, "\t", TtlText(event.ttl_ms));
  }
  return line + "\n";
}

std::string LeaderLines::After(const kv::WatchEvent& event, bool json) {
  using Kind = kv::WatchEvent::Kind;
  if (event.kind != Kind::kSynced && event.kind != Kind::kTouched) {
    token_ = event.kind == Kind::kPut ? event.version : 0;
    name_ = event.value;
  }
  if (event.kind == Kind::kReset || printed_ == token_) return "";
  printed_ = token_;
  if (!json) {
    return token_ == 0
               ? "none\n"
               : absl::StrCat("leader\t", Escape(name_), "\t", token_, "\n");
  }
  nlohmann::ordered_json line = {{"key", ValueJson(key_)}, {"leader", nullptr}};
  if (token_ != 0) {
    line["leader"] = ValueJson(name_);
    line["token"] = absl::StrCat(token_);
  }
  return JsonLine(line);
}

}  // namespace kv739::command
