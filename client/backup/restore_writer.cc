#include "client/backup/restore_writer.h"

#include <algorithm>
#include <string>

#include "kv/collection/root.h"

namespace kv739::backup {
namespace {

constexpr size_t kBatchesInFlight = 8;  // and two more for each group
constexpr size_t kMaxBatchesInFlight = 64;
constexpr uint32_t kBatchTimeoutMs = 10'000;
constexpr uint64_t kRetryBatchMs = 100;
// Steps that fit into a transaction even if all old values are of maximum size.
constexpr size_t kStepsOverOldValues =
    kv::kMaxTransactionDataBytes / (kv::kMaxValueBytes + kv::kMaxKeyBytes) - 2;

}  // namespace

absl::Status RestoreWriter::Put(const RestoredKey& key) {
  kv::Step step{kv::Action::kPut, std::string(key.key), std::string(key.value),
                kv::PutOptions(key)};
  step.options.Set(kv::Option::kBlind);
  if (kv::PageIdOf(key.type, key.value) == 0) {
    return Add(key.slot, std::move(step), key.expiry);
  }
  roots_.push_back({key.slot, std::move(step), key.expiry});
  return absl::OkStatus();
}

absl::Status RestoreWriter::Delete(kv::Slot slot, std::string key) {
  return Add(slot, {kv::Action::kDelete, std::move(key)}, 0);
}

absl::Status RestoreWriter::Add(kv::Slot slot, kv::Step step,
                                uint64_t expires_unix_ms) {
  Batch& batch = open_[owners_[slot]];
  batch.bytes += step.key.size() + step.value.size();
  batch.transaction.branches[kv::kThen].push_back(std::move(step));
  batch.dates.push_back(expires_unix_ms);
  if (batch.bytes < batch_bytes_ &&
      batch.dates.size() < kv::kMaxTransactionSteps) {
    return absl::OkStatus();
  }
  return Submit(std::exchange(batch, {}));
}

absl::Status RestoreWriter::Submit(Batch batch) {
  absl::Status status =
      Send(&in_flight_.emplace_back(InFlight{std::move(batch)}));
  if (!status.ok()) return status;
  return WaitUntilAtMost(
      std::min(kBatchesInFlight + 2 * open_.size(), kMaxBatchesInFlight));
}

absl::Status RestoreWriter::Send(InFlight* flight) {
  Batch& batch = flight->batch;
  const uint64_t now = cluster_.environment().WallMillis();
  for (size_t n = 0; n < batch.dates.size(); ++n) {
    if (batch.dates[n] == 0) continue;
    batch.transaction.branches[kv::kThen][n].options.Set(
        kv::Option::kTtl,
        std::clamp<kv::Millis>(batch.dates[n] - std::min(batch.dates[n], now),
                               1, kv::kMaxTtl));
  }
  absl::StatusOr<kv::Request> request =
      kv::RequestExtendedAsNeeded(batch.transaction);
  if (!request.ok()) return request.status();
  request->restore = restore_;
  flight->call = cluster_.Send(*std::move(request), kBatchTimeoutMs);
  return absl::OkStatus();
}

// The values that it replaces are too large together.
void RestoreWriter::Split(Batch batch) {
  for (size_t n = 0; n < batch.dates.size(); ++n) {
    if (n % kStepsOverOldValues == 0) in_flight_.emplace_back();
    Batch& part = in_flight_.back().batch;
    part.transaction.branches[kv::kThen].push_back(
        std::move(batch.transaction.branches[kv::kThen][n]));
    part.dates.push_back(batch.dates[n]);
  }
}

absl::Status RestoreWriter::WaitUntilAtMost(size_t batches) {
  uint64_t deadline = cluster_.Deadline();
  while (in_flight_.size() > batches) {
    uint64_t wake_at = cluster_.After(kBatchTimeoutMs);
    for (const InFlight& flight : in_flight_) {
      wake_at = std::min(wake_at, flight.call.WakeAt(flight.send_at));
    }
    absl::Status status = cluster_.Wait(wake_at);
    for (auto next = in_flight_.begin();
         status.ok() && next != in_flight_.end();) {
      const auto flight = next++;
      if (!flight->call.active() && cluster_.now() >= flight->send_at) {
        status = Send(&*flight);
      }
      if (!flight->call.done()) continue;
      status = StatusOf(flight->call.Take());
      if (status.ok()) {
        in_flight_.erase(flight);
        deadline = cluster_.Deadline();
      } else if (absl::IsInvalidArgument(status) &&
                 flight->batch.dates.size() > kStepsOverOldValues) {
        Split(std::move(flight->batch));
        in_flight_.erase(flight);
        status = absl::OkStatus();
      } else if (absl::IsUnavailable(status) && cluster_.now() < deadline) {
        flight->send_at = cluster_.After(kRetryBatchMs);
        status = absl::OkStatus();
      }
    }
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::Status RestoreWriter::Drain() {
  absl::Status status = Flush();
  for (Root& root : std::exchange(roots_, {})) {
    if (!status.ok()) break;
    status = Add(root.slot, std::move(root.step), root.expires_unix_ms);
  }
  return status.ok() ? Flush() : status;
}

absl::Status RestoreWriter::Flush() {
  for (auto& [group, batch] : open_) {
    if (batch.dates.empty()) continue;
    absl::Status status = Submit(std::exchange(batch, {}));
    if (!status.ok()) return status;
  }
  return WaitUntilAtMost(0);
}

}  // namespace kv739::backup
