#include "server/replica/namespace/quota_task.h"

#include <memory>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "server/membership/directory_client.h"
#include "server/replica/namespace/group_usage.h"
#include "server/replica/namespace/usage_ledger.h"

namespace kv739::server {
namespace {

// A leader reports this often while clients write under a quota or its usage
// changes, and otherwise rarely.
constexpr uint64_t kUsageBusyNanos = 200'000'000;
constexpr uint64_t kUsageIdleNanos = 2'000'000'000;
// Without a reply, the next report goes to all members of group 0.
constexpr uint64_t kUsageReplyNanos = 200'000'000;
constexpr uint64_t kUsageCurrentNanos = 1'000'000'000;
// Each mark makes a new cluster map.
constexpr uint64_t kMarkNanos = 500'000'000;

class QuotaTask final : public ReplicaTask, public WriteGate {
 public:
  explicit QuotaTask(TaskContext context) : context_(context) {}

  void OnRoleChanged(bool leads) override {
    End();
    leads_ = leads;
    FollowMap();
  }
  void Stop() override { OnRoleChanged(/*leads=*/false); }
  bool Busy() const override { return usage_ != nullptr && usage_->counting(); }

  void Advance() override {
    FollowMap();
    if (usage_ != nullptr && usage_->Update() && !awaits_reply_) {
      Send(usage_->Report());
    }
  }

  void Tick() override {
    FollowMap();
    if (usage_ == nullptr) return;
    usage_->Tick();
    ReportIfDue();
    Mark();
  }

  bool Intercept(Operation* write) override {
    std::optional<kv::Result> rejection =
        usage_->Check(*write, nanos() < current_until_nanos_);
    if (!rejection) return false;
    context_.Answer(*write, *std::move(rejection));
    return true;
  }
  bool MayHold() const override { return false; }

  void OnMessage(raft::NodeId from, absl::string_view payload) override {
    FollowMap();
    const std::optional<UsageMessage> message = DecodeUsageMessage(payload);
    if (!message || usage_ == nullptr) return;
    if (const auto* reply = std::get_if<UsageReply>(&*message)) {
      usage_->OnReply(*reply);
      ledger_node_ = from;
      awaits_reply_ = false;
      current_until_nanos_ = nanos() + kUsageCurrentNanos;
    } else if (ledger_) {
      const auto& report = std::get<UsageReport>(*message);
      if (std::optional<UsageReply> answer = ledger_->Add(report)) {
        Send(from, report.group, *std::move(answer));
        Mark();
      }
    }
  }

  void AddStats(ReplicaStats* stats) const override {
    if (ledger_) stats->namespaces = ledger_->Stats(*map_);
  }

 private:
  uint64_t nanos() const { return context_.turn().now_nanos; }

  void End() {
    context_.writes().RemoveGate(this);
    Poll(false);
    context_.usage().Track({});
    usage_ = nullptr;
    ledger_.reset();
    map_ = nullptr;
    awaits_reply_ = false;
    current_until_nanos_ = 0;
  }

  void FollowMap() {
    if (!leads_) return;
    MapHolder::Map map = context_.map();
    if (map == map_) return;
    if (map->namespaces.empty()) End();
    map_ = std::move(map);
    if (map_->namespaces.empty()) return;
    if (usage_ == nullptr) usage_ = std::make_unique<GroupUsage>(context_);
    usage_->SetMap(*map_);
    context_.writes().AddGate(this);
    Poll(true);
    if (context_.group() != kv::kDirectoryGroup) return;
    if (!ledger_) ledger_.emplace();
    ledger_->SetMap(*map_);
  }

  void ReportIfDue() {
    const uint64_t age = nanos() - sent_nanos_;
    if (age < (awaits_reply_ ? kUsageReplyNanos : kUsageBusyNanos)) return;
    if (awaits_reply_) ledger_node_ = {};
    std::vector<UsageReport::Item> items = usage_->Report();
    if (usage_->TakeDemand() || awaits_reply_ || items != sent_ ||
        age >= kUsageIdleNanos) {
      Send(std::move(items));
    }
  }

  void Send(std::vector<UsageReport::Item> items) {
    sent_ = items;
    sent_nanos_ = nanos();
    awaits_reply_ = true;
    const UsageMessage report =
        UsageReport{context_.group(), context_.core().term(), std::move(items)};
    if (ledger_ || ledger_node_) {
      return Send(ledger_ ? context_.options().self : ledger_node_,
                  kv::kDirectoryGroup, report);
    }
    const kv::GroupInfo* const directory = map_->FindGroup(kv::kDirectoryGroup);
    if (directory == nullptr) return;
    for (const raft::NodeId member : directory->members) {
      Send(member, kv::kDirectoryGroup, report);
    }
  }

  void Send(raft::NodeId node, raft::GroupId group,
            const UsageMessage& message) {
    context_.Send(
        node, {NodeMessage::Kind::kUsage, EncodeUsageMessage(group, message)});
  }

  void Mark() {
    if (!ledger_ || nanos() < marked_nanos_ + kMarkNanos) return;
    for (kv::MarkNamespace& mark : ledger_->Marks(*map_)) {
      marked_nanos_ = nanos();
      context_.Run(TaskPort::Priority::kUrgent,
                   [directory = &context_.directory(), mark = std::move(mark)](
                       const TaskPort& /*port*/) { directory->Send(mark); });
    }
  }

  TaskContext context_;
  bool leads_ = false;
  MapHolder::Map map_;
  std::unique_ptr<GroupUsage> usage_;  // of a leader, if there are namespaces
  std::optional<UsageLedger> ledger_;  // the same, in group 0
  uint64_t marked_nanos_ = 0;

  raft::NodeId ledger_node_;  // that replied last
  std::vector<UsageReport::Item> sent_;
  uint64_t sent_nanos_ = 0;
  bool awaits_reply_ = false;
  uint64_t current_until_nanos_ = 0;
};

}  // namespace

const TaskType kQuotaTask{NewTask<QuotaTask>, std::nullopt,
                          NodeMessage::Kind::kUsage};

}  // namespace kv739::server
