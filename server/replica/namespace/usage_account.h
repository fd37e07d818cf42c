// What one group's leader knows of one namespace, and whether it admits a
// write. It only computes. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_NAMESPACE_USAGE_ACCOUNT_H_
#define KV739_SERVER_REPLICA_NAMESPACE_USAGE_ACCOUNT_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "kv/cluster/namespaces.h"
#include "kv/request/request.h"
#include "server/replica/namespace/usage_message.h"

namespace kv739::server {

class UsageAccount {
 public:
  // How the account stands among the others.
  struct Circumstances {
    uint64_t groups = 1;
    bool others_current = false;  // the last reply is recent
    bool moving = false;          // slots come or go
    // Writes are numbered as they are admitted. These have been applied.
    uint64_t applied_writes = 0;
  };

  explicit UsageAccount(const kv::Namespace& of) : prefix(of.prefix), of_(of) {}
  void Update(const kv::Namespace& of);
  bool HasQuota() const { return of_.HasQuota(); }

  void AddChange(const kv::Usage& change) { changes_ = changes_ + change; }
  // A count begins with a view of this moment, and ends with what it found.
  void BeginCount();
  void EndCount(const kv::Usage& found);
  void RequestCount() { needs_count_ = true; }
  bool needs_count() const { return needs_count_; }

  UsageReport::Item Report(bool indexed, bool moving);
  void OnReply(const UsageReply::Item& reply);
  // The usage has changed enough that the other groups should hear of it now.
  bool IsUrgent(uint64_t groups) const;

  // The rejection of a write that stores a value, or none.
  std::optional<kv::Result> Check(const Circumstances& now);
  // Write number `number` was admitted, and adds at most `growth`.
  void Admit(uint64_t number, const kv::Usage& growth);

  std::string prefix;  // for kv::FindByPrefix()

 private:
  kv::Usage Own() const;
  bool IsSettled() const { return !needs_count_ && !counting_; }

  kv::Namespace of_;
  // The group holds base_ + changes_. Until the first count, the base is what
  // the previous leader reported.
  std::optional<kv::Usage> base_;
  kv::Usage changes_;
  kv::Usage changes_before_count_;
  bool counted_ = false;  // at least once
  bool counting_ = false;
  bool needs_count_ = true;
  kv::Usage reported_;
  kv::Usage acknowledged_;  // by the last reply
  kv::Usage others_;
  bool others_settled_ = false;
  std::deque<std::pair<uint64_t, kv::Usage>> in_flight_;
  kv::Usage in_flight_sum_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_NAMESPACE_USAGE_ACCOUNT_H_
