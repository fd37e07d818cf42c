#include "kv/request/range.h"

#include <memory>
#include <utility>

namespace kv739::kv {

Request ScanPageRequest(ScanRequest scan, bool stale) {
  Request request;
  request.action = Action::kScan;
  request.stale = stale;
  request.extension = Extend();  // so that long keys are listed too
  request.scan = std::make_shared<ScanRequest>(std::move(scan));
  return request;
}

Request RangeRequest(ScanRequest range, bool stale) {
  Request request = ScanPageRequest(std::move(range), stale);
  request.action = Action::kRange;
  return request;
}

std::optional<Slot> SlotOfPrefix(SlotFunction function,
                                 absl::string_view prefix) {
  const size_t open = prefix.find('{');
  const size_t close = prefix.find('}', open);
  if (function != SlotFunction::kTag || close == absl::string_view::npos ||
      close == open + 1) {
    return std::nullopt;
  }
  return TagSlotOf(prefix);
}

const char* NameOf(RangeMethod method) {
  switch (method) {
    case RangeMethod::kTag:
      return "tag";
    case RangeMethod::kIndex:
      return "index";
    case RangeMethod::kIndexIncomplete:
      return "index_incomplete";
    case RangeMethod::kAllSlots:
      break;
  }
  return "all_slots";
}

const char* AdviceFor(RangeMethod method) {
  if (!IsSlow(method)) return "";
  if (method == RangeMethod::kIndexIncomplete) {
    return "each page searched all slots, because the key index is still being "
           "built; that pauses while a server is short of disk space";
  }
  return "each page searched all slots, because these keys have no index; turn "
         "storage.key_index on";
}

}  // namespace kv739::kv
