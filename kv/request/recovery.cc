#include "kv/request/recovery.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"

namespace kv739::kv {
namespace {

constexpr char kRecoveryRequestFormat = 1;

struct RecoveryRequestText {
  static std::string OfPlan(uint64_t id, absl::string_view what) {
    return absl::StrCat("recovery ", absl::Hex(id, absl::kZeroPad16), ": ",
                        what);
  }
  static std::string OfGroup(uint64_t id, absl::string_view what,
                             raft::GroupId group) {
    return OfPlan(id, absl::StrCat(what, " group ", group.value()));
  }

  std::string operator()(const SurveyServer& /*request*/) const {
    return "recovery: survey";
  }
  std::string operator()(const CheckLost& /*request*/) const {
    return "recovery: check lost servers";
  }
  std::string operator()(const ReadReplica& request) const {
    return absl::StrCat("recovery: read group ", request.group.value());
  }
  std::string operator()(const RaiseBarrier& request) const {
    return OfPlan(
        request.order.id,
        absl::StrCat("reject lost servers (", request.order.lost.size(), ")"));
  }
  std::string operator()(const LiftBarrier& request) const {
    return OfPlan(request.id, "cancel");
  }
  std::string operator()(const PromoteSeed& request) const {
    return OfGroup(request.id, "become the only voter of", request.group);
  }
  std::string operator()(const ListHoldings& request) const {
    return OfGroup(request.id, "raise the versions of", request.group);
  }
  std::string operator()(const AdoptOwners& request) const {
    return OfGroup(request.id, "settle the slots of", request.group);
  }
  std::string operator()(const ChangeRecovery& request) const {
    constexpr const char* kSteps[] = {"begin", "assign slots", "finish",
                                      "open lost slots"};
    return OfPlan(request.order.id, kSteps[static_cast<size_t>(request.step)]);
  }
};

}  // namespace

std::string EncodeRecoveryRequest(const RecoveryRequest& request) {
  return kRecoveryRequestFormat + EncodeFields(request);
}

absl::StatusOr<RecoveryRequest> DecodeRecoveryRequest(absl::string_view bytes) {
  // Decoded lists take more memory than their bytes.
  constexpr size_t kMaxRequestBytes = 4 << 20;
  if (!bytes.empty() && bytes.front() == kRecoveryRequestFormat &&
      bytes.size() <= kMaxRequestBytes) {
    auto request = DecodeFields<RecoveryRequest>(bytes.substr(1));
    if (request) return *std::move(request);
  }
  return absl::InvalidArgumentError(
      "malformed recovery request; use the kv739 of the servers' release");
}

std::string DescribeRecoveryRequest(absl::string_view bytes) {
  const absl::StatusOr<RecoveryRequest> request = DecodeRecoveryRequest(bytes);
  return request.ok() ? std::visit(RecoveryRequestText(), *request)
                      : "recovery: malformed request";
}

}  // namespace kv739::kv
