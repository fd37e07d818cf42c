#include "server/frontend/http/keys/batch.h"

#include "absl/strings/str_cat.h"
#include "kv/text/operation_json.h"
#include "server/frontend/http/request.h"

namespace kv739::http_frontend {

absl::StatusOr<std::vector<kv::Request>> ParseBatch(absl::string_view body) {
  const auto batch = ParseObject(body, {"operations"});
  if (!batch.ok()) return batch.status();
  const auto operations = batch->find("operations");
  if (operations == batch->end() || !operations->is_array() ||
      operations->empty() || operations->size() > kMaxBatch) {
    return absl::InvalidArgumentError(absl::StrCat(
        "'operations' must be a list of 1 to ", kMaxBatch, " operations"));
  }
  std::vector<kv::Request> items(operations->size());
  for (size_t i = 0; i < items.size(); ++i) {
    const absl::Status status = ParseOperation((*operations)[i], &items[i]);
    if (items[i].action == kv::Action::kPut)
      items[i].takes = kv::Takes::kNothing;
    if (status.ok()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("operation ", i, ": ", status.message()));
  }
  return items;
}

}  // namespace kv739::http_frontend
