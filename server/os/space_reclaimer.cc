#include "server/os/space_reclaimer.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "server/base/background.h"
#include "server/base/clock.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

constexpr std::chrono::seconds kReclaimTick(1);

absl::Status CompactionInterrupted() {
  return absl::UnavailableError("the server is stopping");
}

}  // namespace

SpaceReclaimer::SpaceReclaimer(Parts parts)
    : parts_(std::move(parts)), thread_([this] { Work(); }) {}

void SpaceReclaimer::Compact(CompactDone done) {
  std::unique_lock lock(mutex_);
  if (stopping_) {
    lock.unlock();
    done(CompactionInterrupted());
    return;
  }
  requests_.push_back(std::move(done));
  wake_.notify_one();
}

void SpaceReclaimer::Stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stopping_, true)) return;
  }
  wake_.notify_one();
  parts_.engine->StopCompacting();
  thread_.join();
  Respond(CompactionInterrupted());
}

void SpaceReclaimer::Work() {
  (void)setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()),
                    BackgroundThread::kNice);
  ReclaimPolicy policy(ReadState());
  absl::Time convert_at = absl::InfinitePast();
  while (true) {
    std::unique_lock lock(mutex_);
    const bool requested = wake_.wait_for(
        lock, kReclaimTick, [this] { return stopping_ || !requests_.empty(); });
    if (stopping_) return;
    lock.unlock();
    parts_.engine->DeleteObsoleteFiles();
    policy.Observe(ReadState());
    parts_.trim_wal(policy.ShouldTrimWal());
    const absl::Time now = MonotonicTime();
    if (now >= convert_at && !parts_.engine->HasPendingTables())
      convert_at = absl::InfiniteFuture();
    if (requested) {
      Respond(CompactStore());
    } else if (now >= convert_at) {
      // On a full disk, an attempt may rewrite much and convert little.
      if (CompactStore().ok()) continue;
      convert_at = now + 10 * (MonotonicTime() - now + absl::Seconds(1));
    } else if (policy.EstimateIsDue()) {
      CompactIfWorthwhile(&policy);
    }
  }
}

ReclaimPolicy::State SpaceReclaimer::ReadState() {
  store_bytes_ = parts_.engine->file_bytes();
  if (!parts_.space->ample() &&
      std::exchange(measured_bytes_, store_bytes_) != store_bytes_) {
    parts_.space->SetLargestTable(parts_.engine->LargestFileBytes());
  }
  const bool blocked = parts_.engine->backlog() == kv::Backlog::kNoSpace;
  return {MonotonicTime(), parts_.engine->written_bytes(), store_bytes_,
          parts_.space->full() || blocked,
          blocked ? 0 : parts_.space->Credit()};
}

void SpaceReclaimer::CompactIfWorthwhile(ReclaimPolicy* policy) {
  // Requests and consistency checks report a store that cannot be read.
  const kv::Garbage garbage =
      parts_.engine->EstimateGarbage(*parts_.engine->NewView())
          .value_or(kv::Garbage());
  if (!policy->OnEstimate(garbage)) return;
  const bool complete = CompactStore().ok();
  policy->Observe(ReadState());
  policy->OnCompacted(complete);
}

absl::StatusOr<CompactedSizes> SpaceReclaimer::CompactStore() {
  CompactedSizes sizes;
  absl::Status status = parts_.engine->Flush();
  sizes.bytes_before = parts_.engine->file_bytes();
  if (status.ok() || absl::IsResourceExhausted(status)) {
    status = parts_.engine->Compact();
  }
  store_bytes_ = sizes.bytes_after = parts_.engine->file_bytes();
  reclaimed_bytes_ +=
      sizes.bytes_before - std::min(sizes.bytes_before, sizes.bytes_after);
  if (absl::IsCancelled(status)) return CompactionInterrupted();
  if (!status.ok()) {
    LogWarn(EventType::kStorage,
            "cannot compact the store: ", status.message());
    return status;
  }
  LogInfo(EventType::kStorage, "compacted the store from ",
          sizes.bytes_before >> 20, " MiB to ", sizes.bytes_after >> 20,
          " MiB");
  return sizes;
}

void SpaceReclaimer::Respond(const absl::StatusOr<CompactedSizes>& result) {
  std::vector<CompactDone> requests;
  {
    const std::lock_guard lock(mutex_);
    requests.swap(requests_);
  }
  for (CompactDone& done : requests) done(result);
}

}  // namespace kv739::server
