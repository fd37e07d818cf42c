#include "client/backup/base_copier.h"

#include <algorithm>
#include <utility>

#include "kv/request/range.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

// While clients are busy, a page is followed by a pause this many times as
// long.
constexpr uint64_t kPausePerPage = 9;
constexpr uint64_t kLongestPagePauseMicros = 200'000;
// Each pause adds events to save and check, so the copy keeps pace with them.
constexpr uint64_t kMaxEventBytesPerByte = 4;
// A page ends where the next slot has another owner, so even few keys can take
// thousands of pages. Pages this small cost the servers little and get no
// pause.
constexpr uint64_t kSmallPageKeys = 32;
constexpr uint64_t kSmallPageBytes = 32 << 10;
constexpr uint64_t kRetryPageMs = 100;
constexpr uint32_t kPageTimeoutMs = 3000;
constexpr uint64_t kPagesPerSecond = 10;  // at least, under a rate limit

}  // namespace

absl::Status BaseCopier::Advance(bool clients_busy) {
  if (call_.done()) {
    absl::Status status = OnResult(call_.Take(), clients_busy);
    if (!status.ok()) return status;
  }
  if (!writer_.has_base() && !call_.active() && cluster_.now() >= send_at_) {
    Send(writer_.base_slot(), writer_.base_from());
  }
  return absl::OkStatus();
}

void BaseCopier::Send(uint32_t slot, const std::string& from) {
  kv::ScanRequest scan{.slot = slot,
                       .from = from,
                       .prefix = writer_.chain().head.prefix,
                       .max_keys = options_.page_keys};
  if (options_.bytes_per_second != 0) {
    scan.max_bytes = static_cast<uint32_t>(std::clamp<uint64_t>(
        options_.bytes_per_second / kPagesPerSecond, 1, UINT32_MAX));
  }
  sent_at_ = cluster_.now();
  const bool stale = !asks_leader_ && !options_.from_leaders;
  kv::Request request = kv::ScanPageRequest(std::move(scan), stale);
  request.extension = kv::Extend({kv::KeyKinds::kPages});
  call_ = cluster_.Send(std::move(request), kPageTimeoutMs);
}

// The events begin at the chain's start, so an older page would leave a gap.
bool BaseCopier::IsRecent(const kv::ScanPage& page) const {
  if (asks_leader_ || options_.from_leaders ||
      KV739_PLANTED(B1_base_before_subscription)) {
    return true;
  }
  const auto& groups = writer_.chain().head.start.groups;
  const auto start = groups.find(page.group);
  return start != groups.end() && page.serial >= start->second.serial;
}

absl::Status BaseCopier::OnResult(const kv::Result& result, bool clients_busy) {
  if (!result.ok()) {
    last_failure_ = Annotate("cannot read the keys", StatusOf(result));
    asks_leader_ = !asks_leader_;
    send_at_ = cluster_.After(kRetryPageMs);
    return absl::IsUnavailable(last_failure_) ? absl::OkStatus()
                                              : last_failure_;
  }
  if (result.page == nullptr || !result.page->HasValidNext()) {
    return absl::InternalError("a server sent a malformed page");
  }
  const kv::ScanPage& page = *result.page;
  asks_leader_ = !IsRecent(page);
  if (asks_leader_) return absl::OkStatus();

  progressed_at_ = send_at_ = cluster_.now();
  uint64_t bytes = 0;
  for (const auto& entry : page.entries)
    bytes += entry.key.size() + entry.value.size();
  if (clients_busy && event_bytes_ <= progress_.bytes * kMaxEventBytesPerByte &&
      (page.entries.size() >= kSmallPageKeys || bytes >= kSmallPageBytes)) {
    send_at_ += std::min((progressed_at_ - sent_at_) * kPausePerPage,
                         kLongestPagePauseMicros);
  }
  if (options_.bytes_per_second != 0) {
    send_at_ = std::max(
        send_at_, sent_at_ + bytes * 1'000'000 / options_.bytes_per_second);
  }
  // A server reads the next page while this one is compressed.
  if (page.more && send_at_ <= progressed_at_) {
    Send(page.next_slot, page.next_from);
  }
  writer_.AddPage(page);
  progress_.done = writer_.base_slot();
  progress_.keys += page.entries.size();
  progress_.bytes += bytes;
  cluster_.environment().OnProgress(progress_);
  return absl::OkStatus();
}

}  // namespace kv739::backup
