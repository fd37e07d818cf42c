#include "tests/simulation/world_meetings.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::world {
namespace {

constexpr uint64_t kMeetingNanos = 2 * kSecond;

}  // namespace

void Meetings::Note(Strain strain) {
  const size_t row = std::to_underlying(strain);
  strain_until_[row] = queue_->now() + kMeetingNanos;
  for (size_t event = 0; event < kEvents; ++event) {
    if (queue_->now() < event_until_[event]) pairs_.set(row * kEvents + event);
  }
}

void Meetings::Note(Event event) {
  const size_t column = std::to_underlying(event);
  event_until_[column] = queue_->now() + kMeetingNanos;
  for (size_t row = 0; row < kStrains; ++row) {
    if (queue_->now() < strain_until_[row]) pairs_.set(row * kEvents + column);
  }
}

std::string Meetings::NameOfPair(size_t pair) {
  constexpr std::array<const char*, kStrains> kStrainNames = {
      "overload", "a sick server", "catch-up", "cold keys", "an outage"};
  constexpr std::array<const char*, kEvents> kEventNames = {
      "a crash", "a partition", "a slot move", "a backup"};
  return absl::StrCat(kStrainNames[pair / kEvents], " met ",
                      kEventNames[pair % kEvents]);
}

}  // namespace kv739::world
