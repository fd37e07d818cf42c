#include "server/join/inquiries.h"

#include <algorithm>
#include <utility>

namespace kv739::server {
namespace {

// Servers of one host start together, and share its cores.
constexpr size_t kUsualConcurrency = 4;
// For servers that probably do not respond, which costs only time.
constexpr size_t kMaxConcurrency = 32;
constexpr int kRenewalsPerSecond = 2;

}  // namespace

Inquiries::Inquiries(const std::vector<kv::Address>& servers,
                     const kv::Address& own, absl::Duration timeout)
    : own_(own) {
  for (const kv::Address& server : servers) {
    if (server == own) {
      first_ = asked_.size();
    } else {
      asked_.push_back({server, absl::UnavailableError("not asked")});
    }
  }
  attempts_.resize(asked_.size(), {.timeout = timeout});
  BeginRound(absl::InfinitePast());
}

void Inquiries::BeginRound(absl::Time now) {
  const size_t count = asked_.size();
  const absl::Time expired =
      now - absl::Seconds(count - std::min(count, kUsualConcurrency)) /
                kRenewalsPerSecond;
  due_.clear();
  for (size_t n = 0; n < count; ++n) {
    const size_t i = (first_ + n) % count;
    if (!asked_[i].reply.ok() || attempts_[i].at <= expired) due_.push_back(i);
  }
  std::ranges::stable_sort(due_, {},
                           [this](size_t i) { return attempts_[i].at; });
  asks_skipped_ = false;
  failures_ = 0;
}

bool Inquiries::AskSkipped() {
  asks_skipped_ = true;
  return !due_.empty();
}

bool Inquiries::MaySend() const {
  if (due_.empty()) return false;
  if (asks_skipped_) return in_flight_ < kMaxConcurrency;
  return in_flight_ < kUsualConcurrency && failures_ < kFailuresPerRound;
}

std::vector<Inquiry> Inquiries::Take() {
  std::vector<Inquiry> inquiries;
  for (; MaySend(); due_.pop_front(), ++in_flight_) {
    const size_t i = due_.front();
    inquiries.push_back({i, asked_[i].server, own_, attempts_[i].timeout});
  }
  return inquiries;
}

void Inquiries::Record(absl::Time now, InquiryResult result) {
  --in_flight_;
  if (!result.reply.ok()) ++failures_;
  Attempt& attempt = attempts_[result.number];
  attempt.at = now;
  if (absl::IsDeadlineExceeded(result.reply.status())) {
    attempt.timeout = std::min(2 * attempt.timeout, kLongInquireTimeout);
  }
  asked_[result.number].reply = std::move(result.reply);
}

}  // namespace kv739::server
