#include "server/host/scan_queue.h"

#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

constexpr char kStopping[] = "the server is stopping";

kv::Result ServeOne(const kv::StateMachine& machine, const kv::View& view,
                    const Operation& scan, std::function<bool()> out_of_time,
                    Turn& turn) {
  kv::ScanRequest request = *scan.scan;
  request.out_of_time = std::move(out_of_time);
  kv::Result reply;
  auto page = std::make_shared<kv::ScanPage>();
  const absl::Status status = machine.Scan(view, request, page.get());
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

void ScanQueue::Add(std::shared_ptr<const kv::StateMachine> machine,
                    Operation scan, Turn& turn) {
  const std::lock_guard lock(mutex_);
  if (closed_) {
    turn.Reject(scan, kv::Code::kUnavailable, kStopping);
  } else if (waiting_.size() >= kMaxWaiting) {
    turn.Reject(scan, kv::Code::kOverloaded,
                absl::StrCat("more than ", kMaxWaiting, " scans are queued"));
  } else {
    waiting_.push_back({std::move(machine), std::move(scan)});
  }
}

bool ScanQueue::waiting() const {
  const std::lock_guard lock(mutex_);
  return !waiting_.empty();
}

bool ScanQueue::Serve(Turn& turn) {
  std::deque<Waiting> taken;
  {
    const std::lock_guard lock(mutex_);
    taken.swap(waiting_);
  }
  if (taken.empty()) return false;
  // Later than all of them came.
  const std::unique_ptr<kv::View> view = engine_->NewView();
  const auto out_of_time = [this, end = clock_->MonotonicNanos() + kTurnNanos] {
    return clock_->MonotonicNanos() >= end;
  };
  for (uint64_t work = 0; !taken.empty() && work < kTurnWork;) {
    Waiting& next = taken.front();
    kv::Result reply =
        ServeOne(*next.machine, *view, next.scan, out_of_time, turn);
    if (turn.slow_log != nullptr) turn.read_nanos = clock_->MonotonicNanos();
    work += reply.page != nullptr ? reply.page->work() : 1;
    if (reply.page != nullptr && !reply.page->blocked_by.empty()) {
      next.scan.key = std::move(reply.page->blocked_by);
      turn.blocked.push_back(std::move(next.scan));
    } else {
      turn.Answer(next.scan, std::move(reply));
    }
    taken.pop_front();
    if (out_of_time()) {
      turn.cut_short = turn.may_wait;
      break;
    }
  }
  const std::lock_guard lock(mutex_);
  if (closed_) {
    for (Waiting& left : taken) {
      turn.Reject(left.scan, kv::Code::kUnavailable, kStopping);
    }
    return false;
  }
  // What came meanwhile is behind them.
  waiting_.insert(waiting_.begin(), std::make_move_iterator(taken.begin()),
                  std::make_move_iterator(taken.end()));
  return !waiting_.empty();
}

void ScanQueue::Close(Turn& turn) {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  for (Waiting& left : waiting_) {
    turn.Reject(left.scan, kv::Code::kUnavailable, kStopping);
  }
  waiting_.clear();
}

}  // namespace kv739::server
