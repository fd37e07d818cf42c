// A version byte, the fields, a bitmap of the slots of each group, and a
// checksum.
#include <xxhash.h>

#include "client/recovery/plan.h"
#include "kv/base/fields.h"

namespace kv739::recovery {
namespace {

constexpr char kPlanFormat = 1;

}  // namespace

std::string EncodePlan(const Plan& plan) {
  std::string out = kPlanFormat + kv::EncodeFields(plan);
  for (const GroupPlan& group : plan.groups) {
    std::string bitmap(kv::kSlotCount / 8, '\0');
    for (const kv::Slot slot : group.slots) {
      bitmap[slot / 8] = static_cast<char>(bitmap[slot / 8] | 1 << slot % 8);
    }
    kv::AppendBytes(&out, bitmap);
  }
  kv::AppendFixed64(&out, XXH3_64bits(out.data(), out.size()));
  return out;
}

absl::StatusOr<Plan> DecodePlan(absl::string_view bytes) {
  if (!bytes.empty() && bytes.front() > kPlanFormat) {
    return absl::InvalidArgumentError(
        "the plan is corrupt, or was made by a newer kv739");
  }
  kv::Reader in(absl::ClippedSubstr(bytes, 1));
  Plan plan;
  bool whole = kv::ReadFields(&in, &plan);
  for (GroupPlan& group : plan.groups) {
    absl::string_view bitmap;
    whole = whole && in.Bytes(&bitmap) && bitmap.size() == kv::kSlotCount / 8;
    for (kv::Slot slot = 0; whole && slot < kv::kSlotCount; ++slot) {
      if ((bitmap[slot / 8] >> slot % 8 & 1) != 0) group.slots.push_back(slot);
    }
  }
  if (!whole || EncodePlan(plan) != bytes) {
    return absl::InvalidArgumentError(
        "the plan was changed or cut; run `kv739 recover plan` again");
  }
  return plan;
}

}  // namespace kv739::recovery
