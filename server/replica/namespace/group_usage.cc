#include "server/replica/namespace/group_usage.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "kv/request/request_keys.h"
#include "kv/survey/key_count.h"

namespace kv739::server {

UsageAccount* GroupUsage::FindAccount(absl::string_view prefix) {
  UsageAccount* const found = kv::FindByPrefix(accounts_, prefix);
  return found != nullptr && found->prefix == prefix ? found : nullptr;
}

void GroupUsage::SetMap(const kv::ClusterMap& map) {
  Update();
  std::vector<UsageAccount> accounts;
  std::vector<kv::PrefixUsage> prefixes;
  accounts.reserve(map.namespaces.size());
  prefixes.reserve(map.namespaces.size());
  for (const kv::Namespace& one : map.namespaces) {
    const UsageAccount* const known = FindAccount(one.prefix);
    accounts.push_back(known != nullptr ? *known : UsageAccount(one));
    accounts.back().Update(one);
    prefixes.push_back({one.prefix});
    if (known == nullptr) count_wanted_ = urgent_ = true;
  }
  accounts_ = std::move(accounts);
  context_.usage().Track(std::move(prefixes));
  groups_ = map.groups.size();
  any_quota_ = std::ranges::any_of(accounts_, &UsageAccount::HasQuota);
}

bool GroupUsage::Update() {
  FollowSlots();
  const kv::UsageChanges changes = context_.usage().Take();
  for (const auto& [position, change] : changes.by_prefix) {
    accounts_[position].AddChange(change);
    urgent_ = urgent_ || accounts_[position].IsUrgent(groups_);
  }
  if (!changes.complete) RequestCountOfAll();
  return urgent_;
}

void GroupUsage::RequestCountOfAll() {
  for (UsageAccount& account : accounts_) account.RequestCount();
  count_wanted_ = true;
}

void GroupUsage::FollowSlots() {
  const auto before = std::exchange(table_, context_.machine().slots());
  if (table_ == nullptr || before == table_) return;
  if (before != nullptr && before->served != table_->served)
    RequestCountOfAll();
  const bool moving = !table_->exports.empty() || !table_->imports.empty();
  if (std::exchange(moving_, moving) != moving) urgent_ = true;
}

void GroupUsage::Tick() {
  Update();
  if (table_ == nullptr) return;
  if (!scan_.busy() && count_wanted_) StartCount();
  scan_.Continue();
}

void GroupUsage::StartCount() {
  count_wanted_ = false;
  std::vector<std::string> prefixes;
  for (UsageAccount& account : accounts_) {
    if (!account.needs_count()) continue;
    account.BeginCount();
    prefixes.push_back(account.prefix);
  }
  if (prefixes.empty()) return;
  auto sum = kv::SumUsage(context_.machine().NewView(), context_.group(),
                          *table_, prefixes);
  scan_.Read<std::vector<kv::PrefixUsage>>(
      [sum = std::move(sum)](BackgroundScan::Step step) mutable {
        return sum(step.budget);
      },
      [this](const auto& sums) { OnCounted(sums); });
}

void GroupUsage::OnCounted(
    const absl::StatusOr<std::vector<kv::PrefixUsage>>& sums) {
  if (!sums.ok()) return RequestCountOfAll();
  for (const kv::PrefixUsage& found : *sums) {
    if (UsageAccount* account = FindAccount(found.prefix))
      account->EndCount(found.usage);
  }
  urgent_ = true;
}

std::vector<UsageReport::Item> GroupUsage::Report() {
  urgent_ = false;
  const kv::IndexState& index = context_.machine().index();
  std::vector<UsageReport::Item> items;
  items.reserve(accounts_.size());
  for (UsageAccount& account : accounts_) {
    items.push_back(
        account.Report(index.IsCompleteFor(account.prefix), moving_));
  }
  return items;
}

void GroupUsage::OnReply(const UsageReply& reply) {
  for (const UsageReply::Item& item : reply.items) {
    if (UsageAccount* account = FindAccount(item.prefix))
      account->OnReply(item);
  }
}

std::optional<kv::Result> GroupUsage::Check(const Operation& write,
                                            bool others_current) {
  if (!any_quota_) return std::nullopt;
  const auto account_of = [&](const kv::Step* step) -> UsageAccount* {
    if (step == nullptr || !step->row().needs_disk_space ||
        write.restore != 0 || write.only_removes())
      return nullptr;
    UsageAccount* const account =
        kv::FindByPrefix(accounts_, kv::OwnerOfKey(step->key));
    return account != nullptr && account->HasQuota() ? account : nullptr;
  };
  const auto growth_of = [](const kv::Step& step) {
    return kv::Usage{kv::IsPageKey(step.key) ? 0u : 1u,
                     kv::OwnerOfKey(step.key).size() + step.value.size()};
  };
  // A batch's steps count one after the other, as they would alone.
  std::map<const UsageAccount*, UsageAccount> with_earlier_steps;
  bool any = false;
  std::optional<kv::Result> rejection;
  kv::ForEachKey(write, [&](absl::string_view, Role, const kv::Step* step) {
    UsageAccount* account = rejection ? nullptr : account_of(step);
    if (account == nullptr) return;
    any = demand_ = true;
    if (write.IsBatch()) {
      account =
          &with_earlier_steps.try_emplace(account, *account).first->second;
    }
    const uint64_t in_flight = context_.writes_in_flight();
    rejection = account->Check({groups_, others_current, moving_,
                                writes_ - std::min(writes_, in_flight)});
    if (write.IsBatch()) account->Admit(writes_ + 1, growth_of(*step));
  });
  if (rejection) return rejection;
  ++writes_;
  if (!any) return std::nullopt;
  kv::ForEachKey(write, [&](absl::string_view, Role, const kv::Step* step) {
    if (UsageAccount* account = account_of(step))
      account->Admit(writes_, growth_of(*step));
  });
  return std::nullopt;
}

}  // namespace kv739::server
