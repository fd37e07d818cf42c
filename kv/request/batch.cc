#include "kv/request/batch.h"

#include <string>

#include "kv/base/coding.h"

namespace kv739::kv {

Request BatchRequest(absl::Span<const Request* const> requests) {
  const Request& first = *requests.front();
  Request batch{
      {first.IsWrite() ? Action::kWriteBatch : Action::kReadBatch, first.key}};
  batch.stale = first.stale;
  batch.takes = first.takes;
  std::string body;
  size_t bytes = 0;  // about
  for (const Request* request : requests) {
    bytes += request->bytes() + kMaxVarintBytes;
  }
  body.reserve(bytes);
  AppendVarint(&body, 0);  // comparisons
  AppendVarint(&body, requests.size());
  for (const Request* request : requests) AppendStep(*request, &body);
  AppendVarint(&body, 0);  // `else` steps
  batch.SetPayload(body);
  return batch;
}

absl::Status ValidateBatch(const Request& batch, const RequestLimits& limits) {
  const auto malformed = [] {
    return absl::InvalidArgumentError("malformed batch of operations");
  };
  if (limits.extended || batch.payload().size() > kMaxTransactionBytes) {
    return malformed();
  }
  const auto* const body = batch.As<Transaction>();
  if (body == nullptr || !body->receipts.empty()) return malformed();
  const std::vector<Step>& steps = body->branches[kThen];
  if (steps.empty() || steps.size() > kMaxTransactionSteps ||
      steps.size() != body->size() || steps.front().key != batch.key) {
    return malformed();
  }
  for (const Step& step : steps) {
    if (step.IsWrite() != batch.IsWrite() || step.InView()) return malformed();
    absl::Status status = ValidateStep(step, limits);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

}  // namespace kv739::kv
