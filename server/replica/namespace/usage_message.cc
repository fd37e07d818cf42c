#include "server/replica/namespace/usage_message.h"

#include "absl/strings/strip.h"
#include "kv/base/fields.h"

namespace kv739::server {
namespace {

// The format and a reserved byte; the receiving group follows.
constexpr absl::string_view kUsageMessageStart("\x01\x00", 2);

}  // namespace

std::string EncodeUsageMessage(raft::GroupId to, const UsageMessage& message) {
  std::string payload(kUsageMessageStart);
  kv::AppendFixed64(&payload, to.value());
  kv::AppendFields(message, &payload);
  return payload;
}

std::optional<UsageMessage> DecodeUsageMessage(absl::string_view payload) {
  if (!absl::ConsumePrefix(&payload, kUsageMessageStart)) return std::nullopt;
  return kv::DecodeFields<UsageMessage>(
      absl::ClippedSubstr(payload, sizeof(uint64_t)));
}

}  // namespace kv739::server
