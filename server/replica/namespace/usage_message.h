// The payloads of NodeMessage::Kind::kUsage: a group's leader reports its usage
// to the leader of group 0, which replies with that of the other groups.
#ifndef KV739_SERVER_REPLICA_NAMESPACE_USAGE_MESSAGE_H_
#define KV739_SERVER_REPLICA_NAMESPACE_USAGE_MESSAGE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/cluster/namespaces.h"
#include "raft/types.h"

namespace kv739::server {

struct UsageReport {
  struct Item {
    std::string prefix;
    std::optional<kv::Usage> usage;  // none: keep what the last leader reported
    bool counted = false;            // by this leader
    bool settled = false;  // and no slot has moved since, or is moving
    bool indexed = false;

    bool operator==(const Item&) const = default;
    static auto Fields(auto& self) {
      return std::tie(self.prefix, self.usage, self.counted, self.settled,
                      self.indexed);
    }
  };
  raft::GroupId group;
  raft::Term term;
  std::vector<Item> items;  // one for each namespace

  static auto Fields(auto& self) {
    return std::tie(self.group, self.term, self.items);
  }
};

struct UsageReply {
  struct Item {
    std::string prefix;
    kv::Usage own;  // as last reported for the receiving group
    kv::Usage others;
    bool settled = false;  // in all other groups

    static auto Fields(auto& self) {
      return std::tie(self.prefix, self.own, self.others, self.settled);
    }
  };
  std::vector<Item> items;

  static auto Fields(auto& self) { return std::tie(self.items); }
};

using UsageMessage = std::variant<UsageReport, UsageReply>;

std::string EncodeUsageMessage(raft::GroupId to, const UsageMessage& message);
std::optional<UsageMessage> DecodeUsageMessage(absl::string_view payload);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_NAMESPACE_USAGE_MESSAGE_H_
