#include "server/host/scan_queue.h"

#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/read/scan.h"
#include "kv/read/view_read.h"

namespace kv739::server {
namespace {

constexpr char kStopping[] = "the server is stopping";

kv::Result ResultOfPage(const absl::Status& status,
                        std::shared_ptr<kv::ScanPage> page,
                        const Operation& scan, Turn& turn) {
  kv::Result reply;
  if (status.ok() && !page->served) {
    reply.code = kv::Code::kWrongGroup;
    reply.message = kSlotNotHere;
  } else if (status.ok()) {
    reply.page = std::move(page);
  } else {
    // The group has left this server since the read was confirmed, or another
    // replica has whole what is damaged here.
    const bool damaged = absl::IsDataLoss(status);
    if (damaged) turn.damage.emplace_back(scan.group, status.message());
    reply.code = damaged || absl::IsNotFound(status) ? kv::Code::kUnavailable
                                                     : kv::Code::kInternal;
    reply.message = std::string(status.message());
  }
  reply.group = scan.group;
  return reply;
}

}  // namespace

std::optional<kv::Result> ScanQueue::Step(
    Waiting* waiting, const std::shared_ptr<const kv::View>& view,
    const std::function<bool()>& out_of_time, uint64_t* work, Turn& turn) {
  const Operation& scan = waiting->scan;
  if (!scan.IsPaged()) {
    absl::StatusOr<kv::Result> read =
        kv::ReadKeysOfView(*view, *waiting->slots, scan);
    if (!read.ok()) return ResultOfPage(read.status(), nullptr, scan, turn);
    *work += read->data_bytes() / 1024;
    return *std::move(read);
  }
  auto page = std::make_shared<kv::ScanPage>();
  if (waiting->range == nullptr) {
    const auto table =
        scan.scan->in_view ? waiting->slots : waiting->machine->SlotsIn(*view);
    if (!table.ok()) return ResultOfPage(table.status(), nullptr, scan, turn);
    if (scan.IsScan()) {
      kv::ScanRequest request = *scan.scan;
      request.out_of_time = out_of_time;
      const absl::Status status =
          kv::ScanGroup(*view, scan.group, table->get(), request, page.get());
      *work += page->work();
      return ResultOfPage(status, std::move(page), scan, turn);
    }
    waiting->range = std::make_unique<kv::RangeRead>(engine_, view, scan.group,
                                                     *table, *scan.scan);
  }
  const absl::StatusOr<bool> done = waiting->range->Step(out_of_time);
  *work += waiting->range->work();
  if (done.ok() && !*done) return std::nullopt;
  *page = waiting->range->TakePage();
  return ResultOfPage(done.status(), std::move(page), scan, turn);
}

void ScanQueue::Add(const ReadyReads& ready, Operation scan, Turn& turn) {
  const std::lock_guard lock(mutex_);
  if (closed_) {
    turn.Reject(scan, kv::Code::kUnavailable, kStopping);
  } else if (waiting_.size() >= kMaxWaiting) {
    turn.Reject(scan, kv::Code::kOverloaded,
                absl::StrCat("more than ", kMaxWaiting, " scans are queued"));
  } else {
    waiting_.push_back({ready.machine, ready.reloads, std::move(scan),
                        ready.view, ready.slots});
  }
}

bool ScanQueue::waiting() const {
  const std::lock_guard lock(mutex_);
  return !waiting_.empty();
}

void ScanQueue::Serve(Turn& turn) {
  std::deque<Waiting> taken;
  {
    const std::lock_guard lock(mutex_);
    taken.swap(waiting_);
  }
  if (taken.empty()) return;
  std::deque<Waiting> unfinished;
  // Later than all of them came.
  std::shared_ptr<const kv::View> view;
  const std::function<bool()> out_of_time =
      [this, end = clock_->MonotonicNanos() + kTurnNanos] {
        return clock_->MonotonicNanos() >= end;
      };
  for (uint64_t work = 0; !taken.empty() && work < kTurnWork; ++work) {
    Waiting next = std::move(taken.front());
    taken.pop_front();
    if (turn.RefuseIfLate(next.scan)) continue;
    const bool needs_view = next.range == nullptr && next.view == nullptr;
    if (needs_view && view == nullptr) view = engine_->NewView();
    if (needs_view && next.machine->reloads() != next.reloads) {
      turn.Reject(next.scan, kv::Code::kUnavailable, kStateReplaced);
      continue;
    }
    std::optional<kv::Result> reply =
        Step(&next, next.view ? next.view : view, out_of_time, &work, turn);
    if (turn.slow_log != nullptr) turn.read_nanos = clock_->MonotonicNanos();
    if (!reply) {
      unfinished.push_back(std::move(next));
    } else if (reply->page != nullptr && !reply->page->blocked_by.empty()) {
      next.scan.key = std::move(reply->page->blocked_by);
      turn.blocked.push_back(std::move(next.scan));
    } else {
      turn.Answer(next.scan, *std::move(reply));
    }
    if (out_of_time()) break;
  }
  const std::lock_guard lock(mutex_);
  // What came meanwhile is behind those that have had no step in this turn.
  waiting_.insert(waiting_.begin(), std::make_move_iterator(taken.begin()),
                  std::make_move_iterator(taken.end()));
  waiting_.insert(waiting_.end(), std::make_move_iterator(unfinished.begin()),
                  std::make_move_iterator(unfinished.end()));
  if (closed_) RejectWaiting(turn);
}

void ScanQueue::Close(Turn& turn) {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  RejectWaiting(turn);
}

void ScanQueue::RejectWaiting(Turn& turn) {
  for (Waiting& left : waiting_) {
    turn.Reject(left.scan, kv::Code::kUnavailable, kStopping);
  }
  waiting_.clear();
}

}  // namespace kv739::server
